// Package backup copies a consistent lake while Sluice writes to it, and prepares such a copy for a node that starts on it. It only reads
// the lake. DESIGN.md describes how versions are chosen, and why an interruption does no harm.
package backup

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/lakejson"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/worker/backup/lakefiles"
)

const (
	// maxAttempts limits how often a run starts over because the lake has deleted what was chosen. It keeps the files that it has copied.
	maxAttempts = 10
	// wholeAttempts is the number of attempts that insist on the versions in the states.
	wholeAttempts = 3
	retryPause    = 250 * time.Millisecond
	// stateWait is how long a run waits for the first state after an erasure, and statePoll how often it looks for it.
	stateWait = 30 * time.Second
	statePoll = time.Second
	// deletesPerJournal divides the deletions among journals, which are applied concurrently.
	deletesPerJournal = 500
)

// errChanged means that an attempt has failed because the lake is in use.
var errChanged = errors.New("the lake has changed")

// Result describes a complete backup.
type Result struct {
	// Time is when the versions were chosen. The copy of a backup has the time of that backup.
	Time   time.Time `json:"time"`
	Tables []Table   `json:"tables"`
	Counts
	// ErasuresRunning counts the erasures that had not ended, whose rows the backup may still contain.
	ErasuresRunning int `json:"erasures_running"`
	// Warning is set if more users may be able to read the backup than the lake, or if an erasure has left no state to copy.
	Warning string `json:"warning,omitempty"`
}

func (r *Result) warn(format string, args ...any) {
	if r.Warning != "" {
		r.Warning += "; "
	}
	r.Warning += fmt.Sprintf(format, args...)
}

// Table is a table in a backup.
type Table struct {
	Path    string `json:"path"`
	Version int64  `json:"version"`
	Rows    int64  `json:"rows"`
	// Whole reports whether the version is in the newest state of its sink, so that it contains only whole transactions.
	Whole bool `json:"whole_transactions"`
}

// replicator has the state of one call of Run.
type replicator struct {
	// source is what the run copies. lake is the same bucket, unless source is a backup with an unfinished run (see view).
	source, lake, destination objstore.Bucket
	meter                     *meter
	previous                  *manifest
	// original is the manifest of the source if that is itself a backup. Otherwise it is nil.
	original *manifest
	// stored contains the sizes of the destination's objects when the attempt began, and storedLogs the sorted keys of each table's log.
	stored     map[string]int64
	storedLogs map[string][]string
	// stateDeadline is when the run stops waiting for the first state after an erasure. It is zero until it has to wait.
	stateDeadline time.Time
}

// Run makes destination a backup of lake, and checks it. destination must be empty or an earlier backup of that lake. progress may be nil.
func Run(ctx context.Context, lake, destination objstore.Bucket, progress Progress) (result Result, err error) {
	r := &replicator{source: lake, lake: lake, destination: destination, meter: &meter{report: progress}}
	if err := r.admit(ctx); err != nil { // Not even the lock is written to a destination that is refused here.
		return Result{}, err
	}

	unrestricted := restrictAccess(lake, destination)
	err = locked(ctx, destination, func(ctx context.Context, l *lock) (err error) {
		result, err = r.update(ctx, l)
		return err
	})
	if err == nil && unrestricted != nil {
		result.warn("users who cannot read the lake may be able to read the backup (%v): change the permissions of its directory, or "+
			"choose one that you own", unrestricted)
	}
	return result, err
}

// admit refuses a lake or a destination that is plainly wrong.
func (r *replicator) admit(ctx context.Context) error {
	if err := r.checkSeparate(ctx); err != nil {
		return err
	}

	// Only a listing tells a missing bucket from a missing object, which a later attempt could find.
	if _, err := lakefiles.List(ctx, r.source, lockPrefix, ""); errors.Is(err, objstore.ErrNotFound) {
		return fmt.Errorf("the bucket of the lake %s does not exist: specify the location in lake.url", r.source.URL())
	}
	if _, err := lakefiles.List(ctx, r.destination, lockPrefix, ""); errors.Is(err, objstore.ErrNotFound) {
		return fmt.Errorf("the bucket of the destination %s does not exist: create it, or correct its name", r.destination.URL())
	}

	original, err := readBackup(ctx, r.source)
	if err != nil {
		return err
	}
	err = r.readDestination(ctx)
	if original != nil && errors.Is(err, errNoBackup) {
		return fmt.Errorf("%w. To update the backup in %s instead, swap the two arguments", err, r.source.URL())
	}
	return err
}

// openSource sets lake and original for one attempt.
func (r *replicator) openSource(ctx context.Context) (err error) {
	r.lake = r.source
	r.original, err = readBackup(ctx, r.source)
	if err != nil || r.original == nil {
		return err
	}

	lake, err := r.original.open(ctx, r.source)
	if err != nil {
		return err
	}
	r.lake = lake
	return nil
}

// checkOriginal returns an error if the source is a backup, and what was copied is not exactly that backup.
func (r *replicator) checkOriginal(ctx context.Context, c *cut) error {
	if r.original == nil {
		return nil
	}

	now, err := readManifest(ctx, r.source)
	if err != nil {
		return err
	}
	if now == nil || !now.Time.Equal(r.original.Time) {
		return fmt.Errorf("%w: the backup in %s was updated", errChanged, r.source.URL())
	}

	for _, path := range slices.Sorted(maps.Keys(r.original.Tables)) {
		if c.byPath[path] != nil || slices.Contains(c.vanished, path) {
			continue
		}
		advice := "To restore the other tables, delete its file " + manifestKey
		if len(r.original.Journals) > 0 { // Without the manifest, the other tables would lack the commits that are still in journals.
			advice = "Its last update was interrupted. Run that update again, or restore from another backup"
		}
		return fmt.Errorf("the backup in %s is damaged, because its table %s is missing. %s", r.source.URL(), path, advice)
	}

	return nil
}

// update does the work of Run under the lock.
func (r *replicator) update(ctx context.Context, l *lock) (Result, error) {
	if err := r.admit(ctx); err != nil {
		return Result{}, err
	}
	if len(r.previous.Journals) > 0 {
		r.meter.begin(Publishing, 0)
	}
	if err := publish(ctx, r.destination, r.previous, r.meter); err != nil {
		return Result{}, err
	}

	next, err := r.stageWithRetries(ctx)
	if err != nil {
		if l.check(ctx) == nil {
			_ = lakefiles.DeleteAll(ctx, r.destination, journalPrefix, "") // The next run deletes what remains.
		}
		return Result{}, err
	}

	if err := l.check(ctx); err != nil {
		return Result{}, err
	}

	// From this write on, the destination is the new backup.
	if err := next.write(ctx, r.destination); err != nil {
		return Result{}, err
	}

	r.meter.begin(Publishing, next.changes)
	if err := publish(ctx, r.destination, &next.manifest, r.meter); err != nil {
		return Result{}, err
	}
	if err := r.removeLeftovers(); err != nil {
		return Result{}, err
	}
	if err := r.check(ctx, next.cut); err != nil {
		return Result{}, fmt.Errorf("the backup in %s has failed its check: %w. Take a new one in an empty location", r.destination.URL(), err)
	}
	if len(next.cut.vanished) > 0 {
		return Result{}, r.vanishedError(next.cut.vanished, "the rest is up to date")
	}
	return r.result(next.cut), nil
}

// staged is a backup whose files and journals are in the destination.
type staged struct {
	manifest
	cut     *cut
	changes int64 // in all journals
}

func (r *replicator) stageWithRetries(ctx context.Context) (*staged, error) {
	for attempt := 1; ; attempt++ {
		next, err := r.stage(ctx, attempt <= wholeAttempts)
		if !mayPass(err) {
			return next, err
		}
		if attempt == maxAttempts {
			return nil, fmt.Errorf("the backup was not updated, because %d attempts have failed: %w. Run the command again, and if the error "+
				"remains, check that table with `sluice table fsck`", attempt, err)
		}
		if !delay.Sleep(ctx, time.Duration(attempt)*retryPause) {
			return nil, ctx.Err()
		}
	}
}

// mayPass reports whether an error can be the result of expiry, an erasure or the replacement of a table.
func mayPass(err error) bool {
	causes := []error{errChanged, objstore.ErrNotFound, delta.ErrVersionNotFound, delta.ErrGap, delta.ErrReplaced, delta.ErrNotTable}
	return slices.ContainsFunc(causes, func(cause error) bool { return errors.Is(err, cause) })
}

// stage copies everything that a new backup needs, without changing the previous one.
func (r *replicator) stage(ctx context.Context, whole bool) (*staged, error) {
	r.meter.begin(Choosing, 0)
	if err := r.takeInventory(ctx); err != nil {
		return nil, err
	}
	if err := r.openSource(ctx); err != nil {
		return nil, err
	}

	c, err := r.awaitCut(ctx)
	if err != nil {
		return nil, err
	}

	r.setAsideVanished(c)
	if err := r.checkSameLake(c); err != nil {
		return nil, err
	}
	if r.original != nil {
		c.time = r.original.Time
	}
	if whole && !c.whole() {
		return nil, fmt.Errorf("%w: a table cannot continue from the newest state", errChanged)
	}

	plans, err := r.copyLogs(ctx, c)
	if err != nil {
		return nil, err
	}
	if err := r.announce(ctx, c); err != nil {
		return nil, err
	}
	if err := r.copyFiles(ctx, plans); err != nil {
		return nil, err
	}
	if err := r.checkOriginal(ctx, c); err != nil {
		return nil, err
	}
	return r.finishJournals(ctx, c, plans)
}

// awaitCut takes a cut. An erasure restarts tasks, so the first state after it may take a while. A backup gets no new states.
func (r *replicator) awaitCut(ctx context.Context) (*cut, error) {
	for {
		c, err := takeCut(ctx, r.lake, r.previous.Tables)
		if err != nil || r.original != nil || len(c.erasedFromState()) == 0 {
			return c, err
		}
		if r.stateDeadline.IsZero() {
			r.stateDeadline = time.Now().Add(stateWait)
		}
		if !time.Now().Before(r.stateDeadline) || !delay.Sleep(ctx, statePoll) {
			return c, ctx.Err()
		}
	}
}

func (r *replicator) copyLogs(ctx context.Context, c *cut) ([]*plan, error) {
	var plans []*plan
	for _, t := range c.tables {
		plans = append(plans, &plan{table: t})
	}

	r.meter.begin(CopyingLogs, int64(len(plans)))
	return plans, lakefiles.Each(ctx, plans, func(ctx context.Context, p *plan) error {
		defer r.meter.advance(1)

		for attempt := 1; ; attempt++ {
			*p = plan{table: p.table, replicator: r}
			err := p.prepare(ctx)
			// If only the beginning of the log has expired meanwhile, the chosen version is still there.
			expired := errors.Is(err, objstore.ErrNotFound) || errors.Is(err, delta.ErrVersionNotFound)
			if !expired || attempt == maxAttempts {
				return err
			}
		}
	})
}

// copyFiles copies the new data files. If a required one has expired it still copies the others, so that the next attempt is shorter.
func (r *replicator) copyFiles(ctx context.Context, plans []*plan) error {
	var required, optional []lakefiles.File
	for _, p := range plans {
		required = append(required, p.required...)
		optional = append(optional, p.optional...)
	}
	total := int64(0)
	for _, f := range slices.Concat(required, optional) {
		total += f.Size
	}

	r.meter.begin(CopyingFiles, total)
	var gone atomic.Pointer[string]
	copyFile := func(ctx context.Context, f lakefiles.File) error {
		defer r.meter.advance(f.Size)
		err := copyObject(ctx, r.lake, r.destination, f.Key, f.Size)
		if errors.Is(err, objstore.ErrNotFound) {
			gone.Store(&f.Key)
			return nil
		}
		r.meter.copied(f.Size)
		return err
	}
	if err := lakefiles.Each(ctx, required, copyFile); err != nil {
		return err
	}

	if key := gone.Load(); key != nil {
		return fmt.Errorf("%w: %s is gone", errChanged, *key)
	}
	return lakefiles.Each(ctx, optional, copyFile)
}

// changed returns the changes that put those small objects which the destination does not have.
func (r *replicator) changed(objects map[string][]byte) (changes []change) {
	for _, key := range slices.Sorted(maps.Keys(objects)) {
		data := objects[key]
		size, stored := r.stored[key]
		if !stored || size != int64(len(data)) || r.previous.Objects[key] != hashOf(data) {
			changes = append(changes, change{action: putObject, key: key, data: data})
		}
	}
	return changes
}

// The groups of journals. In this order, no table of a backup that is being updated is ahead of its inputs, or refers to a missing file.
const (
	inputGroup = iota
	silverGroup
	goldGroup
	objectGroup
	oldLogGroup
	oldFileGroup
	groupCount
)

func (t *table) group() int {
	switch {
	case t.isSilver():
		return silverGroup
	case t.isGoldTable():
		return goldGroup
	}
	return inputGroup
}

// finishJournals writes the journals for the lake's own objects and for the deletions, and returns the new backup.
func (r *replicator) finishJournals(ctx context.Context, c *cut, plans []*plan) (*staged, error) {
	next := &staged{
		cut:      c,
		Version:  lakejson.Backup.Version,
		Lake:     r.lake.URL(),
		Time:     c.time,
		Tables:   map[string]tableVersion{},
		Objects:  map[string]string{},
		Journals: make([][]string, groupCount),
	}
	if r.original != nil {
		next.Origin = r.original.origin()
	}

	obsolete := maps.Clone(r.stored)
	objects := maps.Clone(c.objects)
	for _, p := range plans {
		next.Tables[p.path] = tableVersion{ID: p.Metadata.ID, Version: p.Version, Commit: p.commit}
		if p.journal != "" {
			next.addJournal(p.group(), p.journal, p.changes)
		}
		maps.Copy(objects, p.objects)
		maps.Copy(objects, p.merge.Objects)
		for key := range p.keep {
			delete(obsolete, key)
		}
	}

	for key, data := range objects {
		next.Objects[key] = hashOf(data)
		delete(obsolete, key)
	}
	r.keepVanished(next, obsolete)

	journals := r.deletionJournals(obsolete)
	if changes := r.changed(c.objects); len(changes) > 0 {
		journals[objectGroup] = [][]change{changes}
	}

	for group, all := range journals {
		for _, changes := range all {
			name, err := r.writeJournal(ctx, changes)
			if err != nil {
				return nil, err
			}
			next.addJournal(group, name, changes)
		}
	}

	return next, nil
}

func (s *staged) addJournal(group int, name string, changes []change) {
	s.Journals[group] = append(s.Journals[group], name)
	s.changes += int64(len(changes))
}

// deletionJournals divides obsolete objects among journals, by group. Old logs are deleted before the files that they refer to.
func (r *replicator) deletionJournals(obsolete map[string]int64) map[int][][]change {
	journals := map[int][][]change{}
	for _, log := range r.storedLogs {
		var old []string
		for _, key := range log {
			if _, ok := obsolete[key]; ok {
				old = append(old, key)
				delete(obsolete, key)
			}
		}

		if len(old) > 0 {
			journals[oldLogGroup] = append(journals[oldLogGroup], deletions(old))
		}
	}

	journals[oldFileGroup] = slices.Collect(slices.Chunk(deletions(slices.Sorted(maps.Keys(obsolete))), deletesPerJournal))
	return journals
}

// check opens each table of the destination as a node would, and compares it with the chosen version.
func (r *replicator) check(ctx context.Context, c *cut) error {
	r.meter.begin(Checking, int64(len(c.tables)))
	return lakefiles.Each(ctx, c.tables, func(ctx context.Context, t *table) error {
		defer r.meter.advance(1)

		copied, err := delta.Open(ctx, r.destination, t.path)
		if err != nil {
			return err
		}

		s := copied.Cached()
		if s.Metadata.ID != t.Metadata.ID || s.Version != t.Version || s.NumFiles() != t.NumFiles() || s.SizeBytes() != t.SizeBytes() {
			return fmt.Errorf("version %d of %s differs from version %d in the lake", s.Version, t.path, t.Version)
		}
		files, err := lakefiles.NewChecker(ctx, s)
		if err != nil {
			return err
		}

		lost, err := files.Lost(ctx, s)
		if len(lost) > 0 {
			return fmt.Errorf("%s of %s is missing or truncated", lost[0].Path, t.path)
		}
		if err != nil || !t.isSilver() {
			return err
		}

		complete, err := files.HasMergeState(ctx, t.path, lakefiles.MergeStateNumber(s))
		if err == nil && !complete {
			return fmt.Errorf("the merge state of %s is incomplete", t.path)
		}
		return err
	})
}

func (r *replicator) result(c *cut) Result {
	result := Result{Time: c.time, Tables: []Table{}, Counts: r.meter.counts, ErasuresRunning: len(c.erasuresDue())}
	for _, t := range c.where(func(t *table) bool { return !lakeformat.IsOffsets(t.path) }) {
		rows, _ := t.NumRecords()
		result.Tables = append(result.Tables, Table{Path: t.path, Version: t.Version, Rows: rows, Whole: t.whole})
	}

	if paths := c.erasedFromState(); len(paths) > 0 && r.original == nil {
		result.warn("%s may contain part of a transaction, because no state has been published since an erasure: run the command again "+
			"while the sink and its source are running", strings.Join(paths, ", "))
	}
	return result
}
