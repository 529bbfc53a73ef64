package tabletask

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strconv"
	"strings"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/silver/table/progress"
	"sluice.io/sluice/worker/tableio"
)

// tableProgress is what a task with many tables stores in one bronze table: its progress there, and the silver tables that it has made of
// it.
//
// Each entry is a txn whose name is that of the table progress with a suffix. The suffix is empty for the merged version. Otherwise it is
// that of another progress key, or layout.TableMark and the path of a table, or switchSuffix, or the result of routesKey, or one of those
// of loneTombstones.
type tableProgress struct {
	run    *tableRun
	bronze *delta.Table // nil if it did not exist when the run began
	routes string       // of this run
	// lap counts how often everything was read again, or is -1. Progress never decreases (D1), so each lap has its own name.
	lap     int64
	rewound bool // by this run
	// at has the entries by their suffixes. saved is the part that the bronze table has.
	at, saved map[string]int64
}

// lapSuffix is that of the txn which has the lap.
const lapSuffix = lakeformat.ProgressAgain

// versionOf returns an entry, or -1.
func versionOf(entries map[string]int64, suffix string) int64 {
	if v, ok := entries[suffix]; ok {
		return v
	}
	return -1
}

func readTableProgress(ctx context.Context, run *tableRun, input *bronzeInput) (*tableProgress, error) {
	l := &tableProgress{run: run, routes: routesKey(run.cfg, input.topic), lap: -1}
	l.reset()
	bronzeTable, err := run.env.Runner.Tables.Open(ctx, run.lake, input.path)
	if errors.Is(err, delta.ErrNotTable) {
		return l, nil
	}
	if err != nil {
		return nil, err
	}

	s, err := bronzeTable.Snapshot(ctx)
	if err != nil {
		return nil, err
	}

	l.bronze = bronzeTable
	if lap, ok := s.Txn(l.lapApp()); ok {
		l.lap = lap
	}

	app := l.app()
	for txn := range s.Txns() {
		suffix, ok := strings.CutPrefix(txn.AppID, app)
		if ok && (suffix == "" || suffix[0] == '#') && !strings.HasPrefix(suffix, lapSuffix) {
			l.saved[suffix] = txn.Version
		}
	}

	maps.Copy(l.at, l.saved)
	return l, nil
}

// reset leaves the entries of a tableProgress in which nothing is merged.
func (p *tableProgress) reset() {
	p.at = map[string]int64{}
	p.saved = map[string]int64{}
	if p.routes != "" {
		p.at[p.routes] = 0
	}
}

func (p *tableProgress) lapApp() string {
	return layout.TableProgressApp(p.run.cfg.Name, p.run.env.Task.ID.Table) + lapSuffix
}

// app returns the name of the table progress in its present lap.
func (p *tableProgress) app() string {
	if p.lap < 0 {
		return layout.TableProgressApp(p.run.cfg.Name, p.run.env.Task.ID.Table)
	}
	return p.lapApp() + strconv.FormatInt(p.lap, 10)
}

// record notes that a silver table is made of this bronze table.
func (p *tableProgress) record(path string) { p.at[layout.TableMark+path] = 0 }

// has reports whether the entry of a silver table is saved.
func (p *tableProgress) has(path string) bool { return versionOf(p.saved, layout.TableMark+path) >= 0 }

// tables returns the paths of the silver tables whose entries are saved.
func (p *tableProgress) tables() (paths []string) {
	for suffix := range p.saved {
		if path, ok := strings.CutPrefix(suffix, layout.TableMark); ok {
			paths = append(paths, path)
		}
	}
	return paths
}

// switchSuffix is that of the entry which is even while the progress has passed changes that only the replacement of a table has.
//
// That progress is valid only once this run has switched the table. A former owner that is still running may do so first, with an earlier
// replacement. The next run then finds no rebuild, and would skip the changes in between (D1).
const switchSuffix = lakeformat.ProgressSwitch

// awaitsSwitch reports whether the entries were made while a table was being rebuilt.
func awaitsSwitch(entries map[string]int64) bool { return versionOf(entries, switchSuffix)%2 == 0 }

// noteRebuild records whether one of the listed tables is being rebuilt.
func (p *tableProgress) noteRebuild(isRebuilding bool) {
	if isRebuilding != awaitsSwitch(p.at) {
		p.at[switchSuffix] = versionOf(p.at, switchSuffix) + 1
	}
}

// rewindIfOutdated starts over if changes now go to other tables, if one of its tables is among those that are gone, or if the last run
// has not finished a rebuild.
func (p *tableProgress) rewindIfOutdated(ctx context.Context, gone []string) error {
	routes := ""
	for suffix := range p.saved {
		if strings.HasPrefix(suffix, viewsPrefix) {
			routes = suffix
		}
	}

	rerouted := len(p.saved) > 0 && routes != p.routes
	switch {
	// A table of the Iceberg sink stays in the table progress, since it keeps its rows under its name.
	case rerouted && p.run.cfg.Routes() == "":
		return p.rewind(ctx, nil)
	case rerouted, slices.ContainsFunc(gone, p.has), awaitsSwitch(p.saved):
		return p.rewind(ctx, slices.DeleteFunc(p.tables(), func(path string) bool { return slices.Contains(gone, path) }))
	}
	return nil
}

// rewind begins the next lap, before the run reads anything. The entries of some tables are carried over, because retention may have
// deleted all changes that would record them again. An error must end the run.
func (p *tableProgress) rewind(ctx context.Context, tables []string) error {
	if p.rewound {
		return nil
	}
	p.run.env.Log.Info("tables are new, have disappeared, or must be rebuilt: reading all of bronze for them", "bronze", p.bronze.Path())
	next := tableio.Step{App: p.lapApp(), From: p.lap, To: max(p.lap, 0) + 1}
	p.lap = next.To
	p.rewound = true
	p.reset()

	for _, path := range tables {
		p.record(path)
	}
	return p.save(ctx, p.bronze, append(p.unsaved(false), next))
}

// unsaved returns the steps that save the entries. If held is set, it leaves out the progress.
func (p *tableProgress) unsaved(held bool) (steps []tableio.Step) {
	// The commit that saves the progress also creates a version, which is empty and not worth another commit.
	stored := versionOf(p.saved, "")
	oneAhead := stored >= 0 && versionOf(p.at, "") == stored+1
	for _, suffix := range slices.Sorted(maps.Keys(p.at)) {
		from, to := versionOf(p.saved, suffix), p.at[suffix]
		isVersion := suffix == "" || suffix == progress.OffsetsVersionKey("")
		if to == from || (isVersion && oneAhead) || (held && !strings.HasPrefix(suffix, layout.TableMark)) {
			continue
		}
		steps = append(steps, tableio.Step{App: p.app() + suffix, From: from, To: to})
	}

	return steps
}

func (p *tableProgress) save(ctx context.Context, to *delta.Table, steps []tableio.Step) error {
	parameters := map[string]string{"outputMode": "Update", "queryId": p.run.cfg.Name}
	info := delta.CommitInfo{Operation: "STREAMING UPDATE", OperationParameters: parameters}
	if _, err := p.run.env.Runner.Tables.Append(ctx, to, tableio.Append{Info: info, Steps: steps}); err != nil {
		return err
	}

	for _, step := range steps {
		if suffix, ok := strings.CutPrefix(step.App, p.app()); ok {
			p.saved[suffix] = step.To
		}
	}

	return nil
}
