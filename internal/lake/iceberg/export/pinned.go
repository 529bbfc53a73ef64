package export

import (
	"context"
	"errors"
	"time"

	"sluice.io/sluice/internal/lake/consistent"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lakeformat"
)

// A pinned export is deleted by its age alone: here, by vacuum, or with expired versions, but not before delta.MinVersionAge. It is served
// only for the first part of that time and is then written again, so that a query has the rest to read its manifests.
const (
	servePinnedFor = 10 * time.Minute
	keepPinnedFor  = delta.MinVersionAge
)

// Each new pinned export inspects one page of a listing, and deletes several times as many old files as it adds.
const (
	maxPinnedListed  = 1000
	maxPinnedDeleted = 16
)

// LoadPinned returns an export whose only snapshot shows a version that a state names. It writes one if there is no recent one. The error
// wraps ErrGone if the table no longer has that version.
func LoadPinned(ctx context.Context, t *delta.Table, root string, named consistent.Table) (Result, error) {
	ex := newExporter(t, root)
	ex.whole = true
	ex.readAt = time.Now()
	var err error
	ex.snapshot, err = t.Confirm(ctx)
	if err != nil {
		return Result{}, err
	}

	if err := ex.checkSameTable(named); err != nil {
		return Result{}, err
	}
	if err := ex.goBackTo(ctx, named.Version); err != nil {
		return Result{}, err
	}
	return ex.loadPinned(ctx)
}

// loadPinned finds or writes a pinned export of ex.snapshot. Its names contain the id of its snapshot, so no name is ever used twice.
func (ex *exporter) loadPinned(ctx context.Context) (Result, error) {
	ex.pinned = true
	result, found, err := ex.findPinned(ctx)
	if found || err != nil {
		return result, err
	}

	// The ordinary catalog may serve this export between two numbered ones, so the fields must keep their ids.
	stored, err := ex.readNumbered(ctx)
	if err != nil {
		return Result{}, err
	}
	if err := ex.describe(ex.parse(stored.text)); err != nil {
		return Result{}, err
	}

	ex.metadata.dropHistory()
	result, err = ex.write(ctx, ex.key(lakeformat.PinnedMetadataFile(ex.id, ex.snapshot.Version)))
	if err != nil {
		return Result{}, err
	}
	ex.prunePinned(ctx)
	return result, nil
}

// dropHistory removes all that describe has taken from earlier snapshots.
func (m *metadata) dropHistory() {
	m.Snapshots = nil
	m.Schemas = m.Schemas[:1]
	m.SnapshotLog = m.SnapshotLog[len(m.SnapshotLog)-1:]
}

// findPinned returns a pinned export of ex.snapshot that may still be served.
func (ex *exporter) findPinned(ctx context.Context) (result Result, found bool, err error) {
	b := ex.table.Bucket()
	for info, err := range b.List(ctx, ex.key(lakeformat.PinnedPrefix(ex.snapshot.Version)), "") {
		if err != nil {
			return Result{}, false, err
		}
		if !lakeformat.IsMetadata(info.Key) || ex.readAt.Sub(info.ModTime) > servePinnedFor {
			continue
		}

		text, err := b.Get(ctx, info.Key)
		if err != nil && !errors.Is(err, objstore.ErrNotFound) {
			return Result{}, false, err
		}
		if ex.parse(text) != nil {
			return Result{ex.url(info.Key), text}, true, nil
		}
	}

	return Result{}, false, nil
}

// prunePinned deletes some old pinned exports, beginning with the oldest versions. What stays is deleted later, or by vacuum.
func (ex *exporter) prunePinned(ctx context.Context) {
	b := ex.table.Bucket()
	var old []string
	listed := 0
	for info, err := range b.List(ctx, ex.key(lakeformat.PinnedFolder), "") {
		if err != nil || listed == maxPinnedListed || len(old) == maxPinnedDeleted {
			break
		}
		listed++
		if ex.readAt.Sub(info.ModTime) > keepPinnedFor {
			old = append(old, info.Key)
		}
	}

	for _, key := range old {
		_ = b.Delete(ctx, key)
	}
}
