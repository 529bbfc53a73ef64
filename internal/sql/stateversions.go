package sql

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"sluice.io/sluice/internal/lake/consistent"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
)

// goneError means that the version that a state lists for a table cannot be read. Its text is a clause for Choice.Lost.
type goneError struct{ path, reason string }

func (e *goneError) Error() string {
	return "the last state lists a version of " + e.path + " that " + e.reason
}

// The reasons of a goneError.
const (
	goneDropped   = "was erased or has expired"
	goneRecreated = "no longer exists, since the table was recreated"
	goneRestored  = "does not exist yet, as happens when the lake is restored from a backup"
)

func isGone(err error) bool {
	_, gone := errors.AsType[*goneError](err)
	return gone
}

const (
	// youngState is the age up to which the files of a state on object storage are assumed to exist. Checking them would add requests to
	// every round, and neither vacuum nor expiry deletes files that soon by default.
	youngState = 10 * time.Second
	// The result of checking the files of a version is trusted for fileCheckFactor times as long as the check took. On object storage,
	// where each file costs a request, it is trusted for remoteFileCheck longer.
	fileCheckFactor = 20
	remoteFileCheck = time.Minute
)

// stateVersions loads the versions that states list. During each round a table is ahead of its state, and reading an older version from
// the log is expensive. So it keeps the versions that were chosen last, and reaches the next ones from them.
type stateVersions struct {
	mu     sync.Mutex
	tables map[*delta.Table]map[int64]keptVersion
}

// keptVersion is what is known about a version of a table.
type keptVersion struct {
	snap *delta.Snapshot // nil if the version is gone
	// trusted is the time until which its files need not be checked again.
	trusted time.Time
}

// load returns the version that a state of an Object lists for the table at a path, given the table's newest known version. If an erasure
// has dropped that version, it returns the one that differs only by the erased rows, provided that there is one.
func (v *stateVersions) load(ctx context.Context, newest *delta.Snapshot, o *consistent.Object, state *consistent.State,
	path string) (*delta.Snapshot, error) {
	want := state.Tables[path]
	newest, err := catchUp(ctx, newest, path, want)
	if err != nil {
		return nil, err
	}
	if erased := newest.ErasedVersions(); erased.Contains(want.Version) {
		want.Version = erased.Successor
	}

	kept := keptVersion{snap: newest}
	if want.Version < newest.Version {
		kept, err = v.earlier(ctx, newest, want.Version, state.Time)
	}
	if err != nil {
		return nil, fmt.Errorf("read %s at state %d of connector %s: %w", path, state.Number, o.Connector, err)
	}

	v.keep(newest.Table(), want.Version, kept, func(version int64) bool { return lists(o, path, version) })
	if kept.snap == nil {
		return nil, &goneError{path, goneDropped}
	}
	return kept.snap, nil
}

// catchUp returns a version of a table that is not before the wanted one. The state may have been written after the table was read.
func catchUp(ctx context.Context, known *delta.Snapshot, path string, want consistent.Table) (*delta.Snapshot, error) {
	reaches := func(s *delta.Snapshot) bool { return s.Metadata.ID == want.ID && s.Version >= want.Version }
	if reaches(known) {
		return known, nil
	}

	newest, err := known.Table().Confirm(ctx)
	if err != nil {
		return nil, err
	}
	if newest.Metadata.ID != want.ID {
		return nil, &goneError{path, goneRecreated}
	}
	if newest.Version < want.Version {
		return nil, &goneError{path, goneRestored}
	}
	return newest, nil
}

// earlier returns a version before the newest one, after checking that it can still be read.
func (v *stateVersions) earlier(ctx context.Context, newest *delta.Snapshot, version int64, stateTime time.Time) (keptVersion, error) {
	kept, err := v.find(ctx, newest.Table(), version)
	if err != nil || kept.snap == nil {
		return kept, err
	}

	// After an erasure, caches may still be able to serve the earlier version, and with it the erased rows.
	dropped, _ := newest.Property(delta.PropHistoryDropped)
	if before, _ := kept.snap.Property(delta.PropHistoryDropped); before != dropped {
		return keptVersion{}, nil
	}
	began := time.Now()
	remote := objstore.Remote(newest.Table().Bucket())
	if began.Before(kept.trusted) || (remote && began.Sub(stateTime) < youngState) {
		return kept, nil
	}

	complete, err := kept.snap.HasFiles(ctx, newest)
	if err != nil || !complete {
		return keptVersion{}, err
	}
	kept.trusted = time.Now().Add(fileCheckFactor * time.Since(began))
	if remote {
		kept.trusted = kept.trusted.Add(remoteFileCheck)
	}
	return kept, nil
}

// find returns a version that was kept, or reads it.
func (v *stateVersions) find(ctx context.Context, t *delta.Table, version int64) (keptVersion, error) {
	kept, known, base := v.lookup(t, version)
	if known {
		return kept, nil
	}
	var err error

	if base != nil {
		kept.snap, err = base.Advance(ctx, version)
	} else {
		kept.snap, err = t.SnapshotAt(ctx, version)
	}

	if errors.Is(err, delta.ErrVersionNotFound) {
		return keptVersion{}, nil
	}
	return kept, err
}

// lookup returns what is known about a version. base is the closest kept version before it, or nil.
func (v *stateVersions) lookup(t *delta.Table, version int64) (kept keptVersion, known bool, base *delta.Snapshot) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for number, other := range v.tables[t] {
		if other.snap != nil && number < version && (base == nil || number > base.Version) {
			base = other.snap
		}
	}
	kept, known = v.tables[t][version]
	return kept, known, base
}

// keep remembers a version, and forgets the earlier ones that no state lists any more.
func (v *stateVersions) keep(t *delta.Table, version int64, kept keptVersion, listed func(version int64) bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.tables[t] == nil {
		v.addTable(t)
	}
	v.tables[t][version] = kept
	maps.DeleteFunc(v.tables[t], func(number int64, _ keptVersion) bool { return number < version && !listed(number) })
}

// markGone records that a kept version has lost files.
func (v *stateVersions) markGone(s *delta.Snapshot) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if _, known := v.tables[s.Table()][s.Version]; known {
		v.tables[s.Table()][s.Version] = keptVersion{}
	}
}

// addTable makes room for the versions of a table, if necessary by dropping an arbitrary other one. The caller holds v.mu.
func (v *stateVersions) addTable(t *delta.Table) {
	if v.tables == nil {
		v.tables = map[*delta.Table]map[int64]keptVersion{}
	}
	for other := range v.tables {
		if len(v.tables) >= mostTables || other.URL() == t.URL() {
			delete(v.tables, other)
		}
	}
	v.tables[t] = map[int64]keptVersion{}
}

// lists reports whether any state of an Object lists a version of the table at a path.
func lists(o *consistent.Object, path string, version int64) bool {
	has := func(s consistent.State) bool {
		t, ok := s.Tables[path]
		return ok && t.Version == version
	}
	return has(o.State) || slices.ContainsFunc(o.Earlier, has)
}
