package export

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"sluice.io/sluice/internal/lake/consistent"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lakeformat"
)

// ErrGone means that a version that a state names can no longer be exported.
var ErrGone = errors.New("the version is gone")

// States names the versions of one table that contain only whole transactions.
type States interface {
	// Newest returns the version in the newest state that has the table. ok is false if there is none.
	Newest(ctx context.Context) (version consistent.Table, ok bool, err error)
	// AtMost returns the newest such version that is not above a limit, or false if it finds none. It is called after Newest.
	AtMost(ctx context.Context, limit int64) (version int64, ok bool)
}

// chooseVersion reads the newest snapshot, and returns the version to export.
func (ex *exporter) chooseVersion(ctx context.Context) (version int64, err error) {
	var named consistent.Table
	if ex.states != nil {
		named, ex.whole, err = ex.states.Newest(ctx)
		if err != nil {
			return 0, err
		}
	}

	// The snapshot is read after the state, so that it is not older.
	ex.snapshot, err = ex.table.Confirm(ctx)
	if err != nil {
		return 0, err
	}
	if !ex.whole {
		return ex.snapshot.Version, nil
	}
	return named.Version, ex.checkSameTable(named)
}

// checkSameTable returns ErrGone unless a version belongs to the table of ex.snapshot, which must be the newest snapshot.
func (ex *exporter) checkSameTable(named consistent.Table) error {
	if named.ID != ex.snapshot.Metadata.ID || named.Version > ex.snapshot.Version {
		return fmt.Errorf("%w, because the table was recreated or restored", ErrGone)
	}
	return nil
}

var (
	errExpired = fmt.Errorf("%w, because it has expired", ErrGone)
	errErased  = fmt.Errorf("%w, because an erasure has removed the table's history", ErrGone)
)

// goBackTo replaces the newest snapshot with that of a version, and returns ErrGone if that version must not be exported.
func (ex *exporter) goBackTo(ctx context.Context, version int64) error {
	newest := ex.snapshot
	if version == newest.Version {
		return nil
	}

	s, err := ex.table.SnapshotAt(ctx, version)
	if errors.Is(err, delta.ErrVersionNotFound) {
		return errExpired
	}
	if err != nil {
		return err
	}
	if erasedBetween(s, newest) {
		return errErased
	}

	ex.snapshot = s
	if ex.readAt.Sub(s.Timestamp) < delta.MinVersionAge {
		return nil
	}
	complete, err := s.HasFiles(ctx, newest)
	if err == nil && !complete {
		return errExpired
	}
	return err
}

// erasedBetween reports whether an erasure has dropped the history between two snapshots.
func erasedBetween(older, newer *delta.Snapshot) bool {
	return older.Metadata.Configuration[delta.PropHistoryDropped] != newer.Metadata.Configuration[delta.PropHistoryDropped]
}

// cleanupTimeout limits the work that checkErasure does even if the client has left.
const cleanupTimeout = 30 * time.Second

// checkErasure ends an attempt to export the version of a state, and returns the attempt's error or ErrGone.
//
// Such a version may be older than an erasure that is under way, and manifests contain values of rows as the bounds of columns. An
// erasure commits its fence and then lists the exports, while an exporter writes its files and then looks for the fence. So at least one
// of the two finds the other, and deletes the files.
func (ex *exporter) checkErasure(ctx context.Context, attemptErr error) error {
	if !ex.whole {
		return attemptErr
	}
	return ex.withdrawIfErased(ctx, attemptErr)
}

// withdrawIfErased deletes the files of the attempt if an erasure has dropped its version, and returns the attempt's error or ErrGone.
func (ex *exporter) withdrawIfErased(ctx context.Context, attemptErr error) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
	defer cancel()

	newest, err := ex.table.Confirm(ctx)
	switch {
	case err != nil:
		return errors.Join(attemptErr, err)
	case erasedBetween(ex.snapshot, newest):
		if err := ex.deleteWritten(ctx, newest); err != nil {
			return fmt.Errorf("delete the export of an erased version: %w", err)
		}
		return errErased
	case errors.Is(attemptErr, objstore.ErrNotFound): // Vacuum has deleted a deletion vector.
		return errExpired
	}

	return attemptErr
}

// deleteWritten deletes the files of this attempt, except for the delete files that an export of the newest snapshot would share.
func (ex *exporter) deleteWritten(ctx context.Context, newest *delta.Snapshot) error {
	if ex.copyNames != nil { // The erasure calls Purge.
		return nil
	}

	shared := map[string]bool{}
	for f := range newest.Files() {
		shared[lakeformat.DeletesPrefix(f.Path, f.DVID())] = true
	}

	keys := ex.written
	for _, key := range ex.deleteFiles {
		if !shared[lakeformat.IcebergPrefix(strings.TrimPrefix(key, ex.table.Path()+"/"))] {
			keys = append(keys, key)
		}
	}

	var errs []error
	for _, key := range keys {
		errs = append(errs, ex.table.Bucket().Delete(ctx, key))
	}
	return errors.Join(errs...)
}
