package silver_test

import (
	"context"
	"log/slog"
	"strings"
	"testing"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/admin"
)

// openAt opens a Merger of another table of a bench's lake.
func (x *bench) openAt(path string) {
	x.t.Helper()
	m, err := silver.Open(context.Background(), silver.Options{Bucket: x.b, Path: path, Connector: "c", Config: sinkConfig()})
	if err != nil {
		x.t.Fatal(err)
	}
	x.m = m
}

func (x *bench) follow(table string, newest int64) {
	x.t.Helper()
	if err := x.m.Follow(context.Background(), "bronze/t", table, nil, newest); err != nil {
		x.t.Fatal(err)
	}
}

func (x *bench) close() {
	x.t.Helper()
	if err := x.m.Close(context.Background()); err != nil {
		x.t.Fatal(err)
	}
}

// Readers of whole transactions avoid the versions before a change of this property, so a rebuild must not look like an erasure.
func TestRebuildKeepsTheMarkOfAnErasure(t *testing.T) {
	t.Parallel()
	x := newBench(t, nil)
	changes := newWire(t).pg("c", 10, 10, 1, `{"id":1,"v":"a"}`)
	x.follow("b1", 0)
	x.merge(changes...)
	x.close()
	x.commit(func(c *delta.Commit, s *delta.Snapshot) {
		m := s.Metadata.Clone()
		m.Configuration[delta.PropHistoryDropped] = "after version 1"
		c.SetMetadata(m)
	})

	folder, err := admin.BeginRebuild(t.Context(), x.b, "silver/t", nil)
	if err != nil {
		t.Fatal(err)
	}

	x.openAt("silver/t/" + folder)
	x.follow("b1", 0)
	x.version = 0
	x.merge(changes...)
	x.close()
	expect.Equal(t, expect.Must(admin.TakePlace(t.Context(), x.b, "silver/t", folder, "c", slog.New(slog.DiscardHandler))), true)
	if mark, _ := x.snapshot().Property(delta.PropHistoryDropped); mark != "after version 1" {
		t.Errorf("the mark is %q", mark)
	}
}

// TestTakePlace replaces a table with a rebuilt one, including its deleted rows and tombstones, and checks that the completed
// replacement is recognized after a crash.
func TestTakePlace(t *testing.T) {
	t.Parallel()
	ctx, log := context.Background(), slog.New(slog.DiscardHandler)
	x, w := newBench(t, nil), newWire(t)
	first := append(append(w.pg("c", 10, 10, 1, `{"id":1,"v":"a"}`), w.pg("c", 11, 11, 2, `{"id":2,"v":"a"}`)...),
		w.pg("c", 12, 12, 3, `{"id":3,"v":"a"}`)...)
	second := append(w.pg("u", 20, 20, 1, `{"id":1,"v":"b"}`), w.pg("d", 21, 21, 2, "")...)
	x.follow("b1", 0)
	x.merge(first...)
	x.close()

	folder, err := admin.BeginRebuild(ctx, x.b, "silver/t", nil)
	if err != nil {
		t.Fatal(err)
	}

	x.openAt("silver/t/" + folder)
	x.follow("b1", 1)
	x.version = 0
	x.merge(first...)
	x.merge(second...)
	x.close()
	x.want(`{"id":1,"v":"a"}`, `{"id":2,"v":"a"}`, `{"id":3,"v":"a"}`)
	expect.Equal(t, expect.Must(admin.TakePlace(ctx, x.b, "silver/t", folder, "c", log)), true)

	x.want(`{"id":1,"v":"b"}`, `{"id":3,"v":"a"}`)
	table, err := delta.Open(ctx, x.b, "silver/t")
	if err != nil {
		t.Fatal(err)
	}
	if table.Cached().NumDeletionVectors() != 1 || table.Cached().Version > 3 {
		t.Errorf("%d deletion vectors, version %d", table.Cached().NumDeletionVectors(), table.Cached().Version)
	}

	// Simulate a crash before the rebuild request is deleted.
	if err := x.b.Put(ctx, "silver/t/_sluice/anew.json", []byte(`{"version":1,"folder":"`+folder+`"}`)); err != nil {
		t.Fatal(err)
	}
	if err := x.b.Put(ctx, "silver/t/"+folder+"/_delta_log/00000000000000000000.json", []byte("{}")); err != nil {
		t.Fatal(err)
	}
	expect.Equal(t, expect.Must(admin.Anew(ctx, x.b, "silver/t")), "")

	for info := range x.b.List(ctx, "silver/t/", "") {
		if strings.Contains(info.Key, folder+"/_") || strings.HasSuffix(info.Key, "anew.json") {
			t.Errorf("%s was left behind", info.Key)
		}
	}

	// Merging resumes, and a late event does not bring a deleted row back.
	x.openAt("silver/t")
	x.follow("b1", 1)
	if at := x.m.Progress("bronze/t"); at != 1 {
		t.Errorf("merged up to %d", at)
	}
	x.merge(append(w.pg("u", 15, 15, 2, `{"id":2,"v":"late"}`), w.pg("u", 30, 30, 3, `{"id":3,"v":"c"}`)...)...)
	x.want(`{"id":1,"v":"b"}`, `{"id":3,"v":"c"}`)
}

// TestProgressFollowsTheBronzeTable checks that a recreated bronze table is merged from its first version, under any connector name.
func TestProgressFollowsTheBronzeTable(t *testing.T) {
	t.Parallel()
	x, w := newBench(t, nil), newWire(t)
	at := func(what string, want int64) {
		t.Helper()
		if got := x.m.Progress("bronze/t"); got != want {
			t.Errorf("%s: progress %d, want %d", what, got, want)
		}
	}

	again := func(connector string) {
		t.Helper()
		x.close()
		m, err := silver.Open(context.Background(), silver.Options{Bucket: x.b, Path: "silver/t", Connector: connector, Config: sinkConfig()})
		if err != nil {
			t.Fatal(err)
		}
		x.m = m
	}

	x.version = 5
	x.merge(w.pg("c", 10, 10, 1, `{"id":1}`)...) // like a release that does not record the bronze table's id
	x.follow("b1", 5)
	at("the old table", 5)
	x.merge(w.pg("c", 11, 11, 2, `{"id":2}`)...)
	again("other")
	x.follow("b1", 6)
	at("another connector", 6)
	x.follow("b2", 9)
	at("a new table", -1)
	x.version = 1
	x.merge(w.pg("c", 12, 12, 3, `{"id":3}`)...)
	again("c")
	x.follow("b2", 1)
	at("the first connector again", 1)
	x.follow("b2", 0)
	at("an older copy", -1)
	again("c")
	x.follow("b2", 0)
	at("the same copy", -1)
	x.want(`{"id":1}`, `{"id":2}`, `{"id":3}`)
}
