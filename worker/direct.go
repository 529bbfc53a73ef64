package worker

import (
	"context"

	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/worker/source/checkpoint"
)

// HasDirectProgress reports whether a direct source has stored progress in a lake.
func HasDirectProgress(ctx context.Context, lake objstore.Bucket, source string) (bool, error) {
	c, err := checkpoint.Store{Lake: lake, Source: source}.Read(ctx)
	return c.Number > 0, err
}
