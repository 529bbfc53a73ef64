package coordinator

import (
	"os"
	"testing"
	"time"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestACopyOfARunningNodeIsRefused(t *testing.T) {
	t.Parallel()

	original := single(t, nil)
	original.ready()
	address := original.c.PeerAddress()
	original.kill()

	copied := &testNode{t: t, opts: original.opts, running: map[cluster.TaskID]uint64{}}
	copied.opts.DataDir = t.TempDir()
	copied.opts.PeerListen = addresses(t, 1)[0]
	expect.NoError(t, os.CopyFS(copied.opts.DataDir, os.DirFS(original.opts.DataDir)))

	original.start()
	original.ready()
	copied.start()
	defer copied.kill()

	select {
	case err := <-copied.done:
		expect.Error(t, err, "node.id n1 is in use by the node at "+address)
		expect.Error(t, err, "/raft and give this node another node.id")
	case <-time.After(waitTimeout):
		t.Fatalf("the copy is still running: %s", copied.c.Stage())
	}
}
