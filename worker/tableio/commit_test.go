package tableio

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

var options = delta.CreateOptions{Schema: schema.Schema{Fields: []schema.Field{{Name: "a", Type: schema.Of(schema.Long), Nullable: true}}}}

func open(t *testing.T, ts *Tables, bucket objstore.Bucket) *delta.Table {
	t.Helper()
	table, err := ts.OpenOrCreate(context.Background(), bucket, "t", options)
	if err != nil {
		t.Fatal(err)
	}
	return table
}

func appendOf(name string, from, to int64) Append {
	return Append{
		Files: []delta.Add{{Path: name, Size: 1, Written: &delta.Written{Size: 1, Rows: 1}, DataChange: true, Stats: `{"numRecords":1}`}},
		Steps: []Step{{App: "app", From: from, To: to}},
	}
}

func TestOpenEndsWithItsContextWhileAnotherTaskCreatesTheTable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		bucket, ts := storetest.Wrap(mem.New("lake")), NewTables(nil)
		bucket.Block(func(r storetest.Request) bool { return r.Is(storetest.PutIfAbsent) })
		go func() { _, _ = ts.OpenOrCreate(t.Context(), bucket, "t", options) }()
		synctest.Wait()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := ts.Open(ctx, bucket, "t"); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("the error is %v", err)
		}
	})
}

func TestProgressIsComparedAndSet(t *testing.T) {
	t.Parallel()
	ctx := context.Background()
	bucket := mem.New("lake")
	ts := NewTables(nil)
	table := open(t, ts, bucket)
	v, err := ts.Append(ctx, table, appendOf("f1", -1, 10))
	if err != nil || v != 1 {
		t.Fatal(v, err)
	}
	if _, err := ts.Append(ctx, table, appendOf("f2", 5, 20)); !errors.Is(err, ErrLost) || Transient(err) {
		t.Errorf("from another progress: %v", err)
	}

	// The same append again, as after an error with an unknown outcome, must be found and not repeated (D3).
	if again, err := ts.Append(ctx, table, appendOf("f1", -1, 10)); err != nil || again != v {
		t.Errorf("again: %d %v", again, err)
	}
	files, err := Appended(ctx, table, 1)
	if err != nil || len(files) != 1 || files[0].Path != "f1" {
		t.Errorf("version 1 brought %v, %v", files, err)
	}
}

// Writers of several nodes and partitions share one table; all get in, each once.
func TestManyWriters(t *testing.T) {
	t.Parallel()
	ctx := context.Background()
	bucket := mem.New("lake")

	var wg sync.WaitGroup
	for node := range 3 {
		ts := NewTables(nil)
		for part := range 3 {
			wg.Go(func() {

				table, err := ts.OpenOrCreate(ctx, bucket, "t", options)
				if err != nil {
					t.Error(err)
					return
				}

				app := fmt.Sprintf("%d/%d", node, part)
				for i := range int64(10) {
					content := Append{
						Files: []delta.Add{{
							Path:       fmt.Sprintf("f-%s-%d", app, i),
							Size:       1,
							Written:    &delta.Written{Size: 1, Rows: 1},
							DataChange: true,
						}},
						Steps: []Step{{App: app, From: i - 1, To: i}},
					}
					if _, err := ts.Append(ctx, table, content); err != nil {
						t.Error(err)
					}
				}
			})
		}

		t.Cleanup(ts.Wait)
	}

	wg.Wait()
	table, err := delta.Open(ctx, bucket, "t")
	if err != nil {
		t.Fatal(err)
	}

	s, err := table.Snapshot(ctx)
	if err != nil {
		t.Fatal(err)
	}
	if s.NumFiles() != 90 || s.Version != 90 {
		t.Errorf("%d files in %d versions", s.NumFiles(), s.Version)
	}
}

// Writers that share a table check for new versions before they commit, so there are almost no conflicts.
func TestAlternatingWritersDoNotConflict(t *testing.T) {
	t.Parallel()
	ctx := context.Background()
	lake := mem.New("lake")
	met := 0
	bucket := Fenced(lake, func() { met++ })
	var writers []*Tables
	var tables []*delta.Table
	for range 3 {
		ts := NewTables(nil)
		writers, tables = append(writers, ts), append(tables, open(t, ts, bucket))
	}

	for i := range int64(20) {
		for w, ts := range writers {
			content := Append{
				Files: []delta.Add{{
					Path:       fmt.Sprintf("f%d-%d", w, i),
					Size:       1,
					Written:    &delta.Written{Size: 1, Rows: 1},
					DataChange: true,
				}},
				Steps: []Step{{App: fmt.Sprint(w), From: i - 1, To: i}},
			}
			if _, err := ts.Append(ctx, tables[w], content); err != nil {
				t.Fatal(err)
			}
		}
	}

	if met > 2*len(writers) {
		t.Errorf("%d of 60 commits met a version that was taken", met)
	}
}

// lying answers some conditional puts with "unknown", whether they took effect or not.
type lying struct {
	objstore.Bucket
	mu   sync.Mutex
	plan []bool // took effect?
	dark bool   // reads fail
}

func (l *lying) Get(ctx context.Context, key string) ([]byte, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.dark {
		return nil, errors.New("the line is cut")
	}
	return l.Bucket.Get(ctx, key)
}

func (l *lying) set(plan []bool, dark bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.plan, l.dark = plan, dark
}

func (l *lying) PutIfAbsent(ctx context.Context, key string, data []byte) error {
	l.mu.Lock()
	var lie, effect bool
	if len(l.plan) > 0 {
		lie, effect, l.plan = true, l.plan[0], l.plan[1:]
	}
	l.mu.Unlock()
	if lie && !effect {
		return fmt.Errorf("the line was cut: %w", objstore.ErrUnknownOutcome)
	}

	err := l.Bucket.PutIfAbsent(ctx, key, data)
	if lie && err == nil {
		return fmt.Errorf("the line was cut: %w", objstore.ErrUnknownOutcome)
	}
	return err
}

func TestUnknownOutcomesAreSettledByReading(t *testing.T) {
	t.Parallel()
	ctx := context.Background()
	never := make([]bool, 8) // longer than a commit tries: it ends as unknown and has not happened

	landed := append(never[:5:5], true) // it was committed, but reads fail until the next call
	for _, plan := range [][]bool{{true}, {false}, {false, true}, {true, false}, {false, false, false}, never, landed} {
		b := &lying{Bucket: mem.New("lake")}
		ts := NewTables(nil)
		table := open(t, ts, b)
		b.set(plan, len(plan) == len(landed))
		var err error
		for range len(plan) + 1 {
			_, err = ts.Append(ctx, table, appendOf("f", -1, 1))
			if err == nil || !Transient(err) {
				break
			}
			b.mu.Lock()
			b.dark = false
			b.mu.Unlock()
		}

		if err != nil {
			t.Errorf("plan %v: %v", plan, err)
		}
		s, err := table.Snapshot(ctx)
		if err != nil || s.NumFiles() != 1 || s.Version != 1 {
			t.Errorf("plan %v: %d files in version %d, %v", plan, s.NumFiles(), s.Version, err)
		}
	}
}

func TestTransient(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		err  error
		want bool
	}{
		{nil, false},
		{errors.New("connection reset"), true},
		{errors.New("write x: no space left on device"), true},
		{fmt.Errorf("put: %w", objstore.ErrPermission), false},
		{Permanent(errors.New("x")), false},
		{Retry(objstore.ErrPermission), true},
		{fmt.Errorf("x: %w", delta.ErrInvalidCommit), false},
		{context.Canceled, false},
	} {
		if got := Transient(c.err); got != c.want {
			t.Errorf("Transient(%v) = %t", c.err, got)
		}
	}
}

func TestCheckpointsAreAutomatic(t *testing.T) {
	t.Parallel()
	ctx := context.Background()
	bucket := mem.New("lake")
	ts := NewTables(nil)
	table := open(t, ts, bucket)
	for i := range int64(CheckpointEvery) {
		if _, err := ts.Append(ctx, table, appendOf(fmt.Sprintf("f%d", i), i-1, i)); err != nil {
			t.Fatal(err)
		}
	}

	ts.Wait()
	if _, err := bucket.Stat(ctx, fmt.Sprintf("t/_delta_log/%020d.checkpoint.parquet", CheckpointEvery)); err != nil {
		t.Error(err)
	}
}

// If a table is deleted while it is open, by whomever, the next commit fails and writes nothing. After that a new table
// can be opened.
func TestDeletedWhileOpen(t *testing.T) {
	t.Parallel()
	ctx := context.Background()
	for name, again := range map[string]bool{"gone": false, "recreated": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			bucket := mem.New("lake")
			ts := NewTables(nil)
			table := open(t, ts, bucket)
			for i := range int64(3) {
				if _, err := ts.Append(ctx, table, appendOf(fmt.Sprint(i), i-1, i)); err != nil {
					t.Fatal(err)
				}
			}

			for info, err := range bucket.List(ctx, "t/", "") {
				if err != nil || bucket.Delete(ctx, info.Key) != nil {
					t.Fatal(err)
				}
			}

			if again {
				open(t, NewTables(nil), bucket)
			}
			if _, err := ts.Append(ctx, table, appendOf("late", 2, 3)); !errors.Is(err, delta.ErrReplaced) || !Transient(err) {
				t.Errorf("append: %v", err)
			}
			if _, err := ts.Open(ctx, bucket, "t"); errors.Is(err, delta.ErrNotTable) == again {
				t.Errorf("open: %v", err)
			}

			table = open(t, ts, bucket)
			if v, err := ts.Append(ctx, table, appendOf("first", -1, 10)); err != nil || v != 1 {
				t.Errorf("the first commit of the new table is version %d, %v", v, err)
			}
		})
	}
}

func TestAnAppendIsRecognizedOnlyByItsOwnFile(t *testing.T) {
	t.Parallel()

	for _, isLogCut := range []bool{false, true} {
		ctx, lake, ts := t.Context(), mem.New("lake"), NewTables(nil)
		table := open(t, ts, lake)
		for i, name := range []string{"a", "b", "live"} {
			expect.Must(ts.Append(ctx, table, appendOf(name, int64(i-1), int64(i))))
		}

		compaction := table.NewCommit(table.Cached())
		for file := range table.Cached().Files() {
			if file.Path != "live" {
				compaction.Remove(file)
			}
		}

		expect.NoError(t, compaction.Do(ctx).Err)
		if isLogCut {
			expect.Must(table.Checkpoint(ctx, table.Cached(), delta.CheckpointOptions{}))
			for version := range 4 {
				expect.NoError(t, lake.Delete(ctx, fmt.Sprintf("t/_delta_log/%020d.json", version)))
			}
		}

		table = open(t, NewTables(nil), lake)
		for name, want := range map[string]error{"a": nil, "b": nil, "live": nil, "another": ErrLost, "": ErrLost} {
			repeated := appendOf(name, -1, 0)
			if name == "" {
				repeated.Files = nil
			}
			_, err := ts.Append(ctx, table, repeated)
			expect.Equal(t, errors.Is(err, want), true, isLogCut, name, err)
		}
	}
}

func TestAllOfAnAppendIsCommittedAfterAChangeOfTheProperties(t *testing.T) {
	t.Parallel()

	lake, ts := mem.New("lake"), NewTables(nil)
	table, other := open(t, ts, lake), open(t, NewTables(nil), lake)
	change, metadata := other.NewCommit(other.Cached()), other.Cached().Metadata.Clone()
	metadata.Configuration = map[string]string{"owner": "ann"}
	change.SetMetadata(metadata)
	expect.NoError(t, change.Do(t.Context()).Err)

	expect.Must(ts.Append(t.Context(), table, Append{
		Files: slices.Concat(appendOf("a", 0, 0).Files, appendOf("b", 0, 0).Files),
		Steps: []Step{{App: "p0", From: -1, To: 5}, {App: "p1", From: -1, To: 7}},
		Info:  delta.CommitInfo{Operation: "TEST"},
	}))
	line := expect.Must(table.History(t.Context(), 1))[0].Line()
	expect.Prints(t, []any{line.Version, line.Operation, line.Added, line.Progress}, "[2 TEST 2 map[p0:5 p1:7]]")
}

func TestATableStaysOpenUntilItIsForgottenOrDeleted(t *testing.T) {
	t.Parallel()

	lake, ts := mem.New("lake"), NewTables(nil)
	table := open(t, ts, lake)
	for i := range int64(3) {
		expect.Must(ts.Append(t.Context(), open(t, ts, lake), appendOf(fmt.Sprint(i), i-1, i)))
	}
	expect.Equal(t, open(t, ts, lake) == table, true)

	ts.Forget()
	expect.Equal(t, open(t, ts, lake) == table, false)

	for version := range 4 {
		expect.NoError(t, lake.Delete(t.Context(), fmt.Sprintf("t/_delta_log/%020d.json", version)))
	}
	created := open(t, NewTables(nil), lake)
	expect.Equal(t, expect.Must(ts.Open(t.Context(), lake, "t")).Cached().Metadata.ID, created.Cached().Metadata.ID)
}
