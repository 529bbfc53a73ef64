package worker

import (
	"context"

	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/worker/source/checkpoint"
	"sluice.io/sluice/worker/source/pipe"
)

// DirectSources connects the sources and sinks of a single node without a broker. It is a kafka.Direct, and is safe for concurrent use.
type DirectSources = pipe.Hub

// DirectOptions configure DirectSources.
type DirectOptions = pipe.Options

// ErrTakenOver is in the error of a direct source's task after another process has taken the source over.
var ErrTakenOver = pipe.ErrTakenOver

// NewDirectSources returns the DirectSources of a node.
func NewDirectSources(o DirectOptions) *DirectSources { return pipe.New(o) }

// HasDirectProgress reports whether a direct source has stored progress in a lake.
func HasDirectProgress(ctx context.Context, lake objstore.Bucket, source string) (bool, error) {
	c, err := checkpoint.Store{Lake: lake, Source: source}.Read(ctx)
	return c.Number > 0, err
}
