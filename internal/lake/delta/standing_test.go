package delta

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
)

// keysOf returns the objects of a bucket.
func keysOf(t *testing.T, b objstore.Bucket) []string {
	t.Helper()
	var out []string
	for info, err := range b.List(context.Background(), "", "") {
		if err != nil {
			t.Fatal(err)
		}
		out = append(out, info.Key)
	}
	return out
}

// remove deletes the objects under t/ that which chooses.
func remove(t *testing.T, b objstore.Bucket, which func(key string) bool) {
	t.Helper()
	for _, key := range keysOf(t, b) {
		if which(key) {
			if err := b.Delete(context.Background(), key); err != nil {
				t.Fatal(err)
			}
		}
	}
}

func add(t *testing.T, tab *Table, name string) {
	t.Helper()
	c := tab.NewCommit(tab.Cached())
	c.Append(testAdd(name, 1))
	if out := c.Do(context.Background()); out.Kind != Committed {
		t.Fatal(out.Err)
	}
}

// TestNoCommitOnAHole removes a table in every common way while it is open. Whatever exists afterwards, no commit,
// checkpoint or update of the old table may be mixed into it.
func TestNoCommitOnAHole(t *testing.T) {
	t.Parallel()
	ctx := context.Background()
	all := func(string) bool { return true }
	recreate := func(t *testing.T, b objstore.Bucket, commits int) {
		remove(t, b, all)
		other := newTestTable(t, b, nil)
		for i := range commits {
			add(t, other, fmt.Sprintf("other%d", i))
		}
	}

	for name, change := range map[string]func(t *testing.T, b objstore.Bucket){
		"deleted":            func(t *testing.T, b objstore.Bucket) { remove(t, b, all) },
		"recreated, shorter": func(t *testing.T, b objstore.Bucket) { recreate(t, b, 1) },
		"recreated, as long": func(t *testing.T, b objstore.Bucket) { recreate(t, b, 3) },
		"recreated, longer":  func(t *testing.T, b objstore.Bucket) { recreate(t, b, 5) },
		"an older copy": func(t *testing.T, b objstore.Bucket) {
			remove(t, b, func(k string) bool { return strings.HasSuffix(k, "3.json") })
		},
		"only the newest one left": func(t *testing.T, b objstore.Bucket) {
			remove(t, b, func(k string) bool { return !strings.HasSuffix(k, "3.json") })
		},
		"another writer replaced the newest one": func(t *testing.T, b objstore.Bucket) {
			if err := b.Put(ctx, "t/_delta_log/00000000000000000003.json", []byte(`{"commitInfo":{"operation":"WRITE"}}`)); err != nil {
				t.Fatal(err)
			}
		},
	} {
		for kind, open := range map[string]func(t *testing.T) objstore.Bucket{
			"memory": func(*testing.T) objstore.Bucket { return mem.New("x") },
			"files":  func(t *testing.T) objstore.Bucket { return fileBucket(t, t.TempDir()) },
		} {
			t.Run(name+"/"+kind, func(t *testing.T) {
				t.Parallel()
				b := open(t)
				now := time.Now()
				newTestTable(t, b, nil)
				tab, err := Open(ctx, b, "t", WithClock(func() time.Time { return now }))
				if err != nil {
					t.Fatal(err)
				}

				for i := range 3 {
					add(t, tab, fmt.Sprintf("f%d", i))
				}

				base := tab.Cached()
				change(t, b)
				before := keysOf(t, b)
				now = now.Add(time.Minute)
				c := tab.NewCommit(base)
				c.Append(testAdd("late", 1))
				c.Progress("app", -1, 1)
				if out := c.Do(ctx); out.Kind != Conflict || (!errors.Is(out.Err, ErrReplaced) && !errors.Is(out.Err, ErrGap)) {
					t.Errorf("commit: %s, %v", out.Kind, out.Err)
				}
				if _, err := tab.Checkpoint(ctx, base, CheckpointOptions{}); !errors.Is(err, ErrReplaced) {
					t.Errorf("checkpoint: %v", err)
				}

				for what, load := range map[string]func(context.Context) (*Snapshot, error){"Snapshot": tab.Snapshot, "Confirm": tab.Confirm} {
					if s, err := load(ctx); !errors.Is(err, ErrReplaced) && !errors.Is(err, ErrGap) {
						t.Errorf("%s: %v, %v", what, s, err)
					}
				}

				if after := keysOf(t, b); strings.Join(after, " ") != strings.Join(before, " ") {
					t.Errorf("objects\n%v, there were\n%v", after, before)
				}
			})
		}
	}
}

// TestNewsOfAnotherTable checks that the next version is not accepted if it belongs to another table that has replaced
// the known one.
func TestNewsOfAnotherTable(t *testing.T) {
	t.Parallel()
	b := mem.New("x")
	newTestTable(t, b, nil)
	tab, err := Open(context.Background(), b, "t")
	if err != nil {
		t.Fatal(err)
	}

	add(t, tab, "f")
	remove(t, b, func(string) bool { return true })
	other := newTestTable(t, b, nil)
	for i := range 4 {
		add(t, other, fmt.Sprintf("other%d", i))
	}
	if s, err := tab.Snapshot(context.Background()); !errors.Is(err, ErrReplaced) {
		t.Errorf("%v, %v", s, err)
	}
}

// TestLogWithoutHint: a log that was cleaned up and has lost _last_checkpoint is the same table as before, for commits and checkpoints too.
func TestLogWithoutHint(t *testing.T) {
	t.Parallel()
	ctx := context.Background()
	b := mem.New("x")
	newTestTable(t, b, nil)
	now := time.Now()
	tab, err := Open(ctx, b, "t", WithClock(func() time.Time { return now }))
	if err != nil {
		t.Fatal(err)
	}

	add(t, tab, "a")
	if _, err := tab.Checkpoint(ctx, tab.Cached(), CheckpointOptions{}); err != nil {
		t.Fatal(err)
	}

	add(t, tab, "b")
	remove(t, b, func(k string) bool {
		return strings.HasSuffix(k, "00.json") || strings.HasSuffix(k, "_last_checkpoint")
	})
	now = now.Add(time.Minute)
	add(t, tab, "c")
	if _, err := tab.Checkpoint(ctx, tab.Cached(), CheckpointOptions{}); err != nil {
		t.Error(err)
	}
}
