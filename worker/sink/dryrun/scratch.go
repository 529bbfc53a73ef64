package dryrun

import (
	"context"
	"iter"
	"strings"

	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/notice"
)

// scratchLake reads a real lake, and keeps everything that is written to it in memory.
type scratchLake struct {
	*mem.Bucket
	real objstore.Bucket
	// hiddenTable is the path of a table that appears not to exist in the real lake, or "".
	hiddenTable string
}

func newScratchLake(lake objstore.Bucket, hiddenTable string) *scratchLake {
	return &scratchLake{Bucket: mem.New("sample"), real: lake, hiddenTable: strings.Trim(hiddenTable, "/")}
}

// isLocal reports whether the real lake's objects under a key or a prefix are out of sight.
func (l *scratchLake) isLocal(ctx context.Context, key string) bool {
	_, err := l.Bucket.Stat(ctx, key)
	return err == nil || strings.HasPrefix(key, l.hiddenTable+"/")
}

func (l *scratchLake) bucketOf(ctx context.Context, key string) objstore.Bucket {
	if l.isLocal(ctx, key) {
		return l.Bucket
	}
	return l.real
}

// Get implements objstore.Bucket.
func (l *scratchLake) Get(ctx context.Context, key string) ([]byte, error) {
	return l.bucketOf(ctx, key).Get(ctx, key)
}

// ReadRange implements objstore.Bucket.
func (l *scratchLake) ReadRange(ctx context.Context, key string, offset, length int64) ([]byte, error) {
	return l.bucketOf(ctx, key).ReadRange(ctx, key, offset, length)
}

// Stat implements objstore.Bucket.
func (l *scratchLake) Stat(ctx context.Context, key string) (objstore.Info, error) {
	return l.bucketOf(ctx, key).Stat(ctx, key)
}

// List implements objstore.Bucket. The objects in memory come last.
func (l *scratchLake) List(ctx context.Context, prefix, after string) iter.Seq2[objstore.Info, error] {
	local := l.Bucket.List(ctx, prefix, after)
	if l.isLocal(ctx, prefix) {
		return local
	}

	return func(yield func(objstore.Info, error) bool) {
		for info, err := range l.real.List(ctx, prefix, after) {
			if !l.isLocal(ctx, info.Key) && !yield(info, err) {
				return
			}
		}
		local(yield)
	}
}

// readOnlyReporter shows the notices of a connector, and ignores changes to them.
type readOnlyReporter struct{ notice.Reporter }

func (readOnlyReporter) Raise(notice.Notice) {}
func (readOnlyReporter) Clear(notice.Key)    {}
