package delta

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"
	"uuid"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"sluice.io/sluice/internal/lake/delta/dv"
	"sluice.io/sluice/internal/lake/objstore"
)

// Kind is the kind of result that a commit has (D3).
type Kind uint8

const (
	// Committed: the commit is a version of the table.
	Committed Kind = iota
	// Conflict: the commit is definitely not in the table, and Outcome.Err is the reason. Its files may be deleted or
	// reused.
	Conflict
	// Unknown: the commit may be in the table, or may still get there. Its files must stay. The next reader of the
	// table finds out by the txn or the txnId.
	Unknown
)

// String returns the kind's name.
func (k Kind) String() string {
	switch k {
	case Committed:
		return "committed"
	case Conflict:
		return "conflict"
	}
	return "unknown"
}

// Outcome is the result of a commit.
type Outcome struct {
	Kind     Kind
	Version  int64     // if Committed: the new version
	Snapshot *Snapshot // if Committed: the table at Version; if Conflict: the newest version read, or nil
	TxnID    string    // id of the commit, in its commitInfo
	Attempts int       // number of versions that were tried
	Err      error     // nil for Committed
}

// Isolation decides which concurrent changes conflict with a commit.
type Isolation uint8

const (
	// WriteSerializable is the default: a concurrent blind append counts as later.
	WriteSerializable Isolation = iota
	// Serializable: blind appends also conflict with a commit that has read the table.
	Serializable
)

// EngineInfo identifies the software in commits.
var EngineInfo = "Sluice"

// Commit is a commit that is being prepared. Describe it, then call Do once. It is owned by one goroutine.
type Commit struct {
	table *Table
	base  *Snapshot

	adds          []*Add
	removes       []*Add
	vectorChanges []*vectorChange
	cdc           []*AddCDC
	metadata      *Metadata
	features      []string
	progress      []progress
	expected      []progress
	domains       []*DomainMetadata
	readsAll      bool
	isolation     Isolation
	rearrange     bool
	info          CommitInfo
	rowGain       *int64
	done          bool
}

// vectorChange gives a file a new deletion vector.
type vectorChange struct {
	base *Add // the file in the current snapshot
	next dv.Descriptor
	// ours is the descriptor from the caller; next differs from it after a rebase.
	ours    dv.Descriptor
	origin  *Add // the file as the caller saw it
	vectors *vectors
}

// progress is a txn that a commit moves or depends on. A txn is Delta's record of how far a writer has come.
type progress struct {
	appID    string
	from, to int64
}

// NewCommit returns a commit that continues base. Its isolation is delta.isolationLevel of the table, or
// WriteSerializable.
func (t *Table) NewCommit(base *Snapshot) *Commit {
	c := &Commit{table: t, base: base}
	if base != nil && base.Metadata != nil && strings.EqualFold(base.Metadata.Configuration[PropIsolationLevel], "Serializable") {
		c.isolation = Serializable
	}
	return c
}

// Append adds a new data file.
func (c *Commit) Append(a Add) { c.adds = append(c.adds, &a) }

// Remove removes a file from the table. a must come from the commit's snapshot.
func (c *Commit) Remove(a *Add) { c.removes = append(c.removes, a) }

// SetDV replaces the deletion vector of a file in the commit's snapshot. The new vector must include all rows of the
// old one. If it deletes every row, the file is removed.
func (c *Commit) SetDV(a *Add, d dv.Descriptor) {
	c.vectorChanges = append(c.vectorChanges, &vectorChange{base: a, origin: a, next: d, ours: d})
}

// SetVector is like SetDV, for callers that have the deleted rows in memory, which saves reading them for the check.
// before is nil if the file has no vector. The caller must not change either bitmap until the commit is done.
func (c *Commit) SetVector(a *Add, d dv.Descriptor, before, now *roaring64.Bitmap) {
	c.vectorChanges = append(c.vectorChanges, &vectorChange{base: a, origin: a, next: d, ours: d, vectors: &vectors{before, now}})
}

// ExpectRows declares by how many live rows the table grows (or shrinks, if negative). Do refuses the commit if the
// actions say otherwise.
func (c *Commit) ExpectRows(gain int64) { c.rowGain = &gain }

// AppendCDC adds a file of changed rows. If a commit has any, they must contain all of its changes.
func (c *Commit) AppendCDC(x AddCDC) { c.cdc = append(c.cdc, &x) }

// SetMetadata replaces schema, partitioning or configuration. It adds the features that the new metadata needs to the
// protocol.
func (c *Commit) SetMetadata(m *Metadata) { c.metadata = m.Clone() }

// RequireFeatures upgrades the protocol to include the named features.
func (c *Commit) RequireFeatures(names ...string) { c.features = append(c.features, names...) }

// SetDomain sets a metadata domain. It adds FeatureDomainMetadata to the protocol if necessary.
func (c *Commit) SetDomain(domain, configuration string) {
	c.domains = append(c.domains, &DomainMetadata{Domain: domain, Configuration: configuration})
}

// RemoveDomain removes a metadata domain.
func (c *Commit) RemoveDomain(domain string) {
	c.domains = append(c.domains, &DomainMetadata{Domain: domain, Removed: true})
}

// Progress moves the txn of appID from one version to the next and makes the commit depend on it (D2): it succeeds only
// on a version at which the txn is from, or missing if from < 0. Otherwise Do returns ErrProgress.
func (c *Commit) Progress(appID string, from, to int64) {
	c.progress = append(c.progress, progress{appID, from, to})
}

// Expect makes the commit depend on the txn of appID without moving it: it succeeds only on a version at which the txn
// is at, or missing if at < 0. Otherwise Do returns ErrProgress.
func (c *Commit) Expect(appID string, at int64) {
	c.expected = append(c.expected, progress{appID, at, at})
}

// Info sets operation, parameters, metrics and user metadata; Do sets the other fields.
func (c *Commit) Info(i CommitInfo) { c.info = i }

// Rearrange declares that the commit only moves rows between files (compaction, purge). Its files have
// dataChange=false, and concurrent appends do not conflict with it unless it changes the columns.
func (c *Commit) Rearrange() { c.rearrange = true }

// ReadsTable declares that the commit was computed from all rows. Concurrent deletes conflict with it, and so do
// concurrent appends that are not blind (with Serializable all of them).
func (c *Commit) ReadsTable() { c.readsAll = true }

// Base returns the snapshot that the commit continues, which is a newer one after a rebase.
func (c *Commit) Base() *Snapshot { return c.base }

// Metadata returns the metadata that the table has after the commit. The caller must not change it.
func (c *Commit) Metadata() *Metadata { return cmp.Or(c.metadata, c.base.Metadata) }

// Preview returns the actions that the commit has so far, and the version that they would create on its base. It stores nothing.
func (c *Commit) Preview() (*Actions, *Snapshot, error) {
	acts, err := c.build("")
	if err != nil {
		return nil, nil, err
	}
	next, err := c.base.next(c.base.Version+1, acts, time.Time{})
	return acts, next, err
}

// isBlindAppend reports whether the commit only adds rows and depends on none.
func (c *Commit) isBlindAppend() bool {
	onlyAdds := len(c.adds) > 0 && len(c.removes) == 0 && len(c.vectorChanges) == 0 && !c.rearrange
	altersTable := c.metadata != nil || len(c.features) > 0 || len(c.domains) > 0
	return onlyAdds && !c.readsAll && !altersTable
}

// Do makes the commit. If concurrent commits do not conflict with it, it is rebased on them, as often as necessary
// until ctx ends. Do never returns Committed for a commit that is not in the table, nor Conflict for one that is or may
// still get there.
//
// Suppose that two writers have read version 5, and both try to create version 6. Object storage lets only one succeed, and the other reads
// what that has committed. If the winner has appended another partition, the loser tries version 7 with the same files. If the winner has
// moved the same txn, the records are already in the table, and the loser gets ErrProgress (D2).
func (c *Commit) Do(ctx context.Context) Outcome {
	outcome := Outcome{Kind: Conflict, TxnID: uuid.New().String()}
	fail := func(err error) Outcome {
		outcome.Err = fmt.Errorf("commit to delta table %s: %w", c.table.URL(), err)
		outcome.Snapshot = c.base
		return outcome
	}

	began := c.table.now()
	if err := c.begin(ctx); err != nil {
		return fail(err)
	}

	for {
		entry, err := c.prepareEntry(ctx, outcome.TxnID, outcome.Attempts == 0)
		if err != nil {
			return fail(err)
		}

		outcome.Attempts++
		result := c.writeEntry(ctx, entry, outcome.TxnID, began)
		switch result.kind {
		case putDone:
			outcome.Kind = Committed
			outcome.Version = entry.snapshot.Version
			outcome.Snapshot = entry.snapshot
			return outcome
		case putFailed:
			return fail(result.err)
		case putUnknown:
			outcome.Kind = Unknown
			outcome.Err = fmt.Errorf("commit version %d to delta table %s: %w", entry.snapshot.Version, c.table.URL(), result.err)
			return outcome
		}

		if err := c.rebaseAfterLoss(ctx, result.winner); err != nil {
			return fail(err)
		}
	}
}

// begin checks that the commit can be made, and rebases it past the versions that are already known to be taken.
func (c *Commit) begin(ctx context.Context) error {
	if c.done {
		return errors.New("this commit was already applied")
	}
	c.done = true

	if c.base == nil || c.base.table != c.table {
		return errors.New("the commit has no snapshot of this table")
	}

	newest, err := c.table.newestKnown(ctx, c.base)
	if err != nil {
		return err
	}
	if newest.Version <= c.base.Version {
		return nil
	}
	return c.rebaseTo(ctx, newest)
}

// logEntry is a file of the Delta log that is ready to be written.
type logEntry struct {
	actions *Actions
	data    []byte
	// snapshot is the table as it will be with this entry.
	snapshot *Snapshot
}

// prepareEntry builds and checks the entry that follows the current base. The files need to be verified only once, since a rebase does not
// change them.
func (c *Commit) prepareEntry(ctx context.Context, txnID string, verifyFiles bool) (logEntry, error) {
	if err := ctx.Err(); err != nil {
		return logEntry{}, err
	}
	if err := checkPrecondition(ctx, c.base); err != nil {
		return logEntry{}, err
	}

	actions, err := c.build(txnID)
	if err != nil {
		return logEntry{}, err
	}
	if verifyFiles {
		if err := c.verify(ctx); err != nil {
			return logEntry{}, err
		}
	}

	next, err := c.base.next(c.base.Version+1, actions, time.Time{})
	if err != nil {
		return logEntry{}, err
	}
	if err := c.checkRows(actions, next); err != nil {
		return logEntry{}, err
	}

	encoder := actionEncoder{b: make([]byte, 0, 1024+512*(len(actions.Adds)+len(actions.Removes)))}
	encoder.actions(actions)
	actions.sum = sumOf(encoder.b)
	next.sum = actions.sum
	return logEntry{actions: actions, data: encoder.b, snapshot: next}, nil
}

// writeEntry tries to create the version of an entry. If that succeeds, the Table caches it as the newest one. began is when the
// first attempt of the commit began.
func (c *Commit) writeEntry(ctx context.Context, entry logEntry, txnID string, began time.Time) putResult {
	startedAt := c.table.now()
	baseNewestAt := c.table.newestAt(c.base.Version)

	result := c.table.put(ctx, entry.snapshot.Version, entry.data, txnID)
	if result.kind != putDone {
		return result
	}

	// The version may have been free only because it had expired. Nobody would read the entry then.
	if err := c.table.confirmWritten(ctx, entry.snapshot.Version, baseNewestAt, began); err != nil {
		return putResult{kind: putUnknown, err: err}
	}

	c.table.remember(entry.snapshot.Version, entry.actions)
	c.table.publish(entry.snapshot, startedAt)
	return result
}

// rebaseAfterLoss rebases the commit on the one that has taken its version, and on all that have followed.
func (c *Commit) rebaseAfterLoss(ctx context.Context, winner *Actions) error {
	if err := c.rebaseOn(ctx, winner); err != nil {
		return err
	}

	newest, err := c.table.Snapshot(ctx)
	if err != nil {
		return err
	}
	return c.rebaseTo(ctx, newest)
}

// rebaseTo moves the commit's base to the version of newest, past every commit in between.
func (c *Commit) rebaseTo(ctx context.Context, newest *Snapshot) error {
	var p parser
	for c.base.Version < newest.Version {
		v := c.base.Version + 1
		a := c.table.remembered(v)
		if a == nil {
			var err error
			a, err = c.table.readCommit(ctx, &p, v)
			if errors.Is(err, objstore.ErrNotFound) {
				return fmt.Errorf("%w: version %d, which this commit must be compared with, is no longer in the log", ErrConflict, v)
			}
			if err != nil {
				return err
			}
		}

		if err := c.rebaseOn(ctx, a); err != nil {
			return err
		}
	}

	if c.base.Version == newest.Version {
		c.base = newest
	}
	return nil
}

// rebaseOn rebases the commit on one other commit.
func (c *Commit) rebaseOn(ctx context.Context, winner *Actions) error {
	version := c.base.Version + 1
	next, err := c.base.next(version, winner, time.Time{})
	if err != nil {
		return err
	}
	if err := c.conflicts(ctx, winner, next); err != nil {
		return fmt.Errorf("version %d: %w", version, err)
	}

	c.base = next
	return nil
}
