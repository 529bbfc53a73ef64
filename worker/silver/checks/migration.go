package checks

import (
	"slices"
	"strings"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/text/textfile"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/checks/audit"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/merge/gather"
	"sluice.io/sluice/worker/silver/table/memo"
	"sluice.io/sluice/worker/silver/table/record"
)

// A migration often changes several columns of a table. Their notices share one fix, so that the table is rebuilt or copied only once.

// migrationFix returns the repair for all renamed columns and new types.
func (wt *Watcher) migrationFix() string {
	cfg := wt.table.Config
	var settings []string
	if pairs := wt.suggestedRenames(); len(pairs) > 0 {
		pairs = append(textfile.List(cfg.Raw[smt.RenamesKey]), pairs...)
		settings = cfg.Settings(smt.RenamesKey, strings.Join(pairs, ","))
	}
	if types := wt.migratedTypes(); len(types) > 0 {
		settings = append(settings, cfg.Settings(smt.TypesKey, admin.OtherTypes+strings.Join(types, ","))...)
	}

	return wt.snapshotFirst() + wt.rebuildWith(settings)
}

// suggestedRenames returns the entries that silver.columns.renames is missing.
func (wt *Watcher) suggestedRenames() (pairs []string) {
	configured := textfile.List(wt.table.Config.Raw[smt.RenamesKey])
	for _, f := range wt.table.State.Findings {
		if f.Kind != kindRenamed || len(f.Values) != 2 || wt.isFilled(f) {
			continue
		}
		if pair := f.Values[1] + f.Subject + ":" + f.Values[0]; !slices.Contains(configured, pair) {
			pairs = append(pairs, pair)
		}
	}

	return pairs
}

// migratedTypes returns entries of silver.columns.types for the columns whose values are rescued because the source has changed their type.
func (wt *Watcher) migratedTypes() (entries []string) {
	m := wt.table
	for k, col := range m.Columns.Source {
		f, _ := m.State.Findings.Get(kindRescued, col.Source)
		if len(f.Values) != 2 || m.Columns.IsFixed(k) {
			continue
		}

		declared, err := schema.ParsePrimitive(wt.drift.DeclaredType(m.State.Findings, col.Source))
		_, isWidening := m.Columns.Deferred(k)
		isMigrated := err == nil && declared.Kind != col.Type.Kind && !isWidening
		if to := wt.holdingType(k); isMigrated && to != "" {
			entries = append(entries, f.Values[1]+col.Source+":"+to)
		}
	}

	return entries
}

// snapshotFirst returns the lines that precede a rebuild if that cannot correct all older rows, or else "".
func (wt *Watcher) snapshotFirst() string {
	for _, a := range wt.alterationsIn(wt.table.State.Findings) {
		if a.isOpen() && a.Snapshot != "" {
			return "# Older rows also need a snapshot, before or after the rebuild.\n" + a.Snapshot + "\n"
		}
	}
	return ""
}

// isReplaceable reports whether the sink would replace the table with a snapshot that it requests from Debezium.
func (wt *Watcher) isReplaceable() bool {
	m := wt.table
	if !m.Config.Debezium.Follows() || m.Config.Appends() || m.Sharded || len(m.State.Topics) != 1 {
		return false
	}

	topic := m.State.Topics[0]
	isOfThatDebezium := record.SourceOf(topic.Table).Name == m.Config.Debezium.TopicPrefix
	return isOfThatDebezium && !topic.Mixed && gather.Keeps(m.Config) == "" && gather.Evolves(m.Config)
}

// subjectLayout is the subject of the notice that stands until the table is replaced, even if no older row is left.
const subjectLayout = "(layout)"

// reportLayout asks for a snapshot while a table that follows migrations has other columns or another key than its source.
func (wt *Watcher) reportLayout() {
	key := wt.changeKey(subjectLayout)
	var open []notice.Notice

	if changes := wt.layoutChanges(); len(changes) > 0 {
		open = append(open, notice.Notice{
			Key:     key,
			Reopens: true,
			Text:    "The source has " + strings.Join(changes, ", and has ") + ". The table differs from it until a snapshot has replaced it.",
			Repair:  audit.SnapshotAdvice(wt.table.Config, record.SourceOf(wt.table.State.Topics[0].Table)),
		})
	}

	wt.shownLayout.Sync(wt.reporter, notice.Where(kindChanged, func(k notice.Key) bool { return k == key }), open...)
}

func (wt *Watcher) layoutChanges() (changes []string) {
	if !wt.isReplaceable() {
		return nil
	}

	if columns := wt.outdatedColumns(); len(columns) > 0 {
		changes = append(changes, "dropped, renamed or retyped "+strings.Join(columns, ", "))
	}
	if len(memo.RefusedKeys.Get(wt.table.State.Findings, "")) > 0 {
		changes = append(changes, "changed its primary key")
	}
	return changes
}

// outdatedColumns returns the columns that a new table would not have, or would give another type.
func (wt *Watcher) outdatedColumns() []string {
	columns, findings := wt.table.Columns, wt.table.State.Findings
	outdated := wt.drift.Outdated(findings)
	for _, col := range columns.Source { // The migration may have spelled the older values differently.
		if col.Typing == evolve.Retyped && wt.drift.DeclaredType(findings, col.Source) != "" && !slices.Contains(outdated, col.Source) {
			outdated = append(outdated, col.Source)
		}
	}

	return slices.DeleteFunc(outdated, func(name string) bool {
		k := columns.BySource(name)
		if k < 0 {
			return true
		}

		to, waits := columns.Deferred(k)
		return waits && !evolve.IsRetyping(columns.Source[k].Type, to)
	})
}
