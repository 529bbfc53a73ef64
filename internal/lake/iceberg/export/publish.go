package export

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"sluice.io/sluice/internal/lake/consistent"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/survey"
	"sluice.io/sluice/internal/lake/iceberg/catalog"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/lakeformat/sinkcatalog"
	"sluice.io/sluice/internal/sys/guard"
)

// Destination is a catalog, and the lake whose tables are published in it.
type Destination struct {
	Catalog catalog.Iceberg
	// ID distinguishes the catalog from others in which the same tables may be published.
	ID   string
	Lake objstore.Bucket
	// Root is the URL of the lake for readers.
	Root string
	// Open returns the table at a path, or an error that wraps delta.ErrNotTable.
	Open func(ctx context.Context, path string) (*delta.Table, error)
	// IsGone reports whether it is certain that there is no table at a URL, which may be outside of the lake.
	IsGone func(ctx context.Context, url string) bool
	// Leads reports whether the caller is still the one who publishes. It is asked after the entries were loaded, so that the states that
	// the caller has read are not older than those in the entries.
	Leads func() bool
	// PeriodsOf returns Publication.Periods for the present configuration of the table at a path. It may be nil.
	PeriodsOf func(path string) []string
	// Admit is asked before an entry with copies or of format version 3 is created, and before anything writes or deletes its files.
	// CopiesAt is set by then. An error stops only that table. It may be nil.
	Admit func(ctx context.Context, p *Publication) error
	// LowersNames gives the columns of new entries lower-case names.
	LowersNames bool
	// Meter wraps the bucket of an entry with copies. It may be nil.
	Meter func(objstore.Bucket) objstore.Bucket
}

// Publication is a table to publish. The caller keeps it from one call of Publish to the next.
type Publication struct {
	Path string
	Name catalog.Identifier
	// State is the version to publish; nil: the newest one.
	State *consistent.Table
	// Changed reports whether the table may have changed since it was published. Otherwise Publish checks that without opening the table.
	Changed bool
	// Abandoned reports that no connector writes the table. It then gets no new entry if its sink had a catalog of its own.
	Abandoned bool
	// Inputs are set for an appended silver table.
	Inputs *Inputs
	// Periods are the partition columns that the sink derives from times, such as at_day for day(at).
	Periods []string
	// Copies makes a new entry list copies of the files, in the location that the catalog chooses.
	Copies bool
	// NeedsAdmission makes Destination.Admit decide about a new entry of any kind.
	NeedsAdmission bool
	// FormatVersion is that of a new entry; zero: 2.
	FormatVersion int

	// Publish sets the following fields.

	Err error
	// Committed reports whether a commit was sent, and Overwrote whether it has undone a change by another engine.
	Committed, Overwrote bool
	// Dropped reports whether the table has been dropped. Its entry is then empty.
	Dropped bool
	// Expires reports whether the table limits its versions, so that the files of a replaced one stay only for delta.MinVersionAge.
	Expires bool
	// TidyAt is when Publish should be called although the table has not changed, to remove old snapshots and files. It may be zero.
	TidyAt time.Time
	// Reach is set if streams cannot begin as far back as they should.
	Reach Reach
	// DataPathErr is set if the catalog refuses the data path, so that the credentials which it vends do not cover the table's files.
	DataPathErr error
	// RemovedTags are the names of the user's tags and branches that have gone with their snapshots.
	RemovedTags []string
	// CopiesAt is the location of an entry with copies, and InLake reports whether the entry lists the lake's files instead.
	CopiesAt string
	InLake   bool
	// Digest identifies the catalog, the name and the Delta table.
	Digest string
	// EntryVersion is the format version of the entry, or zero if that is unknown.
	EntryVersion int
	// Backlog is set if Err is ErrCopying because of this table. The caller must run it, and then publish again.
	Backlog *Backlog
	// UndidCompaction reports whether the commit has replaced the platform's compaction of the copies.
	UndidCompaction bool
	// Recopied is the number of bytes that were copied again for the commit, since the entry had lost them.
	Recopied int64
	// ExpiryErr is set while the catalog refuses to remove old snapshots.
	ExpiryErr error
	// Vanished is set when an entry must be created again, and NeedsCompactionOff when one is new. The caller resets them.
	Vanished, NeedsCompactionOff bool

	copies *copies // nil: the entry has none, or has not been opened

	dataPathRefusedAt time.Time
	mayVend           bool // the catalog's last answer
	vendingAskedAt    time.Time
	doomedTags        []string // those that commits have removed, or may have, since the last success
	surveyed          survey.Files

	times   *timesByTopic
	shown   shown
	sweepAt time.Time // when unused manifests are deleted next; zero: there are none
	swept   bool      // the manifests were listed once, so those of earlier publishers are known
}

// shown is what an entry showed when it was last known to be up to date. It is zero if nothing is known.
type shown struct {
	snapshotID int64
	schemaID   int
	version    int64     // of the table
	newest     int64     // the newest version of the table at that time
	expireAt   time.Time // by when a snapshot must be removed; zero: there is only one
}

// ErrNotLeader means that somebody else may be publishing.
var ErrNotLeader = errors.New("this node is no longer the leader")

// parallelTables is the number of tables of a transaction that are prepared or committed at once.
const parallelTables = 16

// Publish brings the entries of some tables up to date, and reports the outcome in each Publication. Several tables change in one commit if
// the catalog can do that. A table with a lasting problem of its own is left out, and any other problem stops all of them.
//
// The catalog holds all state. Each table is read after its entry, and the commit requires that the entry is unchanged, so a late commit of
// a former publisher fails.
func Publish(ctx context.Context, to Destination, tables []*Publication) {
	to.Root = strings.TrimSuffix(to.Root, "/")
	attempts := make([]*attempt, len(tables))
	g, preparing := guard.WithContext(ctx)
	g.SetLimit(parallelTables)
	copying := semaphore.NewWeighted(maxInlineBytes)

	for i, p := range tables {
		p.Err = nil
		p.Committed, p.Overwrote = false, false
		p.UndidCompaction = false
		p.Recopied = 0
		attempts[i] = &attempt{Publication: p, to: to, copying: copying}
		g.Go(func() error {
			p.Err = attempts[i].prepare(preparing)
			attempts[i].release()
			switch {
			case p.Err == nil, isLasting(p.Err):
				return nil
			case len(tables) == 1, catalog.AffectsAll(p.Err):
				return p.Err
			}
			return fmt.Errorf("%s holds back the other tables of its state: %w", p.Path, p.Err)
		})
	}

	err := g.Wait()
	if err == nil && !to.Leads() {
		err = ErrNotLeader
	}

	// A table with a lasting problem keeps its own error. Any other failure applies to all tables, so that none gets ahead of the rest.
	var ready []*attempt
	for _, a := range attempts {
		switch {
		case isLasting(a.Err), a.Backlog != nil:
		case err != nil:
			a.Err = err
		case len(a.updates) > 0:
			ready = append(ready, a)
		}
	}

	commitRowsFirst(ctx, to.Catalog, ready)
	forEach(ctx, attempts, func(a *attempt) error { return a.completeCopies(ctx) })
	forEach(ctx, attempts, func(a *attempt) error { return a.commitRemovals(ctx) })
	for _, a := range attempts {
		a.finish()
	}
}

func isLasting(err error) bool {
	_, damaged := errors.AsType[*delta.CorruptError](err)
	waitsAlone := errors.Is(err, errCopyingAlone) || errors.Is(err, errNotAdmitted)
	return damaged || waitsAlone || catalog.Refuses(err) || errors.Is(err, ErrInexpressible)
}

// commit sends the updates of some attempts. Their files stay whatever the answer is, since the commit may have happened.
func commit(ctx context.Context, c catalog.Iceberg, attempts []*attempt) {
	attempts = slices.DeleteFunc(slices.Clone(attempts), func(a *attempt) bool { return len(a.updates) == 0 })
	changes := make([]catalog.Change, len(attempts))
	for i, a := range attempts {
		changes[i] = a.changes()[0]
		a.Committed = true
	}

	err := catalog.ErrNoTransactions
	if len(changes) > 1 {
		err = c.CommitAll(ctx, changes)
	}

	if !errors.Is(err, catalog.ErrNoTransactions) {
		for _, a := range attempts {
			a.Err = err
		}
		return
	}

	// Without a transaction, each table commits by itself. After an error that affects the whole catalog, the rest get it without a request.
	var outage atomic.Pointer[error]
	forEach(ctx, attempts, func(a *attempt) error {
		if err := outage.Load(); err != nil {
			return *err
		}
		err := c.Commit(ctx, a.changes()[0])
		if catalog.AffectsAll(err) {
			outage.Store(&err)
		}
		return err
	})
}

// forEach runs the next stage of the attempts that have not failed, and records their errors.
func forEach(ctx context.Context, attempts []*attempt, stage func(*attempt) error) {
	g, _ := guard.WithContext(ctx)
	g.SetLimit(parallelTables)

	for _, a := range attempts {
		if a.Err == nil {
			g.Go(func() error {
				a.Err = guard.Do(func() error { return stage(a) })
				return nil
			})
		}
	}

	_ = g.Wait() // The errors are in the attempts.
}

// attempt is one attempt to publish a table. It compares the Delta table with its entry, which is the Iceberg table in the catalog, and
// collects the updates for one commit to the catalog.
type attempt struct {
	*Publication
	to       Destination
	exporter *exporter
	copying  *semaphore.Weighted // limits the bytes that the attempts of one call copy at once

	origin  *lakeformat.Takeover // nil: the table continues no other
	entry   *catalog.Entry
	base    remote // the metadata of the entry
	updates []object
	parts   []part // of the schema that the updates set
	// removals are the updates that remove snapshots, if they get a commit of their own.
	removals []object
	// hasLostCopies reports whether the last publication or some of its files are gone.
	hasLostCopies bool

	// These apply if the attempt succeeds.
	next             shown
	foreign          bool
	undoesCompaction bool
	recopied         int64
}

func (a *attempt) update(action string, members object) {
	members["action"] = action
	a.updates = append(a.updates, members)
}

// release drops what the commit does not need. A transaction may have many tables, whose snapshots would all stay in memory.
func (a *attempt) release() {
	a.exporter = nil
	if current := a.base.current(); current != nil {
		a.base.Snapshots = []snapshot{*current}
	}
	if a.entry != nil && !a.entry.IsInGlue() {
		a.entry = &catalog.Entry{}
	}
}

func (a *attempt) keyOf(url string) string { return strings.TrimPrefix(url, a.to.Root+"/") }

// entryID identifies the entry among all those that may show the table.
func (a *attempt) entryID() string { return a.to.ID + " " + a.Name.String() }

// prepare finds the updates that the entry needs, and writes the files to which they refer.
func (a *attempt) prepare(ctx context.Context) error {
	if a.Backlog != nil && !a.Backlog.hasRun.Load() {
		return a.Backlog.reason
	}
	a.Backlog = nil

	if err := ctx.Err(); err != nil {
		return err
	}

	if err := a.load(ctx); err != nil {
		return err
	}
	a.spareRemainingTags()
	if err := a.setDataPath(ctx); err != nil {
		return err
	}

	if unchanged, err := a.isUnchanged(ctx); unchanged || err != nil {
		a.next = a.shown
		return err
	}

	err := a.readTable(ctx)
	a.Dropped = errors.Is(err, delta.ErrNotTable)
	if a.Dropped {
		return a.empty(ctx)
	}
	if err != nil {
		return err
	}

	if err := a.omitOwnColumns(); err != nil {
		return err
	}
	if a.takesOver() {
		return a.takeOver(ctx)
	}

	if a.entry == nil && a.Abandoned && a.exporter.snapshot.PropertyIs(sinkcatalog.TableProperty) {
		return nil
	}
	if a.entry == nil {
		if err := a.create(ctx); err != nil {
			return err
		}
	}
	if err := a.checkOurs(ctx); err != nil {
		return err
	}

	if err := a.chooseTarget(ctx); err != nil {
		return err
	}
	if err := a.settleLayout(ctx); err != nil {
		return err
	}

	a.sweep(ctx)
	return a.advance(ctx)
}

// isUnchanged reports whether the entry and the table are as the last attempt left them. It only reads, so that idle tables cost no writes.
func (a *attempt) isUnchanged(ctx context.Context) (bool, error) {
	current := a.base.current()
	due := a.ExpiryErr != nil || (!a.TidyAt.IsZero() && !time.Now().Before(a.TidyAt))
	if a.Changed || due || current == nil || current.ID != a.shown.snapshotID {
		return false, nil
	}
	if a.base.SchemaID != a.shown.schemaID || (a.copies == nil && a.base.Properties[gcKey] != "false") {
		return false, nil
	}

	wasUpgraded := a.base.FormatVersion > 2 && current.FirstRowID == nil
	if current.published() && (wasUpgraded || len(a.vectorizationUpdates(a.base.Snapshots)) > 0) {
		return false, nil
	}

	// If the newest version was 41, then commit 41 must still exist, or the table was dropped or set back. Commit 42 must not exist yet,
	// and nothing may have deleted the published manifest list.
	expected := map[string]bool{
		a.commitKey(a.shown.newest):     true,
		a.commitKey(a.shown.newest + 1): false,
	}

	for key, want := range expected {
		if found, err := a.exists(ctx, key); found != want || err != nil {
			return false, err
		}
	}

	return a.target().has(ctx, current.ManifestList)
}

func (a *attempt) exists(ctx context.Context, key string) (bool, error) {
	_, err := a.to.Lake.Stat(ctx, key)
	if errors.Is(err, objstore.ErrNotFound) {
		return false, nil
	}
	return err == nil, err
}

// readTable reads the version to publish. That is the newest one if the version of the state is gone.
func (a *attempt) readTable(ctx context.Context) error {
	newest, err := a.newestSnapshot(ctx)
	if errors.Is(err, delta.ErrReplaced) { // The next call opens the table that is there now.
		newest, err = a.newestSnapshot(ctx)
	}
	if err != nil {
		return err
	}

	a.exporter = newExporter(newest.Table(), a.to.Root)
	a.exporter.readAt = time.Now()
	a.exporter.snapshot = newest
	a.Digest = digest(a.entryID(), newest.Metadata.ID)
	a.next.newest = newest.Version
	_, a.Expires = newest.VersionLimit()
	if a.State == nil || a.exporter.checkSameTable(*a.State) != nil {
		return nil
	}

	// A version from before an erasure must not be published, so the one that succeeds the erased versions takes its place.
	version := a.State.Version
	if erased := newest.ErasedVersions(); erased.Contains(version) {
		version = erased.Successor
	}

	err = a.exporter.goBackTo(ctx, version)
	a.exporter.whole = err == nil
	if errors.Is(err, ErrGone) {
		a.exporter.snapshot = newest
		return nil
	}
	return err
}

func (a *attempt) newestSnapshot(ctx context.Context) (*delta.Snapshot, error) {
	t, err := a.to.Open(ctx, a.Path)
	if err != nil {
		return nil, err
	}
	return t.Confirm(ctx)
}

// change returns the commit of the attempt. Its requirements make the catalog refuse it if the entry was replaced since it was loaded, or
// has got another snapshot, schema or partition spec.
func (a *attempt) change() catalog.Change {
	var parent any
	if current := a.base.current(); current != nil {
		parent = current.ID
	}

	return catalog.Change{
		Name:    a.Name,
		Base:    a.entry,
		Updates: a.updates,
		Requirements: []object{
			{"type": "assert-table-uuid", "uuid": a.base.UUID},
			{"type": "assert-ref-snapshot-id", "ref": "main", "snapshot-id": parent},
			{"type": "assert-current-schema-id", "current-schema-id": a.base.SchemaID},
			{"type": "assert-default-spec-id", "default-spec-id": a.base.SpecID},
		},
	}
}

// finish records the outcome for the next attempt.
func (a *attempt) finish() {
	if a.Err != nil {
		a.shown = shown{}
		if a.copies != nil {
			a.distrustCopies()
		}
		return
	}

	a.shown = a.next
	a.Overwrote = a.foreign
	a.UndidCompaction = a.undoesCompaction
	a.Recopied = a.recopied
	a.RemovedTags = a.doomedTags
	a.doomedTags = nil
	a.TidyAt = a.sweepAt
	if a.TidyAt.IsZero() || (!a.next.expireAt.IsZero() && a.next.expireAt.Before(a.TidyAt)) {
		a.TidyAt = a.next.expireAt
	}
}
