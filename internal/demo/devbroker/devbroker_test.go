package devbroker

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func produce(t *testing.T, addr string, n int) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	cl, err := kgo.NewClient(kgo.SeedBrokers(addr), kgo.AllowAutoTopicCreation())
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()

	for range n {
		if err := cl.ProduceSync(ctx, &kgo.Record{Topic: "t", Partition: 0, Value: []byte("v")}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
}

func TestRecordsSurviveARestart(t *testing.T) {
	dir := t.TempDir()
	b, err := Open(Options{Dir: dir})
	if err != nil {
		t.Fatal(err)
	}
	if err := b.cluster.CreateTopic("t", 1, nil); err != nil {
		t.Fatal(err)
	}

	produce(t, b.Addr(), 3)
	b.Close()
	b, err = Open(Options{Dir: dir})
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()

	produce(t, b.Addr(), 1)
	if got := b.cluster.PartitionInfo("t", 0).HighWatermark; got != 4 {
		t.Fatalf("%d records, want 4", got)
	}
}

func TestCorruptFilesAreNamed(t *testing.T) {
	for _, file := range []string{"meta.json", "topics.json"} {
		dir := t.TempDir()
		b, err := Open(Options{Dir: dir})
		if err != nil {
			t.Fatal(err)
		}
		if err := b.cluster.CreateTopic("t", 1, nil); err != nil {
			t.Fatal(err)
		}

		b.Close()
		path := filepath.Join(dir, file)
		if err := os.WriteFile(path, []byte("{"), 0o600); err != nil {
			t.Fatal(err)
		}
		var corrupt *CorruptError
		if _, err := Open(Options{Dir: dir}); !errors.As(err, &corrupt) || corrupt.File != path {
			t.Fatalf("%s: %v", file, err)
		}
	}
}

func TestPortTaken(t *testing.T) {
	b, err := Open(Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	if _, err := Open(Options{Listen: b.Addr()}); !errors.Is(err, ErrPortTaken) {
		t.Fatal(err)
	}
}

// TestTrimKeepsOffsetsOverAKill opens a copy of the files of a broker that was never closed.
func TestTrimKeepsOffsetsOverAKill(t *testing.T) {
	dir, killed := t.TempDir(), t.TempDir()
	b, err := Open(Options{Dir: dir, Durable: true})
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()

	if err := b.cluster.CreateTopic("t", 1, map[string]string{"segment.bytes": "14"}); err != nil {
		t.Fatal(err)
	}
	produce(t, b.Addr(), 5)
	if err := errors.Join(b.Trim("t", 0, 5), b.Trim("t", 0, -1), b.Trim("other", 0, 5), os.CopyFS(killed, os.DirFS(dir))); err != nil {
		t.Fatal(err)
	}

	again, err := Open(Options{Dir: killed, Durable: true})
	if err != nil {
		t.Fatal(err)
	}
	defer again.Close()

	if p := again.cluster.PartitionInfo("t", 0); p.LogStartOffset != 4 || p.HighWatermark != 5 {
		t.Fatalf("the partition has the offsets from %d to %d, want 4 to 5", p.LogStartOffset, p.HighWatermark)
	}
}

func TestProducerCreatesItsTopic(t *testing.T) {
	b, err := Open(Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	produce(t, b.Addr(), 1)
	if p := b.cluster.PartitionInfo("t", 0); p == nil {
		t.Error("there is no topic")
	}
}
