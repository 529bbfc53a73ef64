package worker

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"strings"
	"time"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore/middleware"
	"sluice.io/sluice/internal/lakeformat"
)

// A process can be frozen in the middle of an upload, and finish it when an erasure has long cleaned the table. The erasure's fence keeps
// the file from being committed, but it may contain erased values. So its writer deletes it.

const (
	// slowUpload is the duration from which an upload may have outlasted its node's membership and an erasure.
	slowUpload      = 10 * time.Second
	withdrawTimeout = 10 * time.Second
)

// withdrawingLake is a lake that deletes a data file again if its table was fenced against this node during the upload.
type withdrawingLake struct {
	middleware.Wrapper
	leaseGuard *leaseGuard
}

// Put implements objstore.Bucket.
func (b withdrawingLake) Put(ctx context.Context, key string, data []byte) error {
	finish := b.begin(ctx, key)
	return finish(b.Bucket.Put(ctx, key, data))
}

// Create implements objstore.Bucket.
func (b withdrawingLake) Create(ctx context.Context, key string) (io.WriteCloser, error) {
	finish := b.begin(ctx, key)
	w, err := b.Bucket.Create(ctx, key)
	if err != nil {
		return nil, err
	}
	return withdrawingWriter{w, finish}, nil
}

type withdrawingWriter struct {
	io.WriteCloser
	finish func(error) error
}

// Close implements io.Closer.
func (w withdrawingWriter) Close() error { return w.finish(w.WriteCloser.Close()) }

// begin returns the function through which the outcome of an upload must pass. Even one that has failed may have stored the file.
func (b withdrawingLake) begin(ctx context.Context, key string) (finish func(error) error) {
	began := time.Now()
	settled := b.leaseGuard.settled.Load()

	return func(outcome error) error {
		hasValues := middleware.Request{Key: key}.IsDataFile() || path.Base(key) == lakeformat.GoldCheckpoint
		if !hasValues || time.Since(began) < slowUpload {
			return outcome
		}
		if b.leaseGuard.HoldsLease() && ctx.Err() == nil { // The node still has the task.
			return outcome
		}

		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), withdrawTimeout)
		defer cancel()
		return errors.Join(outcome, b.withdrawIfFenced(ctx, key, settled))
	}
}

// withdrawIfFenced deletes a file and returns errFenced if its table has a fence above an index. It tries each directory around the file,
// since change files and rebuilds are below that of their table.
func (b withdrawingLake) withdrawIfFenced(ctx context.Context, key string, settled uint64) error {
	for dir := path.Dir(key); dir != path.Dir(dir); dir = path.Dir(dir) {
		t, err := delta.Open(ctx, b.Bucket, dir)
		if errors.Is(err, delta.ErrNotTable) {
			continue
		}
		if err != nil {
			return fmt.Errorf("check whether an erasure has overtaken the upload of %s: %w", key, err)
		}

		if hasFile(t.Cached(), key) { // A retry uses the name of an earlier attempt, whose commit may have succeeded (D3, D4).
			return nil
		}
		fence := cluster.ParseFence(t.Cached().Metadata.Configuration[cluster.FenceProperty])
		if fence.Index > settled && fence.Cluster == b.leaseGuard.ClusterID() {
			return errors.Join(errFenced, b.Delete(ctx, key))
		}
	}

	return nil
}

// hasFile reports whether a version of a table, or one that can still be read, has the file with a key.
func hasFile(s *delta.Snapshot, key string) bool {
	name := strings.TrimPrefix(key, s.Table().Path()+"/")
	for removed := range s.Tombstones() {
		if removed.Path == name {
			return true
		}
	}

	_, isLive := s.File(name)
	return isLive
}
