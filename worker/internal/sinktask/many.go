package sinktask

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/delta"
	"sluice.io/sluice/connectors/store"
	"sluice.io/sluice/worker/commit"
	"sluice.io/sluice/worker/internal/class/sink"
	"sluice.io/sluice/worker/silver"
	silverprogress "sluice.io/sluice/worker/silver/progress"
	"sluice.io/sluice/worker/silver/state"
)

// manyTables merges topics with many tables: silver.path has variables that depend on the event.
//
// Each table has its own progress in its own commits, but only events show which tables there are. So if a version
// creates a table, a crash between the commits of two tables could lose it. That is why the task has its own progress,
// too: a txn of the bronze table, which moves from time to time, after all tables have merged a version. Everything
// after it is read again, and each table skips what it has merged already.
//
// The bronze table also records which tables there are. If one was deleted, so that it must be built again, the next
// owner notices that and reads everything again. The same happens when the views of an event store change.
type manyTables struct {
	t      *tableRun
	tables map[string]*oneTable
	// at is the progress of feeds that all tables have merged, and that of hasFeed. durable is the part that the bronze
	// table has.
	at      map[string]int64
	durable map[string]int64
	apps    map[string]string // by bronze table: the name of the txn that has its progress
	moved   time.Time
	last    map[partitionKey]lastDelete
	idled   string              // the table that was looked after last
	missed  map[string][]string // tables to open even if no change arrives for them, with their bronze tables
	waiting map[string][]string // tables that contradict their settings, with their bronze tables
	forgets forgetful
	names   *columnNames
	// confirmed is when the tables that are not open were last looked for.
	confirmed time.Time
}

type partitionKey struct {
	topic     string
	partition int32
}

// lastDelete remembers the table of a delete, for its tombstone, which names none.
type lastDelete struct {
	key  string
	path string
}

func (t *tableRun) openMany(ctx context.Context) (mergers, error) {
	names, err := t.columnNames()
	if err != nil {
		return nil, err
	}
	m := &manyTables{t: t, tables: map[string]*oneTable{}, durable: map[string]int64{}, apps: map[string]string{},
		last: map[partitionKey]lastDelete{}, missed: map[string][]string{}, moved: time.Now(), confirmed: time.Now(), names: names}
	m.waiting = map[string][]string{}
	for _, x := range t.feeds {
		m.apps[x.path] = manyApp(t.cfg.Name, t.u.task.ID.Table)
		table, err := t.u.rt.tables.Open(ctx, t.lake, x.path)
		if errors.Is(err, delta.ErrNotTable) {
			continue
		}
		if err != nil {
			return nil, err
		}
		if err := m.readProgress(ctx, x.path, table); err != nil {
			return nil, err
		}
	}
	if err := t.finishCancels(ctx); err != nil { // not before bronze has recorded that these tables need everything again
		return nil, err
	}
	m.at = maps.Clone(m.durable)
	for _, x := range t.feeds {
		if views := m.routesFeed(x.path); views != "" {
			m.at[x.path+views] = 0
		}
	}
	return m, nil
}

// manyApp returns the name of the txn in bronze that has the progress of a task with many tables.
func manyApp(connector, table string) string { return "sluice/" + connector + "/silver/" + table }

// hasFeed returns the feed whose progress shows that a table was created from a bronze table.
func hasFeed(bronze, table string) string { return bronze + sink.TableMark + table }

// again is a suffix for the name of the txn that counts how often everything was read again. Progress never decreases
// (D1), so it continues under another name.
const again = "#again"

// readProgress reads the progress from a bronze table. If a table has disappeared it starts from the beginning.
func (m *manyTables) readProgress(ctx context.Context, bronze string, table *delta.Table) error {
	s, err := table.Snapshot(ctx)
	if err != nil {
		return err
	}
	app := m.apps[bronze]
	round, ok := s.Txn(app + again)
	if ok {
		m.apps[bronze] = app + again + strconv.FormatInt(round, 10)
	}
	var gone []string
	begun, views := false, ""
	for txn := range s.Txns() {
		way, ok := strings.CutPrefix(txn.AppID, m.apps[bronze])
		if !ok || way != "" && way[0] != '#' || strings.HasPrefix(way, again) {
			continue
		}
		m.durable[bronze+way], begun = txn.Version, true
		if strings.HasPrefix(way, viewsPrefix) {
			views = way
		}
		if path, ok := strings.CutPrefix(way, hasFeed("", "")); ok {
			there, err := anyObject(ctx, m.t.lake, path+"/_delta_log/")
			if err != nil {
				return err
			}
			behind, err := m.t.prepareRebuild(ctx, path)
			if err != nil {
				return err
			}
			if !there || behind {
				gone = append(gone, path)
				continue
			}
			if err := m.t.findFilling(ctx, path); err != nil { // no further change may arrive that opens the table
				return err
			}
			if cfg := m.t.cfg.ForTable(path, bronze); silver.Hides(cfg) || m.t.mayMisfit(ctx, path, cfg) {
				m.missed[path] = append(m.missed[path], bronze)
				continue
			}
			// A sweep may wait for its answer, which only an open table takes.
			if asked, err := anyObject(ctx, m.t.lake, path+"/"+state.QuestionFolder); err != nil {
				return err
			} else if asked {
				m.missed[path] = append(m.missed[path], bronze)
			}
		}
	}
	if len(gone) == 0 && (!begun || views == m.routesFeed(bronze)) {
		return nil
	}
	slices.Sort(gone)
	for _, path := range gone {
		m.missed[path] = append(m.missed[path], bronze)
	}
	m.t.u.log.Info("tables are new, have disappeared, or must be rebuilt: reading all of bronze for them", "bronze", bronze,
		"tables", gone)
	a := m.progressCommit()
	a.Steps = []commit.Step{{App: app + again, From: -1, To: 1}}
	if ok {
		a.Steps[0].From, a.Steps[0].To = round, round+1
	}
	if _, err := m.t.u.rt.tables.Append(ctx, table, a); err != nil {
		return err
	}
	m.apps[bronze] = app + again + strconv.FormatInt(a.Steps[0].To, 10)
	maps.DeleteFunc(m.durable, func(feed string, _ int64) bool { return feed == bronze || strings.HasPrefix(feed, bronze+"#") })
	return nil
}

func anyObject(ctx context.Context, b store.Bucket, prefix string) (bool, error) {
	for _, err := range b.List(delta.SkimLogs(ctx), prefix, "") {
		return err == nil, err
	}
	return false, nil
}

func (m *manyTables) progressCommit() commit.Append {
	return commit.Append{Info: delta.CommitInfo{Operation: "STREAMING UPDATE", OperationParameters: map[string]string{"outputMode": "Update",
		"queryId": m.t.cfg.Name}}}
}

func (m *manyTables) progress(feed string) int64 { return versionOf(m.at, feed) }

// versionOf returns the progress of a feed, or -1.
func versionOf(at map[string]int64, feed string) int64 {
	if v, ok := at[feed]; ok {
		return v
	}
	return -1
}

func (m *manyTables) merge(ctx context.Context, batches []silver.Batch) error {
	parts, lost := m.split(batches)
	if len(lost) > 0 {
		if err := m.t.letters("")(ctx, lost); err != nil {
			return err
		}
	}
	unrecorded := false // lists of tables show only those that bronze has recorded, so a new one cannot wait for lazyProgress
	for _, path := range viewsFirst(m.t.cfg, slices.Sorted(maps.Keys(parts))) {
		var feeds []string
		for _, b := range parts[path] {
			bronze, _, _ := strings.Cut(b.Feed, "#") // paths have none
			feeds = append(feeds, bronze)
		}
		o, err := m.open(ctx, path, feeds)
		if err != nil {
			return err
		}
		if o == nil {
			continue
		}
		fresh := slices.DeleteFunc(slices.Clone(parts[path]), func(b silver.Batch) bool { return b.Version <= o.m.Progress(b.Feed) })
		if len(fresh) > 0 {
			err := o.merge(ctx, fresh)
			if conflict, ok := errors.AsType[*silver.Conflict](err); ok {
				if err := m.leaveOut(ctx, path, feeds, conflict); err != nil {
					return err
				}
				continue
			}
			if err != nil {
				return fmt.Errorf("table %s: %w", path, err)
			}
		}
		if o.m.Stats().Version < 0 {
			continue // only dead letters so far
		}
		for _, bronze := range feeds {
			mark := hasFeed(bronze, path)
			m.at[mark] = 0
			unrecorded = unrecorded || versionOf(m.durable, mark) < 0
		}
	}
	if err := m.t.tidyErased(ctx, batches); err != nil {
		return err
	}
	m.names.inspect(ctx, batches)
	began, caughtUp := false, false
	for _, b := range batches {
		m.at[b.Feed] = max(m.at[b.Feed], b.Version)
		began = began || strings.HasSuffix(b.Feed, filesFeed(""))         // which files are read must be known before their rows are merged
		caughtUp = caughtUp || b.Version == m.progress(filesFeed(b.Feed)) // the tables could not skip a backlog that is read again
	}
	if began || caughtUp || unrecorded || time.Since(m.moved) > lazyProgress {
		return m.flush(ctx)
	}
	return nil
}

// lazyProgress is how often the progress of a task with many tables is written. After a crash this much is read again.
const lazyProgress = time.Minute

// split groups changes by table. lost are those whose table cannot be determined.
func (m *manyTables) split(batches []silver.Batch) (map[string][]silver.Batch, []connectors.DeadLetter) {
	out := map[string][]silver.Batch{}
	var lost []connectors.DeadLetter
	type route struct {
		topic string // a transform may have changed it
		src   *connectors.Source
	}
	paths := map[route]string{}
	for _, b := range batches {
		by := map[string][]int{} // indexes of changes
		for i, c := range b.Pack.All() {
			k := partitionKey{c.Record.Topic, c.Record.Partition}
			if c.Kind == connectors.Control && c.ControlKind != connectors.Description {
				continue
			}
			if c.Kind == connectors.Tombstone && c.Source == nil {
				if d, ok := m.last[k]; ok && d.key == string(c.Record.Key) {
					by[d.path] = append(by[d.path], i)
				} else if c.Record.Key != nil {
					lost = append(lost, connectors.DeadLetter{
						Record: c.Record.Clone(), Connector: m.t.cfg.Name, Stage: connectors.StageApply, Class: connectors.ClassApply,
						Reason: "the topic contains several tables, and this tombstone does not follow a delete event, so its table is unknown",
					})
				}
				continue
			}
			if c.Source == nil {
				lost = append(lost, connectors.DeadLetter{
					Record: c.Record.Clone(), Connector: m.t.cfg.Name, Stage: connectors.StageApply, Class: connectors.ClassApply,
					Reason: "silver.path is " + m.t.u.task.ID.Table + ", but the event contains no table name",
				})
				continue
			}
			to := route{c.Topic(), c.Source}
			path, ok := paths[to]
			if !ok {
				path = config.ResolvePath(m.t.cfg.For(c.Record.Topic).SilverPath, to.topic, c.Source, m.t.cfg.Name)
				paths[to] = path
			}
			if c.Op == connectors.Delete {
				m.last[k] = lastDelete{key: string(c.Record.Key), path: path}
			}
			by[path] = append(by[path], i)
		}
		for path, at := range by {
			out[path] = append(out[path], silver.Batch{Feed: b.Feed, Version: b.Version, Pack: b.Pack.Part(at)})
		}
	}
	return out, lost
}

// flush writes the progress of the task to its bronze tables.
func (m *manyTables) flush(ctx context.Context) error {
	m.moved = time.Now()
	for _, x := range m.t.feeds {
		a := m.progressCommit()
		stored := versionOf(m.durable, x.path)
		oneAhead := stored >= 0 && m.progress(x.path) == stored+1
		for _, feed := range slices.Sorted(maps.Keys(m.at)) {
			way, ok := strings.CutPrefix(feed, x.path)
			from, to := versionOf(m.durable, feed), m.at[feed]
			// The commit that writes the progress also creates a version, which is empty and not worth another commit.
			isVersion := way == "" || feed == silverprogress.OffsetsVersionFeed(x.path)
			if !ok || way != "" && way[0] != '#' || to == from || isVersion && oneAhead {
				continue
			}
			if m.holds(x.path) && !strings.HasPrefix(way, sink.TableMark) {
				continue
			}
			a.Steps = append(a.Steps, commit.Step{App: m.apps[x.path] + way, From: from, To: to})
		}
		if len(a.Steps) == 0 || x.table == nil {
			continue
		}
		for _, path := range slices.Sorted(maps.Keys(m.tables)) {
			if err := m.tables[path].m.Flush(ctx); err != nil { // lazy progress of the tables first
				return err
			}
		}
		if _, err := m.t.u.rt.tables.Append(ctx, x.table, a); err != nil {
			return err
		}
		for _, step := range a.Steps {
			m.durable[x.path+strings.TrimPrefix(step.App, m.apps[x.path])] = step.To
		}
	}
	return nil
}

// idleSpan is about how long tables are maintained before the task looks for changes again.
const idleSpan = 300 * time.Millisecond

func (m *manyTables) idle(ctx context.Context) error {
	m.names.report(ctx)
	if err := m.confirm(ctx); err != nil {
		return err
	}
	if time.Since(m.moved) > lazyProgress { // readers depend on it once the last version that a table has merged expires
		if err := m.flush(ctx); err != nil {
			return err
		}
	}
	return m.idleFor(ctx, idleSpan)
}

// confirmEvery is how often an idle task checks that the tables which it has not opened are still there. Open ones do that themselves.
const confirmEvery = time.Minute

// confirm returns silver.ErrReplaced if such a table is gone. The next run builds it again.
func (m *manyTables) confirm(ctx context.Context) error {
	if time.Since(m.confirmed) < confirmEvery {
		return nil
	}
	m.confirmed = time.Now()
	for feed := range m.at {
		if _, path, ok := strings.Cut(feed, hasFeed("", "")); ok && m.tables[path] == nil {
			if there, err := anyObject(ctx, m.t.lake, path+"/_delta_log/"); err != nil {
				return err
			} else if !there {
				return fmt.Errorf("%w: there is no longer a table at %s", silver.ErrReplaced, path)
			}
		}
	}
	return nil
}

// idleFor maintains one table after the other until span is over. It continues after the table where it stopped last
// time.
func (m *manyTables) idleFor(ctx context.Context, span time.Duration) error {
	paths, began := slices.Sorted(maps.Keys(m.tables)), time.Now()
	next, found := slices.BinarySearch(paths, m.idled)
	if found {
		next++
	}
	for i := range paths {
		if i > 0 && time.Since(began) >= span {
			break // the others next time
		}
		m.idled = paths[(next+i)%len(paths)]
		if err := m.tables[m.idled].m.Idle(ctx); err != nil {
			return err
		}
	}
	return nil
}

// level implements mergers. A table knows only of versions that had something for it, and a rebuilt one may have received nothing at
// all.
func (m *manyTables) level(ctx context.Context) error {
	for _, path := range slices.Sorted(maps.Keys(m.missed)) {
		if _, err := m.open(ctx, path, m.missed[path]); err != nil {
			return err
		}
	}
	clear(m.missed)
	for _, path := range slices.Sorted(maps.Keys(m.tables)) {
		o := m.tables[path]
		if o.rebuildDir == "" {
			continue
		}
		var ends []silver.Batch
		for _, x := range m.t.feeds {
			if at := m.progress(x.path); at > o.m.Progress(x.path) {
				ends = append(ends, silver.Batch{Feed: x.path, Version: at})
			}
		}
		if err := o.merge(ctx, ends); err != nil {
			return err
		}
		if err := o.level(ctx); err != nil {
			return err
		}
	}
	return m.forgets.forget(ctx, m.t)
}

func (m *manyTables) close(ctx context.Context) error {
	var errs []error
	for _, o := range m.tables {
		errs = append(errs, o.close(ctx))
	}
	if errors.Join(errs...) == nil {
		errs = append(errs, m.flush(ctx))
	}
	return errors.Join(errs...)
}
