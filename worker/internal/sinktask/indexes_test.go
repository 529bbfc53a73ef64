package sinktask

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/internal/ownership"
	"sluice.io/sluice/worker/silver"
)

func indexOf(table string) IndexKey {
	return IndexKey{ownership.TaskID{Connector: "c", Kind: ownership.TableTask, Table: table}, "mem://lake", table}
}

// An index has one user at a time. A run waits for a follower, but not for a run that was left behind.
func TestIndexHasOneUser(t *testing.T) {
	xs := newIndexes("", slog.New(slog.DiscardHandler))
	k := indexOf("t")
	nothing := func() {}
	followed, _ := xs.Take(t.Context(), k, false, nothing)
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if x, err := xs.Take(ended, k, true, nothing); x != nil || !errors.Is(err, context.Canceled) {
		t.Fatalf("a run got the index of a follower: %v", err)
	}
	xs.Give(followed)
	if x, _ := xs.Take(t.Context(), k, true, nothing); x != followed {
		t.Fatal("the run did not get what the follower has left")
	}
	xs.evict(t.Context(), 0)
	if x, err := xs.Take(t.Context(), k, false, nothing); x != nil || err != nil {
		t.Fatalf("a follower got the index of a run: %v", err)
	}
	if x, _ := xs.Take(t.Context(), k, true, nothing); x == nil || x == followed {
		t.Fatal("two runs share an index")
	}
}

// A run that waits for an index is not stalled as long as the job that has it makes progress, and only that long.
func TestWaitingRunSeesTheProgressOfTheJob(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		xs, k := newIndexes("", slog.New(slog.DiscardHandler)), indexOf("t")
		followed, _ := xs.Take(t.Context(), k, false, func() {})
		defer xs.Give(followed)
		var moves atomic.Int32
		go func() { _, _ = xs.Take(t.Context(), k, true, func() { moves.Add(1) }) }()
		pass(time.Minute)
		followed.moves.Add(1)
		pass(time.Minute)
		if n := moves.Load(); n != 1 {
			t.Errorf("the job has moved once, and the run %d times", n)
		}
	})
}

func TestSavedIndexesAreTidied(t *testing.T) {
	xs := newIndexes(t.TempDir(), slog.New(slog.DiscardHandler))
	if _, err := xs.Take(t.Context(), indexOf("old, in use"), true, func() {}); err != nil {
		t.Fatal(err)
	}
	for _, tc := range []struct {
		table, suffix string
		age           time.Duration
		stays         bool
	}{
		{"recent", "", time.Hour, true},
		{"old", "", 2 * savedFor, false},
		{"old, in use", "", 2 * savedFor, true},
		{"left by a kill", silver.Unfinished, 0, false},
	} {
		k := indexOf(tc.table)
		file, at := xs.file(k)+tc.suffix, time.Now().Add(-tc.age)
		if err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o700), os.WriteFile(file, nil, 0o600), os.Chtimes(file, at, at)); err != nil {
			t.Fatal(err)
		}
		xs.list()
		if _, err := os.Stat(file); (err == nil) != tc.stays || xs.has()(k.Task) != tc.stays {
			t.Errorf("%s: the file: %v; reported: %t", tc.table, err, xs.has()(k.Task))
		}
	}
}
