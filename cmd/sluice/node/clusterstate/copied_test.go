package clusterstate

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/cmd/sluice/node/lakememory"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/testkit/expect"
)

// laterMember is a member that has been elected once more than the others.
type laterMember struct{ testMember }

func (m laterMember) Term() uint64 { return m.testMember.Term() + 1 }

func TestACopyOfASingleNodeRunsOnlyWithoutTheOriginal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lake := mem.New("lake")
		original := startCluster(t, "c", "old-", lake)
		runCopy := func() error {
			cluster := &testCluster{id: "c", leader: "n1"}
			copied := New(Options{
				Memory:       expect.Must(lakememory.Load(lakememory.Options{Dir: t.TempDir()})),
				HasCommitted: func(objstore.Bucket) bool { return false },
				Self:         Node{ID: "n1", Host: "new", DataDir: t.TempDir()},
				Cluster:      laterMember{testMember{cluster, "n1"}},
				Tables:       cluster.tables,
				Lake:         func(context.Context) (objstore.Bucket, error) { return lake, nil },
				Log:          slog.New(slog.DiscardHandler),
			})
			cluster.nodes = map[string]*Recorder{"n1": copied}

			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			return copied.Run(ctx)
		}

		for range 2 { // The original outlasts the first copy.
			expect.Error(t, runCopy(), "node.id n1 is in use by a node on the host old-n1")
			expect.Error(t, runCopy(), "raft and give this node another node.id")
		}

		original.stopAll()
		expect.NoError(t, runCopy())
	})
}
