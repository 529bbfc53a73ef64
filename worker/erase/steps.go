package erase

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/middleware"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/gold"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/lifecycle"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/table/record"
)

// run does the steps of an erasure that are not finished. Each can be repeated.
func (j *job) run(ctx context.Context) (err error) {
	j.order, err = get[order](ctx, j.lake, orderFolder, j.id)
	if err != nil {
		return err
	}
	began := time.Now()
	j.step("looking for the tables")
	if err := j.save(ctx); err != nil {
		return err
	}

	sc, err := j.findScope(ctx)
	if err != nil {
		return err
	}
	j.letters = sc.letters
	j.scope = sc

	if !j.receipt.tidies() && j.order.Found == nil {
		search := j.search
		if j.receipt.Column != "" {
			search = j.searchColumn
		} else if j.receipt.Where != "" {
			search = j.searchWhere
		}

		j.order.Found, err = search(ctx, sc)
		if err != nil {
			return err
		}
		if err := put(ctx, j.lake, orderFolder, j.id, j.order); err != nil {
			return err
		}
		j.Crash("erase-found")
	}

	j.describe(sc)
	if j.order.Found != nil && j.order.Found.Repeat {
		return nil
	}
	if j.receipt.Column != "" {
		if err := j.banColumn(ctx, sc); err != nil {
			return err
		}
	}

	// Without bronze, a retry reads its records from the dead letters. It could bring them back into a table that is already clean.
	var early Cleaned
	if sc.letters != nil && len(sc.direct()) > 0 && !j.receipt.tidies() && !j.receipt.finished(sc.letters.Path()) {
		if err := j.cleanLetters(ctx, sc.letters, &early); err != nil {
			return err
		}
	}

	steps := []struct {
		kind   string
		tables []*delta.Table
		clean  func(context.Context, *delta.Table, *Cleaned) error
	}{
		{"bronze", sc.bronze, j.cleanBronze},
		{"silver", sc.silver, j.cleanSilver},
		{"dead-letters", []*delta.Table{sc.letters}, j.cleanLetters}, // after silver, whose tasks write some
		{"gold", sc.gold, j.cleanGold},
	}

	for _, step := range steps {
		for _, t := range step.tables {
			if t == nil || j.receipt.finished(t.Path()) {
				continue
			}

			c := Cleaned{Path: t.Path(), Kind: step.kind}
			if t == sc.letters {
				c.FilesDeleted = early.FilesDeleted
			}

			if err := step.clean(ctx, t, &c); errors.Is(err, errNoWriter) {
				j.cannotReach("%s, which no connector writes any more: delete it with `sluice table drop`", t.Path())
				continue
			} else if err != nil {
				return err
			}

			c.Rows = j.order.Tallies[t.Path()].Rows
			j.update(func(r *Receipt) { r.Tables = append(r.Tables, c) })
			if err := j.save(ctx); err != nil {
				return err
			}
			j.Crash("erase-" + step.kind)
		}
	}

	if err := j.removeLeftovers(began); err != nil || j.receipt.Column == "" {
		return err
	}

	if len(sc.bronze) == 0 { // The search has only counted dead letters, and the rows stand for the other records.
		j.update(func(r *Receipt) { r.Records += int(j.order.Tallies[r.Table].Rows) })
	}
	return j.saveColumnBans(ctx, sc, true)
}

// removeLeftovers removes, on a disk, the half-written files that killed processes have left in the tables before a time.
func (j *job) removeLeftovers(before time.Time) error {
	disk, ok := middleware.Find[middleware.Disk](j.lake)
	if !ok {
		return nil
	}

	for _, c := range j.receipt.Tables {
		if err := disk.RemoveLeftovers(c.Path, before); err != nil {
			return err
		}
	}

	return nil
}

// describe writes the result of the search into the receipt, and what is out of reach.
func (j *job) describe(sc *scope) {
	j.update(func(r *Receipt) { r.NotReached = []string{} })
	if f := j.order.Found; f != nil {
		j.update(func(r *Receipt) {
			r.Records = f.Records.Len() + f.Edited
			r.NotFound = f.NotFound
			r.NotFoundAt = f.NotFoundAt
			r.Live = f.Live
		})
		for _, text := range f.Missed {
			j.cannotReach("%s", text)
		}

		for _, path := range f.Doubtful {
			j.cannotReach("the rows with these keys in %s and in the gold tables built from it: their events have expired or were erased, so they "+
				"may be different rows with the same keys. Erase them there, too, or drop that table if no connector writes it", path)
		}

		if f.Moved > 0 {
			j.cannotReach("the later events of %d rows whose key was changed, which still contain the old key: erase the newest key, too", f.Moved)
		}
		j.describeSiblings(sc, f)
		j.describeSources(sc, f)
	}

	j.cannotReach("backups, copies and other lakes, and deleted objects in a bucket with versioning")
	for _, table := range sc.unread {
		j.cannotReach("%s", table)
	}
}

// describeSources notes what the erasure cannot reach in front of bronze, or cannot read there.
func (j *job) describeSources(sc *scope, f *found) {
	topics := strings.Join(sc.topics, ", ")
	if f.Column != nil {
		j.cannotReach("the source database, and Kafka if the values passed through it (%s, and any dead-letter topic)", topics)
		j.cannotReach("copies of the values in other columns, including those that were computed from them")
	} else {
		j.cannotReach("the source database, where you must delete the rows yourself. If their changes passed through Kafka (%s, and any "+
			"dead-letter topic), it keeps them until retention or compaction removes them", topics)
	}

	if n := f.Shared.Len(); n > 0 {
		j.cannotReach("the keys and headers of %d records that keep other events, unless they equal a value, and columns made of them", n)
	}

	switch {
	case f.Unknown == 0:
	case j.receipt.byKey():
		j.cannotReach("%d dead letters of these topics whose key cannot be read, and which may contain the rows", f.Unknown)
	default:
		j.cannotReach("%d records that cannot be decoded, and which may contain the %s", f.Unknown, j.receipt.subject())
	}
}

func (j *job) cannotReach(format string, args ...any) {
	j.update(func(r *Receipt) { r.NotReached = append(r.NotReached, fmt.Sprintf(format, args...)) })
}

func (j *job) cleanBronze(ctx context.Context, t *delta.Table, c *Cleaned) error {
	if j.receipt.byKey() {
		return j.cleanRecords(ctx, t, bronze.NewEraser(j.order.Found.Records), c)
	}
	s, err := j.newScrubber(ctx, j.scope)
	if err != nil {
		return err
	}

	edit := j.withoutColumn
	if j.receipt.Where != "" {
		edit = j.withoutEvents
	}
	return j.cleanRecords(ctx, t, bronze.NewEditor(s, j.scope.topics, edit(s)), c)
}

func (j *job) cleanLetters(ctx context.Context, t *delta.Table, c *Cleaned) error {
	if j.receipt.byKey() {
		return j.cleanRecords(ctx, t, lettersEraser(j.order.Found.Records), c)
	}
	s, err := j.newScrubber(ctx, j.scope)
	if err != nil {
		return err
	}

	edit := j.letterWithoutColumn
	if j.receipt.Where != "" {
		edit = j.letterWithoutEvents
	}
	return j.cleanRecords(ctx, t, editLetters(j.scope.topics, edit(s)), c)
}

func lettersEraser(records bronze.Records) *bronze.Eraser {
	return &bronze.Eraser{Records: records, Mark: "error_class", Clear: []string{"kafka_key", "kafka_value", "headers", "reason"}}
}

// cleanRecords erases the records in an append-only table.
func (j *job) cleanRecords(ctx context.Context, t *delta.Table, e *bronze.Eraser, c *Cleaned) error {
	if e.Edit == nil && e.Records.Len() == 0 && !j.order.Found.Expired { // files that have expired may have the rows' events
		return nil
	}

	j.step("rewriting %s", t.Path())
	e.Progress = j.progress
	if err := j.countRows(ctx, t, func() (int64, error) { return e.Erase(ctx, t) }); err != nil {
		return err
	}

	j.Crash("erase-rewritten")
	j.step("deleting the old files of %s", t.Path())
	c.FirstVersion = t.Cached().Version
	deleted, err := j.dropOldFiles(ctx, t, e)
	c.FilesDeleted += deleted
	return err
}

// cleanSilver deletes the rows from a silver table, its state and its key index, and drops its history.
func (j *job) cleanSilver(ctx context.Context, t *delta.Table, c *Cleaned) error {
	var err error
	switch {
	case j.receipt.tidies():
		err = j.purgeDeleted(ctx, t)
	case j.receipt.Column != "":
		err = j.eraseColumn(ctx, t)
	default:
		err = j.eraseRows(ctx, t)
	}

	if err != nil {
		return err
	}
	if err := j.dropHistory(ctx, t, c); err != nil {
		return err
	}
	if err := admin.PurgeIndex(ctx, t, j.TempDir); err != nil {
		return err
	}
	return admin.PurgeStates(ctx, t)
}

// eraseRows deletes the rows from a silver table and its state.
func (j *job) eraseRows(ctx context.Context, t *delta.Table) error {
	j.step("rewriting %s", t.Path())
	if err := j.renewOwner(ctx, t); err != nil {
		return err
	}
	if err := j.rebuild(ctx, t); err != nil {
		return err
	}

	erased := j.erasedIn(t)
	err := j.countRows(ctx, t, func() (int64, error) {
		if selection := j.order.Found.Selection; selection != nil {
			return admin.EraseRowsWith(ctx, t, &selection.Column, j.selectedIn, j.progress)
		}
		return admin.EraseRows(ctx, t, erased, j.progress)
	})
	if err != nil {
		return fmt.Errorf("erase rows of %s: %w", t.URL(), err)
	}

	if j.order.Found.Expired { // a deleted row may be one of them under a former key, which no event shows any more
		if err := admin.PurgeDeleted(ctx, t, j.progress); err != nil {
			return err
		}
	}
	if err := admin.EraseState(ctx, t, erased); err != nil {
		return fmt.Errorf("erase rows from the state of %s: %w", t.URL(), err)
	}
	return j.restartWriters(ctx, t) // a compaction that has read the rows before they were deleted may still write a file
}

// purgeDeleted rewrites the files of a silver table that have deleted rows. An event store forgets by rebuilding a history, so it waits
// for that.
func (j *job) purgeDeleted(ctx context.Context, t *delta.Table) error {
	if err := j.awaitRebuild(ctx, j.receipt.Connector, t); err != nil {
		return err
	}
	j.step("rewriting %s", t.Path())
	if err := j.restartWriters(ctx, t); err != nil { // a compaction may have read the rows before they were deleted
		return err
	}
	return admin.PurgeDeleted(ctx, t, j.progress)
}

func (j *job) awaitRebuild(ctx context.Context, connector string, t *delta.Table) error {
	j.step("waiting for the rebuild of %s", t.Path())
	return j.await(ctx, connector, t, func() (bool, error) {
		stored, err := lifecycle.Read(ctx, j.lake, t.Path())
		return !stored.Rebuilds(), err
	})
}

// renewOwner makes sure that the owner of a silver table has nothing that it read before bronze was cleaned: neither in memory, nor in the
// table that it rebuilds.
func (j *job) renewOwner(ctx context.Context, t *delta.Table) error {
	stored, err := lifecycle.Recover(ctx, j.lake, t.Path())
	if err != nil {
		return err
	}

	begun := stored.Dir
	if begun != "" {
		if err := lifecycle.Repeat(ctx, j.lake, t.Path()); err != nil {
			return err
		}
	}
	if err := j.restartWriters(ctx, t); err != nil || begun == "" {
		return err
	}

	// A task that does not run would delete its first attempt only when it does.
	var rest []objstore.Info
	for info, err := range j.lake.List(ctx, t.Path()+"/"+begun+"/", "") {
		if err != nil {
			return err
		}
		rest = append(rest, info)
	}

	s, err := t.Snapshot(ctx)
	if err != nil {
		return err
	}
	used, err := usedSince(ctx, s) // it may have replaced the table in the meantime
	if err != nil {
		return err
	}
	return j.deleteAll(ctx, slices.DeleteFunc(rest, func(info objstore.Info) bool { return used[info.Key] }))
}

// erasedIn returns a function that reports whether a row or a pending event of a table is erased.
func (j *job) erasedIn(t *delta.Table) func(admin.Origin) bool {
	f := j.order.Found
	if !slices.Contains(f.SameKey, t.Path()) {
		return func(o admin.Origin) bool { return f.hasEvent(o.Event) }
	}

	named, former := setOf(j.order.Keys), setOf(f.Former)
	return func(o admin.Origin) bool {
		if !named[o.Key] {
			return former[o.Key] && f.hasEvent(o.Event)
		}
		return !j.isNewer(o)
	}
}

// isNewer reports whether the event of a row came after the search and after the request.
func (j *job) isNewer(o admin.Origin) bool {
	ends := j.order.Found.Ends
	topic, p, offset, ok := record.ParseEventID(o.Event)
	return ok && has(ends, topic) && offset >= ends[topic][p] && o.Us > j.receipt.Requested.UnixMicro()
}

func setOf(keys []fold.Hash) map[fold.Hash]bool {
	set := make(map[fold.Hash]bool, len(keys))
	for _, h := range keys {
		set[h] = true
	}
	return set
}

// errNoWriter reports that no task writes a table.
var errNoWriter = errors.New("no connector writes the table")

// cleanGold waits until a gold table reflects its sources as they are after the erasure, and drops its history.
func (j *job) cleanGold(ctx context.Context, t *delta.Table, c *Cleaned) error {
	j.step("waiting for %s", t.Path())
	writer, _ := gold.Writer(t.Cached())
	if err := j.checkWriter(ctx, writer, t); err != nil {
		return err
	}

	// The newest versions cannot be required: a gold table reads whole transactions, and may stay at an old state for a long time.
	wanted := map[string]int64{}
	for path := range gold.Sources(t.Cached()) {
		source, err := delta.Open(ctx, j.lake, path)
		if err != nil {
			return fmt.Errorf("open %s, a source of %s: %w", path, t.Path(), err)
		}
		wanted[path] = min(j.receipt.firstVersion(path), source.Cached().Version)
	}

	reflects := func() (bool, error) { return j.goldReflects(ctx, writer, t, wanted) }
	if _, err := reflects(); err != nil { // A task that keeps failing is not restarted by each attempt.
		return err
	}

	// A new run computes all rows, and so notices the erasure in bronze, too, which does not count as a change.
	if err := gold.DiscardCheckpoint(ctx, t); err != nil {
		return err
	}
	if err := j.restartWriters(ctx, t); err != nil {
		return err
	}

	if err := j.await(ctx, writer, t, reflects); err != nil {
		return err
	}

	j.step("rewriting %s", t.Path())
	if err := admin.PurgeDeleted(ctx, t, j.progress); err != nil {
		return err
	}
	return j.dropHistory(ctx, t, c)
}

// goldReflects reports whether a gold table has reached some versions of its sources. If not, and its task is stalled, it returns blocked.
func (j *job) goldReflects(ctx context.Context, writer string, t *delta.Table, wanted map[string]int64) (bool, error) {
	s, err := t.Snapshot(ctx)
	if err != nil {
		return false, err
	}

	isBehind := false
	for path, version := range gold.Sources(s) {
		isBehind = isBehind || version < wanted[path]
	}

	task, _ := j.runOf(cluster.TaskID{Connector: writer, Kind: cluster.TableTask, Table: t.Path()})
	if isBehind && task.Health() == cluster.HealthStalled {
		return false, blocked{fmt.Sprintf("%s must be updated too, but its task is stalled", t.Path()),
			notice.Command("sluice", "connector", "status", writer)}
	}
	return !isBehind, nil
}

// checkWriter returns errNoWriter unless a connector writes a table, and blocked if its task does not run.
func (j *job) checkWriter(ctx context.Context, connector string, t *delta.Table) error {
	writers, err := j.Node.Writers(ctx, j.lake)
	if err != nil {
		return err
	}

	i := slices.IndexFunc(writers, func(c cluster.Connector) bool { return c.Name == connector })
	if i < 0 {
		return errNoWriter
	}
	if writers[i].Target != cluster.TargetRunning {
		return blocked{fmt.Sprintf("%s must be updated too, but its connector is not running", t.Path()),
			notice.Command("sluice", "connector", "resume", connector)}
	}

	tasks, err := j.Cluster.Tasks(connector)
	if err != nil {
		return err
	}

	k := slices.IndexFunc(tasks, writes(t))
	if k < 0 && len(tasks) > 0 {
		return errNoWriter
	}
	if k >= 0 {
		if st, _ := j.runOf(tasks[k].ID); st.State != cluster.Failed {
			return nil
		}
	}

	return blocked{fmt.Sprintf("%s must be updated too, but its task is not running", t.Path()),
		notice.Command("sluice", "connector", "status", connector)}
}

// await waits for something that the task of a table does, as long as that runs.
func (j *job) await(ctx context.Context, connector string, t *delta.Table, done func() (bool, error)) error {
	for pause := pollEvery; ; pause = min(2*pause, 2*time.Second) {
		if ok, err := done(); ok || err != nil {
			return err
		}
		if err := j.checkWriter(ctx, connector, t); err != nil {
			return err
		}
		if !delay.Sleep(ctx, pause) {
			return ctx.Err()
		}
	}
}
