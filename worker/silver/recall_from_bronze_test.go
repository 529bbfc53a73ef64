package silver_test

import (
	"context"
	"iter"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver"
)

const omittedValue = `"__debezium_unavailable_value"`

// unresolvedTable is a table in which row 2 lacks a value that only bronze has: it left key 1, another row took that key, and only then its
// arrival is read.
type unresolvedTable struct {
	*bench
	simPast
	w        *wire
	first    int64         // offset of the first record
	ahead    atomic.Int64  // of the clock
	searches atomic.Int64  // calls of Changes
	gate     chan struct{} // searches wait until it is closed
	turn     chan struct{} // Options.Searches
	copies   int           // how often bronze has each event, beyond once
}

func newUnresolvedTable(t *testing.T) *unresolvedTable {
	t.Parallel()
	b := mem.New("lake")
	x := &unresolvedTable{
		bench:   &bench{t: t, b: b},
		simPast: simPast{&simRun{}},
		w:       newWire(t),
		gate:    make(chan struct{}),
		turn:    make(chan struct{}, 1),
	}

	var err error
	x.m, err = silver.Open(t.Context(), silver.Options{
		Bucket:    b,
		Path:      "silver/t",
		Connector: "c",
		Config:    sinkConfig(),
		Past:      x,
		Searches:  x.turn,
		Now:       func() time.Time { return time.Now().Add(time.Duration(x.ahead.Load())) },
	})
	if err != nil {
		t.Fatal(err)
	}

	t.Cleanup(x.close)
	x.send(x.w.pg("c", 10, 10, 1, `{"id":1,"n":0,"big":"first"}`))
	x.send(x.w.pg("u", 35, 35, 1, `{"id":1,"n":0,"big":"second"}`))
	x.send(x.w.pg("c", 20, 20, 2, `{"id":2,"n":0,"big":`+omittedValue+`}`, "__debezium.oldkey", `{"id":1}`))
	x.wantRow2(`"big":null,"id":2,"n":0`)
	return x
}

func (x *unresolvedTable) Changes(ctx context.Context, want func(connectors.Row) bool) iter.Seq2[silver.PastPiece, error] {
	x.searches.Add(1)
	return func(yield func(silver.PastPiece, error) bool) {
		select {
		case <-ctx.Done():
			yield(silver.PastPiece{}, ctx.Err())
		case <-x.gate:
			for range x.copies + 1 {
				for piece := range x.simPast.Changes(ctx, want) {
					if !yield(piece, nil) {
						return
					}
				}
			}
		}
	}
}

func (x *unresolvedTable) Merged(_ context.Context, versions map[string]int64) func(*connectors.Record) bool {
	return func(r *connectors.Record) bool { return r.Offset <= x.first+versions["bronze/t"] }
}

// send merges one record as a version of bronze.
func (x *unresolvedTable) send(c []connectors.Change) {
	if x.version == 0 {
		x.first = c[0].Record.Offset
	}
	x.r.note(c)
	x.merge(c...)
}

func (x *unresolvedTable) wait(d time.Duration) { x.ahead.Add(int64(d)) }

func (x *unresolvedTable) recall() {
	x.t.Helper()
	if err := x.m.Recall(x.t.Context()); err != nil {
		x.t.Fatal(err)
	}
}

func (x *unresolvedTable) wantRow2(row string) {
	x.t.Helper()
	if got := x.rows(); !strings.Contains(got, "{"+row+"}") {
		x.t.Fatalf("want %s in\n%s", row, got)
	}
}

func TestValuesThatOnlyBronzeHas(t *testing.T) {
	x := newUnresolvedTable(t)
	close(x.gate)
	x.recall()
	x.wantRow2(`"big":"first","id":2,"n":0`)
	searches := x.searches.Load()
	x.wait(2 * time.Hour)
	x.recall()
	if x.searches.Load() != searches {
		t.Error("bronze is searched although no value is in doubt")
	}

	x.send(x.w.pg("d", 20, 20, 1, "", "__debezium.newkey", `{"id":2}`))
	x.send(x.w.pg("c", 30, 30, 1, `{"id":1,"n":0,"big":"new"}`))
	x.send(x.w.pg("u", 40, 40, 2, `{"id":2,"n":1,"big":`+omittedValue+`}`))
	x.want(`{"big":"first","id":2,"n":1}`, `{"big":"second","id":1,"n":0}`)
}

// A row moves to key 5, whose earlier row is gone, as a second snapshot shows too late. Bronze supplies the value and the key change by
// which it came, so that resent events have nothing to add.
func TestRecallRestoresTheOrigin(t *testing.T) {
	x := newUnresolvedTable(t)
	close(x.gate)
	changes := x.w.story(`read lsn=100 commit=none id=5 n=0 big=gone snapshot=true
		arrive lsn=300 id=6 to=5 n=0 big=<omitted>
		update lsn=400 id=5 n=1 big=<omitted>
		read lsn=200 commit=none id=8 n=0 big=stays snapshot=first
		read lsn=200 commit=none id=6 n=0 big=moves snapshot=last
		leave lsn=300 id=6 to=5`, 2)

	for i := range changes {
		x.send(changes[i : i+1])
	}

	x.wait(2 * time.Hour)
	x.recall()
	x.wantRow2(`"big":"moves","id":5,"n":1`)
	want := canonicalRows(t, x.b, "silver/t")

	x.merge(again(changes)[1:3]...)
	if d := diff(canonicalRows(t, x.b, "silver/t"), want); d != "" {
		t.Errorf("resent events have changed rows:\n%s", d)
	}
}

// A table that is never idle gets the value too. Merges continue during the search, and what they write to the row stays.
func TestBusyTableRecalls(t *testing.T) {
	for update, want := range map[string]string{omittedValue: `"first"`, `"newer"`: `"newer"`} {
		t.Run(want, func(t *testing.T) {
			x := newUnresolvedTable(t)
			x.send(x.w.pg("u", 40, 40, 2, `{"id":2,"n":1,"big":`+omittedValue+`}`))
			if x.m.Searching() {
				t.Fatal("a busy table searches bronze at once")
			}

			x.wait(2 * time.Minute)
			x.send(x.w.pg("u", 50, 50, 2, `{"id":2,"n":2,"big":`+omittedValue+`}`))
			x.send(x.w.pg("u", 60, 60, 2, `{"id":2,"n":3,"big":`+update+`}`))
			if !x.m.Searching() {
				t.Fatal("no search is running")
			}

			close(x.gate)
			x.m.AwaitSearch()
			x.send(x.w.pg("u", 70, 70, 2, `{"id":2,"n":4,"big":`+omittedValue+`}`))
			x.wantRow2(`"big":` + want + `,"id":2,"n":4`)
		})
	}
}

// If bronze has lost the event that supplied a value, the older value that it has does not replace it.
func TestRecallOverAGap(t *testing.T) {
	x := newUnresolvedTable(t)
	close(x.gate)
	x.send(x.w.pg("u", 40, 40, 2, `{"id":2,"n":7,"big":`+omittedValue+`}`))
	x.r.bronze = x.r.bronze[:len(x.r.bronze)-1]
	x.send(x.w.pg("u", 50, 50, 2, `{"id":2,"n":`+omittedValue+`,"big":`+omittedValue+`}`))
	x.recall()
	x.wantRow2(`"big":"first","id":2,"n":7`)
}

// A search waits while that of another table is running, and can be ended meanwhile.
func TestSearchesTakeTurns(t *testing.T) {
	x := newUnresolvedTable(t)
	close(x.gate)
	x.turn <- struct{}{}
	if err := x.m.Idle(t.Context()); err != nil || !x.m.Searching() {
		t.Fatalf("no search has begun: %v", err)
	}

	x.close()
	if x.searches.Load() > 0 {
		t.Error("bronze was searched out of turn")
	}
}

func TestCloseEndsTheSearch(t *testing.T) {
	x := newUnresolvedTable(t)
	if err := x.m.Idle(t.Context()); err != nil || !x.m.Searching() {
		t.Fatalf("no search is running: %v", err)
	}
	x.close()
	if x.m.Searching() {
		t.Error("the search outlives the Merger")
	}
}

// A value that cannot be found is looked up three times, and then left alone, even if its row changes.
func TestValuesDoNotStayUnresolved(t *testing.T) {
	for name, hide := range map[string]func(*unresolvedTable){
		"bronze lacks the event": func(x *unresolvedTable) { x.r.bronze = x.r.bronze[1:] },
		"there are too many events": func(x *unresolvedTable) {
			x.send(x.w.pg("u", 36, 36, 1, `{"id":1,"n":0,"big":"`+strings.Repeat("x", 1<<20)+`"}`))
			x.copies = 200
		},
	} {
		t.Run(name, func(t *testing.T) {
			x := newUnresolvedTable(t)
			hide(x)
			close(x.gate)
			tries := 0
			for i := range 8 {
				before := x.searches.Load()
				x.recall()
				if x.searches.Load() > before {
					tries++
				}
				x.send(x.w.pg("u", 40+i, 40+i, 2, `{"id":2,"n":0,"big":`+omittedValue+`}`))
				x.wait(25 * time.Minute)
			}

			x.wantRow2(`"big":null,"id":2,"n":0`)
			if tries != 3 {
				t.Errorf("%d tries, want 3", tries)
			}
		})
	}
}

func TestAValueStaysUnresolvedAfterItsLastSearchIfTheCorrectionLosesARace(t *testing.T) {
	x := newUnresolvedTable(t)
	x.wait(2 * time.Hour)
	expect.NoError(t, x.m.Idle(t.Context()))
	close(x.gate)
	x.m.AwaitSearch()

	x.commit(func(c *delta.Commit, s *delta.Snapshot) {
		metadata := s.Metadata.Clone()
		metadata.Configuration["owner"] = "ann"
		c.SetMetadata(metadata)
	})
	expect.NoError(t, x.m.Idle(t.Context()))
	x.wantRow2(`"big":null,"id":2,"n":0`)

	expect.Must(x.m.Refresh(t.Context()))
	x.recall()
	x.wantRow2(`"big":"first","id":2,"n":0`)
}
