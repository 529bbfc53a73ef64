package progress_test

import (
	"context"
	"testing"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/worker/silver/table/progress"
)

// lake is a table to which progress is written.
type lake struct {
	t   *testing.T
	tab *delta.Table
}

func newLake(t *testing.T) *lake {
	tab, err := delta.Create(context.Background(), mem.New("lake"), "t", delta.CreateOptions{
		Schema: schema.Schema{Fields: []schema.Field{{Name: "id", Type: schema.Of(schema.Long), Nullable: true}}}})
	if err != nil {
		t.Fatal(err)
	}
	return &lake{t, tab}
}

func (l *lake) snap() *delta.Snapshot {
	l.t.Helper()
	s, err := l.tab.Snapshot(context.Background())
	if err != nil {
		l.t.Fatal(err)
	}
	return s
}

// merge commits the progress of a merge.
func (l *lake) merge(p *progress.Progress, keys map[string]int64) {
	l.t.Helper()
	s := l.snap()
	c := l.tab.NewCommit(s)
	if _, ok := s.Txn(p.StateID()); !ok {
		c.Progress(p.StateID(), -1, 0)
	}

	p.Put(c, keys)
	if out := c.Do(context.Background()); out.Kind != delta.Committed {
		l.t.Fatal(out.Err)
	}
	for key, v := range keys {
		p.Merged[key] = v
	}
	p.Settle()
}

// A connector that takes over a table keeps the previous connector's txn names, which fences that connector.
func TestWriterStays(t *testing.T) {
	l := newLake(t)
	a := progress.New("a")
	l.merge(a, map[string]int64{"bronze/t": 4})
	b := progress.Of(l.snap(), "b")
	if b.Writer != "a" || b.At("bronze/t") != 4 || b.At("bronze/other") != -1 {
		t.Fatalf("b continues as %q after version %d", b.Writer, b.At("bronze/t"))
	}

	c := l.tab.NewCommit(l.snap())
	a.Put(c, map[string]int64{"bronze/t": 5})
	l.merge(b, map[string]int64{"bronze/t": 6})
	if out := c.Do(context.Background()); out.Kind == delta.Committed {
		t.Error("two have merged version 5")
	}
	if got := progress.Writers(l.snap()); len(got) != 1 || got[0] != "a" {
		t.Errorf("writers %v", got)
	}
}

// A recreated bronze table restarts its versions at 0. All of them are merged, and the log records the progress.
func TestBronzeRecreated(t *testing.T) {
	const key = "bronze/t"
	l := newLake(t)
	p := progress.New("c")
	if p.Bind(key, "first", []int64{1}, 9) {
		t.Error("the first bronze table counts as a replacement")
	}
	l.merge(p, map[string]int64{key: 9})

	for _, next := range []string{"second", "third"} {
		p = progress.Of(l.snap(), "c")
		if p.Bind(key, next, []int64{2}, 3) != true || p.At(key) != -1 || p.DurableAt(key) != -1 {
			t.Fatalf("%s: version %d is merged, want none", next, p.At(key))
		}

		l.merge(p, map[string]int64{key: 2})
		p = progress.Of(l.snap(), "c")
		if p.At(key) != 2 || p.Bronze()[key] != 2 || len(p.Bronze()) != 1 {
			t.Fatalf("%s: %v", next, p.Bronze())
		}
		if p.Bind(key, next, []int64{2}, 3) {
			t.Errorf("%s starts over twice", next)
		}
	}

	if p.OtherTopics(key, []int64{2, 5}) || !p.OtherTopics(key, []int64{6}) {
		t.Error("the topics of the feed are 1 and 2")
	}
}

// Uncommitted progress is included in the next commit.
func TestLazyProgress(t *testing.T) {
	l := newLake(t)
	p := progress.New("c")
	p.Merged["a"] = 3
	if !p.Waits() || p.DurableAt("a") != -1 {
		t.Fatal("the progress of a is in no commit")
	}

	l.merge(p, map[string]int64{"b": 1})
	if got := progress.Of(l.snap(), "c"); got.At("a") != 3 || got.At("b") != 1 || p.Waits() {
		t.Errorf("a is at %d, b at %d", got.At("a"), got.At("b"))
	}
}
