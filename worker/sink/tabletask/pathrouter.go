package tabletask

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config/approval"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/checks"
	"sluice.io/sluice/worker/silver/lifecycle"
	"sluice.io/sluice/worker/silver/table"
	"sluice.io/sluice/worker/silver/table/known"
	"sluice.io/sluice/worker/silver/table/mergestate"
	"sluice.io/sluice/worker/sink/sinktask"
	"sluice.io/sluice/worker/source/pipe"
	"sluice.io/sluice/worker/tableio"
)

// pathRouter is the router for topics with many tables: silver.path has variables that depend on the event.
//
// Each table has its own progress in its own commits, but only events show which tables there are. So if a version
// creates a table, a crash between the commits of two tables could lose it. That is why the task has its own progress,
// too: a txn of the bronze table, which moves from time to time, after all tables have merged a version. Everything
// after it is read again, and each table skips what it has merged already.
//
// The bronze table also records which tables there are. If one was deleted, so that it must be built again, the next
// owner notices that and reads everything again. The same happens when the views of an event store change.
type pathRouter struct {
	run            *tableRun
	progressByPath map[string]*tableProgress // by the path of the bronze table
	savedAt        time.Time
	last           map[partitionKey]lastDelete
	// lone is used instead of last under the Iceberg sink's upserts.
	lone *loneTombstones
	// confirmedAt is when the tables that are not open were last looked for.
	confirmedAt time.Time
	// sawDropped has the paths of the tables that have got a dropped change in this run.
	sawDropped map[string]bool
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

func newPathRouter(run *tableRun) *pathRouter {
	now := time.Now()
	return &pathRouter{
		run:            run,
		progressByPath: map[string]*tableProgress{},
		last:           map[partitionKey]lastDelete{},
		lone:           newLoneTombstones(run),
		savedAt:        now,
		confirmedAt:    now,
		sawDropped:     map[string]bool{},
	}
}

// start adds the tables that bronze has recorded. The task has passed no change of any other, so those can be added at any time.
func (r *pathRouter) start(ctx context.Context) error {
	inputs := map[string][]string{} // by silver table
	for _, input := range r.run.inputs {
		l, err := readTableProgress(ctx, r.run, input)
		if err != nil {
			return err
		}
		r.progressByPath[input.path] = l
		for _, path := range l.tables() {
			inputs[path] = append(inputs[path], input.path)
		}
	}

	paths := slices.Sorted(maps.Keys(inputs))
	gone, err := r.missing(ctx, paths)
	if err != nil {
		return err
	}

	for _, input := range r.run.inputs {
		if err := r.progressByPath[input.path].rewindIfOutdated(ctx, gone); err != nil {
			return err
		}
	}

	for _, path := range paths {
		table, err := r.run.tables.add(ctx, path, inputs[path])
		if err != nil {
			return err
		}

		table.openWhenCaughtUp = slices.Contains(gone, path) || checks.Hides(table.cfg) || table.cfg.SilverRetention > 0 || table.mayMisfit(ctx)
		table.openWhenCaughtUp = table.openWhenCaughtUp || slices.ContainsFunc(inputs[path], r.hadOtherFilter) || r.mayAuditWait(table)
		table.review.isOpen = table.isCorrectable() && slices.ContainsFunc(inputs[path], r.needsReview)
		table.openWhenCaughtUp = table.openWhenCaughtUp || table.review.isOpen
		if table.openWhenCaughtUp {
			continue
		}

		// A sweep may wait for its answer, which only an open table takes.
		table.openWhenCaughtUp, err = anyObject(ctx, r.run.lake, path+"/"+mergestate.QuestionFolder)
		if err != nil {
			return err
		}
	}

	return r.run.tables.openOffered(ctx)
}

// missing returns those of some paths that have no table.
func (r *pathRouter) missing(ctx context.Context, paths []string) (gone []string, err error) {
	for _, path := range paths {
		there, err := hasLog(ctx, r.run.lake, path)
		if err != nil {
			return nil, err
		}
		if !there {
			gone = append(gone, path)
		}
	}

	return gone, nil
}

// hasLog reports whether anything is left of a table's log. That takes no listing if the table is intact.
func hasLog(ctx context.Context, b objstore.Bucket, path string) (bool, error) {
	found, err := tableio.HasTable(ctx, b, path)
	if err != nil {
		return false, err
	}
	if found {
		return true, nil
	}
	return anyObject(ctx, b, path+"/_delta_log/")
}

func anyObject(ctx context.Context, b objstore.Bucket, prefix string) (bool, error) {
	for _, err := range b.List(delta.SkimLogs(ctx), prefix, "") {
		return err == nil, err
	}
	return false, nil
}

// mayMisfit reports whether a table must be opened although no change has arrived for it, to raise or end its notice about a
// contradicting setting, to get a load time, or to be sorted. It sends no requests for a table whose settings are the defaults.
func (table *silverTable) mayMisfit(ctx context.Context) bool {
	if slices.Contains(table.run.env.Notices.Keys(apitypes.KindRebuildNeeded),
		apitypes.RebuildNoticeKey(apitypes.KindRebuildNeeded, table.path)) {
		return true
	}

	if slices.Contains(table.run.env.Notices.Keys(known.KindHeld), notice.Key{Kind: known.KindHeld, Table: table.path}) {
		return true // its held columns may have been erased
	}
	if table.cfg.Decisions.Mode != approval.Guess || table.cfg.Raw[approval.ApprovedKey] != "" {
		return true // it may have held columns that are released now
	}

	kept := []string{"silver.keys", "silver.scd.type", "silver.sequence.by", "silver.partition.by", "silver.shards"}
	set := func(key string) bool { _, ok := table.cfg.Raw[key]; return ok }
	if !slices.ContainsFunc(kept, set) && !table.cfg.Appends() && !table.cfg.Upserts() && !table.cfg.SilverLoadTime {
		return false
	}

	stored, err := delta.Open(ctx, table.run.lake, table.path)
	if err != nil {
		return !lifecycle.IsDamage(err) // A table that could not be read may not fit either.
	}

	s := stored.Cached()
	return table.maySort(s) || silver.LacksIncrementalColumns(s, table.cfg) || silver.Fits(s, table.path, table.cfg) != nil
}

func (*pathRouter) singleTable() *silverTable { return nil }

func (r *pathRouter) topicsOf(inputs []string) (topics []string) {
	for _, input := range r.run.inputs {
		if input.topic != "" && slices.Contains(inputs, input.path) {
			topics = append(topics, input.topic)
		}
	}
	return topics
}

// registerBronze makes the task open the tables that are ahead of a direct source's bronze table, since no change arrives until then.
func (r *pathRouter) registerBronze(ctx context.Context, input *bronzeInput) error {
	run := r.run
	bronzeTable := run.env.Runner.Tables.Opened(run.lake, input.path)
	isDirectTopic := func(topic string) bool { return isDirect(bronzeTable.Cached(), run.cfg.Name, topic) }
	if bronzeTable == nil || !slices.ContainsFunc(run.env.Task.Topics, isDirectTopic) {
		return nil
	}

	for _, path := range layout.Of(run.cfg, input.topic).TablesIn(bronzeTable.Cached()) {
		ahead, err := sinktask.IsAhead(ctx, run.lake, run.cfg.Name, path, bronzeTable)
		if err != nil {
			return err
		}
		if !ahead {
			continue
		}

		table, err := run.tables.add(ctx, path, []string{input.path})
		if err != nil {
			return err
		}
		table.openWhenCaughtUp = true
	}

	return nil
}

func (r *pathRouter) split(batches []silver.Batch) (map[string][]silver.Batch, []connectors.DeadLetter) {
	out := map[string][]silver.Batch{}
	var lost []connectors.DeadLetter
	type route struct {
		topic string // a transform may have changed it
		src   *connectors.Source
	}

	paths := map[route]string{}
	pathOf := func(c *connectors.Change) string {
		to := route{c.Topic(), c.Source}
		if paths[to] == "" {
			paths[to] = layout.Of(r.run.cfg, c.Record.Topic).TableOf(c)
		}
		return paths[to]
	}

	limit := r.run.tableLimit()
	routesUpserts := r.run.cfg.Upserts() && r.run.cfg.Raw[routeFieldKey] != ""
	r.lone.beginStep()

	parts := make([]batchParts, len(batches))
	for n, b := range batches {
		by, dropped := map[string][]int{}, map[string]int{}
		parts[n] = batchParts{bronze: bronzeOf(b.ProgressKey), changes: by, dropped: dropped}

		isFiltered := false
		for i, c := range b.Pack.All() {
			if c.Filtered && !isFiltered {
				isFiltered = true
				r.progressByPath[parts[n].bronze].at[filterSuffix(r.run.cfg.For(c.Record.Topic))] = 0
			}

			if routesUpserts && c.Kind == connectors.Tombstone {
				deletes, letters := r.lone.judge(r.progressByPath[parts[n].bronze], c)
				if deletes {
					parts[n].tombstones = append(parts[n].tombstones, i)
				} else {
					r.run.letterStates.noteUnrouted(c)
				}
				lost = append(lost, letters...)
				continue
			}

			if routesUpserts {
				r.lone.note(r.progressByPath[parts[n].bronze], c)
			}

			k := partitionKey{c.Record.Topic, c.Record.Partition}
			if c.Kind == connectors.Control && c.ControlKind != connectors.Description {
				switch {
				case !c.Filtered || c.Source == nil:
				case c.Source.Table == "":
					dropped[""] = i
				default:
					dropped[pathOf(c)] = i
				}

				continue
			}

			if c.Kind == connectors.Tombstone && c.Source == nil {
				if d, ok := r.last[k]; ok && d.key == string(c.Record.Key) {
					by[d.path] = append(by[d.path], i)
				} else if c.Record.Key != nil {
					lost = append(lost, connectors.DeadLetter{
						Record:    c.Record.Clone(),
						Connector: r.run.cfg.Name,
						Stage:     connectors.StageApply,
						Class:     connectors.ClassApply,
						Reason:    "the topic contains several tables, and this tombstone does not follow a delete event, so its table is unknown",
					})
				}

				continue
			}

			if c.Source == nil {
				lost = append(lost, connectors.DeadLetter{
					Record:    c.Record.Clone(),
					Connector: r.run.cfg.Name,
					Stage:     connectors.StageApply,
					Class:     connectors.ClassApply,
					Reason:    "silver.path is " + r.run.env.Task.ID.Table + ", but the event contains no table name",
				})
				continue
			}

			path := pathOf(c)
			if !limit.admits(path) {
				lost = append(lost, limit.letterFor(c))
				continue
			}

			if c.Op == connectors.Delete {
				r.last[k] = lastDelete{key: string(c.Record.Key), path: path}
			}
			by[path] = append(by[path], i)
		}
	}

	r.addTombstones(batches, parts)
	r.addDropped(parts)
	for n, b := range batches {
		for path, at := range parts[n].changes {
			out[path] = append(out[path], silver.Batch{ProgressKey: b.ProgressKey, Version: b.Version, Pack: b.Pack.Part(at), Lag: b.Lag})
		}
	}
	r.shareOffsets(batches, out)
	return out, lost
}

// batchParts has the indexes of the changes in a batch, by the paths of their tables.
type batchParts struct {
	bronze  string
	changes map[string][]int
	// dropped has one of the changes that a filter has dropped. The path is empty if the table is unknown.
	dropped map[string]int
	// tombstones are those that the Iceberg sink's routes cannot assign to a table, since they have no fields.
	tombstones []int
}

// addTombstones gives the tombstones without a route to all tables that get changes from the same bronze table.
func (r *pathRouter) addTombstones(batches []silver.Batch, parts []batchParts) {
	for n, part := range parts {
		if len(part.tombstones) == 0 {
			continue
		}

		paths := r.tablesFedBy(part.bronze, parts)
		if len(paths) == 0 {
			for _, c := range batches[n].Pack.Part(part.tombstones).All() {
				r.run.letterStates.noteUnrouted(c)
			}
		}

		for path := range paths {
			part.changes[path] = append(part.changes[path], part.tombstones...)
			slices.Sort(part.changes[path])
		}
	}
}

// addDropped adds a dropped change to those of its table, which can then report that it lacks rows when the filter changes. It does so only
// for tables that get other changes from the same bronze table, so that it creates none. An unknown table stands for all of these, but
// is no reason to open an idle one twice.
func (r *pathRouter) addDropped(parts []batchParts) {
	fedBy := map[string]map[string]bool{} // the paths of tables, by bronze table
	for _, part := range parts {
		if len(part.dropped) == 0 {
			continue
		}
		if fedBy[part.bronze] == nil {
			fedBy[part.bronze] = r.tablesFedBy(part.bronze, parts)
		}

		for path := range fedBy[part.bronze] {
			i, ok := part.dropped[path]
			if !ok && (len(part.changes[path]) > 0 || !r.sawDropped[path]) {
				i, ok = part.dropped[""]
			}
			if ok {
				r.sawDropped[path] = true
				at, _ := slices.BinarySearch(part.changes[path], i)
				part.changes[path] = slices.Insert(part.changes[path], at, i)
			}
		}
	}
}

// tablesFedBy returns the tables that have got changes from a bronze table, or get some in parts.
func (r *pathRouter) tablesFedBy(bronze string, parts []batchParts) map[string]bool {
	paths := map[string]bool{}
	for _, table := range r.run.tables.all {
		if slices.Contains(table.bronzePaths, bronze) {
			paths[table.path] = true
		}
	}

	for _, part := range parts {
		if part.bronze != bronze {
			continue
		}
		for path := range part.changes {
			paths[path] = true
		}
	}
	return paths
}

// entry returns the tableProgress that has the value of a progress key, and the key's name in it.
func (r *pathRouter) entry(progressKey string) (l *tableProgress, suffix string) {
	path := bronzeOf(progressKey)
	return r.progressByPath[path], progressKey[len(path):]
}

func (r *pathRouter) progress(progressKey string) int64 {
	l, suffix := r.entry(progressKey)
	return versionOf(l.at, suffix)
}

// lazyProgress is how often the progress is saved. After a crash this much is read again.
const lazyProgress = time.Minute

func (r *pathRouter) advance(ctx context.Context, batches []silver.Batch, tables []*silverTable) error {
	r.lone.finishStep()

	urgent := false
	for _, table := range tables {
		if !table.isBlocked() && !table.state.Replacing() && !table.merger.hasTable {
			continue // only dead letters so far
		}
		for _, bronzePath := range table.bronzePaths {
			r.progressByPath[bronzePath].record(table.path)
			urgent = urgent || !r.progressByPath[bronzePath].has(table.path) // lists of tables show only those that bronze has recorded
		}
	}

	for _, b := range batches {
		l, suffix := r.entry(b.ProgressKey)
		l.at[suffix] = max(l.at[suffix], b.Version)
		urgent = urgent || suffix == filesKey("")                           // which files are read must be known before their rows are merged
		urgent = urgent || b.Version == r.progress(filesKey(b.ProgressKey)) // the tables could not skip a backlog that is read again
	}

	if urgent || time.Since(r.savedAt) > lazyProgress {
		return r.saveProgress(ctx)
	}
	return nil
}

func (r *pathRouter) saveProgress(ctx context.Context) error {
	r.savedAt = time.Now()
	r.recordAudits()

	for _, input := range r.run.inputs {
		if input.table == nil {
			continue
		}

		r.progressByPath[input.path].noteRebuild(slices.ContainsFunc(r.run.tables.all, func(table *silverTable) bool {
			return table.isReplacing() && slices.Contains(table.bronzePaths, input.path)
		}))

		r.noteReviews(input.path)

		// The next run must read the changes of a blocked table again, and retention must keep them.
		holdsInput := func(table *silverTable) bool {
			return table.isBlocked() && slices.Contains(table.bronzePaths, input.path)
		}
		held := slices.ContainsFunc(r.run.tables.all, holdsInput)
		steps := r.progressByPath[input.path].unsaved(held)
		if len(steps) == 0 {
			continue
		}
		if err := r.run.tables.flush(ctx); err != nil {
			return err
		}
		if err := r.progressByPath[input.path].save(ctx, input.table, steps); err != nil {
			return err
		}
	}

	return nil
}

func (r *pathRouter) rewind(ctx context.Context, path string) error {
	for _, input := range r.run.inputs {
		if l := r.progressByPath[input.path]; l.has(path) || r.mayHaveLettersFor(ctx, input, path) {
			if err := l.rewind(ctx, l.tables()); err != nil {
				return err
			}
		}
	}
	return nil
}

// mayHaveLettersFor reports whether the dead letters of an input may become rows of a table that its tableProgress does not list. Only
// decoding them again shows their tables. A topic whose settings differ from the table's cannot feed it.
func (r *pathRouter) mayHaveLettersFor(ctx context.Context, input *bronzeInput, path string) bool {
	run := r.run
	if r.progressByPath[input.path].bronze == nil {
		return false
	}

	topics := slices.DeleteFunc(slices.Clone(run.env.Task.Topics), func(topic string) bool { return run.cfg.BronzeTable(topic) != input.path })

	// If the letters cannot be read, reading too much of bronze is better than failing, since a cancellation also comes here.
	stored, err := run.letterStates.index().Read(ctx, run.cfg.Name, run.env.Began)
	if err == nil && stored.Open.Of(topics...).Len()+stored.State.Resolved[path].Of(topics...).Len() == 0 {
		return false
	}

	return !slices.ContainsFunc(run.inputs, func(other *bronzeInput) bool {
		if !r.progressByPath[other.path].has(path) {
			return false
		}
		_, differ := run.cfg.Disagreement(path, other.firstTopic, input.firstTopic)
		return differ
	})
}

// whenIdle implements idleHook.
func (r *pathRouter) whenIdle(ctx context.Context, quiet []*silverTable) error {
	if err := r.confirm(ctx, quiet); err != nil {
		return err
	}
	if time.Since(r.savedAt) > lazyProgress { // readers depend on it once the last version that a table has merged expires
		return r.saveProgress(ctx)
	}
	return nil
}

// confirmEvery is how often a task checks that the tables which it has not opened are still there. Open ones do that themselves.
const confirmEvery = time.Minute

// confirm returns table.ErrReplaced if such a table is gone. The next run builds it again.
func (r *pathRouter) confirm(ctx context.Context, tables []*silverTable) error {
	if time.Since(r.confirmedAt) < confirmEvery {
		return nil
	}

	r.confirmedAt = time.Now()
	var closed []string
	for _, table := range tables {
		if table.merger == nil &&
			slices.ContainsFunc(table.bronzePaths, func(bronzePath string) bool { return r.progressByPath[bronzePath].has(table.path) }) {
			closed = append(closed, table.path)
		}
	}

	gone, err := r.missing(ctx, closed)
	if len(gone) > 0 {
		return fmt.Errorf("%w: there is no longer a table at %s", table.ErrReplaced, gone[0])
	}
	return err
}

// isDirect reports whether a bronze table may be continued by a direct source.
func isDirect(s *delta.Snapshot, connector, topic string) bool {
	_, err := bronze.ProgressOf(s, connector, topic, pipe.TopicID, 0)
	return err == nil
}
