package tableio

import (
	"context"
	"errors"
	"fmt"
	"path"
	"time"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
)

// This file answers questions about a Delta table without listing its log. It is for those who poll, since object storage
// charges as much for a listing as for a write, and a twelfth of that for a read.

// HasTable reports whether a log has its first commit or its _last_checkpoint. Every table has one of them, unless somebody has deleted it.
func HasTable(ctx context.Context, lake objstore.Bucket, table string) (bool, error) {
	found, err := has(ctx, lake, table, commitName(0))
	if err != nil {
		return false, err
	}
	if found {
		return true, nil
	}
	return has(ctx, lake, table, "_last_checkpoint")
}

// IsNewest reports whether a log has a version, but not the next one.
func IsNewest(ctx context.Context, lake objstore.Bucket, table string, version int64) (bool, error) {
	hasNext, err := has(ctx, lake, table, commitName(version+1))
	if err != nil {
		return false, err
	}
	if hasNext {
		return false, nil
	}
	return has(ctx, lake, table, commitName(version))
}

func commitName(version int64) string { return fmt.Sprintf("%020d.json", version) }

func has(ctx context.Context, lake objstore.Bucket, table, name string) (bool, error) {
	_, err := lake.Stat(ctx, path.Join(table, "_delta_log", name))
	if errors.Is(err, objstore.ErrNotFound) {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("check the log of %s: %w", table, err)
	}
	return true, nil
}

// listEvery is how often a missing table is listed nevertheless, in case one has appeared that Finds misses.
const listEvery = 12 * time.Hour

// Opener opens one table, which may be missing for a long time. The zero value is ready to use. It is not safe for concurrent use.
type Opener struct {
	missing  error // what the last listing has found, or nil
	listedAt time.Time
}

// Open is like delta.Open. While the table is missing from object storage, a call takes two reads.
func (o *Opener) Open(ctx context.Context, lake objstore.Bucket, table string, opts ...delta.Option) (*delta.Table, error) {
	if o.missing != nil && time.Since(o.listedAt) < listEvery {
		found, err := HasTable(ctx, lake, table)
		if err != nil {
			return nil, err
		}
		if !found {
			return nil, o.missing
		}
	}

	opened, err := delta.Open(ctx, lake, table, opts...)
	*o = Opener{}
	if errors.Is(err, delta.ErrNotTable) && objstore.Remote(lake) {
		*o = Opener{missing: err, listedAt: time.Now()}
	}
	return opened, err
}

// Reset makes the next Open list the log.
func (o *Opener) Reset() { *o = Opener{} }
