package source_test

import (
	"context"
	"testing"
	"time"

	"sluice.io/sluice/connectors/cdc/formats"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/worker"
	"sluice.io/sluice/worker/source"
)

func init() { source.RunSinks = runSinks }

func runSinks(ctx context.Context, t *testing.T, n *source.DirectNode) {
	open := func(context.Context, string) (objstore.Bucket, error) { return n.Lake, nil }
	rt, err := worker.New(worker.Options{
		Node:        "n",
		Ownership:   n,
		Direct:      n.Hub,
		Formats:     formats.Default(),
		OpenLake:    open,
		DataDir:     n.Dir,
		MemoryLimit: 64 << 20,
		Grace:       50 * time.Millisecond,
	})
	if err == nil {
		err = rt.Run(ctx)
	}

	if err != nil {
		t.Error(err)
	}
}
