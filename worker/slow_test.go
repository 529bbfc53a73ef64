package worker

import (
	"bytes"
	"context"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/worker/sink/tabletask"
)

// slowDown makes the reads and uploads below a prefix take longer than a slow batch.
func slowDown(lake *storetest.Bucket, prefix string) {
	lake.Before(storetest.Read|storetest.Put|storetest.PutIfAbsent, func(_ context.Context, r storetest.Request) error {
		if strings.HasPrefix(r.Key, prefix) {
			time.Sleep(tabletask.SlowBatch * 11 / 10)
		}
		return nil
	})
}

// lines is a log that a test reads while it is written.
type lines struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (l *lines) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

func (l *lines) has(parts ...string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()

	for line := range strings.Lines(l.b.String()) {
		all := true
		for _, p := range parts {
			all = all && strings.Contains(line, p)
		}
		if all {
			return true
		}
	}

	return false
}

// A store that has become slow is named in the log by the step that waits for it: the merge, the bronze commit, or the reading of bronze.
func TestSlowStoreIsNamedByTheStepThatWaits(t *testing.T) {
	t.Parallel()
	for _, x := range []struct{ name, slow, what, why string }{
		{"merge", "silver/", `"batch `, "s: store latency"},
		{"bronze", "bronze/" + topic + "/bronze-", `"bronze commit `, "s: store latency"},
		{"read", "bronze/" + topic + "/bronze-", `"batch `, "s: reading bronze files"},
	} {
		t.Run(x.name, func(t *testing.T) {
			t.Parallel()
			lake, log := storetest.Wrap(mem.New("lake")), &lines{}
			w := newWorld(t, lake)
			w.log = slog.New(slog.NewTextHandler(log, nil))
			w.start()
			w.b.Topic(topic, 1)
			w.c.set(func() { w.c.conns, w.c.mine = []cluster.Connector{connector("c")}, own(1, partitionTask(0, 0)) })
			w.produce(0, 0, 10)
			until(t, "the first rows are in bronze", func() bool { return w.rows() == 10 })
			if x.name == "read" { // by a table task that starts later
				slowDown(lake, x.slow)
			}

			w.c.set(func() { w.c.mine = own(1, partitionTask(0, 0), tableTask()) })
			if x.name != "read" {
				until(t, "the first rows are in silver", func() bool { return w.tableRows("silver/"+topic) == 10 })
				slowDown(lake, x.slow)
				w.produce(0, 10, 10)
			}

			until(t, "the log says what is slow", func() bool { return log.has(x.what, x.why, topic) })
			lake.Unhook()
		})
	}
}
