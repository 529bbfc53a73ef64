package class

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lake/objstore/storetest"
)

// recentLake is a lake and a Node that keeps its tables. Only the requests of the Node are recorded.
type recentLake struct {
	*testing.T
	seen *storetest.Bucket
	node Node
}

func newRecentLake(t *testing.T) *recentLake {
	seen := storetest.Wrap(mem.New("lake"))
	open := func(context.Context, string) (objstore.Bucket, error) { return seen, nil }
	return &recentLake{t, seen, Node{Lake: open, Recent: &RecentTables{}}}
}

func (l *recentLake) must(err error) {
	l.Helper()
	if err != nil {
		l.Fatal(err)
	}
}

func (l *recentLake) create(path string) *delta.Table {
	columns := schema.Schema{Fields: []schema.Field{{Name: "id", Type: schema.Of(schema.Long), Nullable: true}}}
	table, err := delta.Create(l.Context(), l.seen.Bucket, path, delta.CreateOptions{Schema: columns})
	l.must(err)
	return table
}

func (l *recentLake) commit(table *delta.Table, times int) {
	for range times {
		c := table.NewCommit(table.Cached())
		name := fmt.Sprintf("part-%d.parquet", table.Cached().Version)
		c.Append(delta.Add{Path: name, Size: 10, Written: &delta.Written{Size: 10, Rows: 1}, Stats: `{"numRecords":1}`})
		l.must(c.Do(l.Context()).Err)
	}
}

func (l *recentLake) drop(table *delta.Table) {
	for version := range table.Cached().Version + 1 {
		l.must(l.seen.Bucket.Delete(l.Context(), fmt.Sprintf("%s/_delta_log/%020d.json", table.Path(), version)))
	}
}

// wantCurrent checks that the Node sees the newest version of a table, and returns the number of requests that it has needed.
func (l *recentLake) wantCurrent(table *delta.Table) int {
	l.Helper()
	got, err := l.node.Snapshot(l.Context(), "", table.Path())
	l.must(err)
	if want := table.Cached(); got.Version != want.Version || got.Metadata.ID != want.Metadata.ID {
		l.Fatalf("the node sees version %d of %s, want %d of %s", got.Version, got.Metadata.ID, want.Version, want.Metadata.ID)
	}
	return len(l.seen.TakeRequests())
}

func TestANodeReadsOnlyTheNewCommitsOfARecentTable(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newRecentLake(t)
		table := l.create("t")
		l.commit(table, 40)
		l.wantCurrent(table)

		l.commit(table, 2)
		if requests := l.wantCurrent(table); requests > 10 {
			t.Errorf("two new commits have cost %d requests", requests)
		}

		time.Sleep(reuseFor + time.Second)
		if requests := l.wantCurrent(table); requests < 40 {
			t.Errorf("an expired table should be read again, but has cost only %d requests", requests)
		}
	})
}

func TestANodeNoticesThatARecentTableWasReplacedOrDropped(t *testing.T) {
	t.Parallel()
	l := newRecentLake(t)
	first := l.create("t")
	l.commit(first, 3)
	l.wantCurrent(first)

	l.drop(first)
	second := l.create("t")
	l.wantCurrent(second)

	l.drop(second)
	if _, err := l.node.Snapshot(t.Context(), "", "t"); !errors.Is(err, delta.ErrNotTable) {
		t.Errorf("a dropped table has the error %v", err)
	}
}

func TestRecentTablesAreLimited(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newRecentLake(t)
		const limit = maxRecentWeight / baseWeight
		for i := range limit + 5 {
			l.wantCurrent(l.create(fmt.Sprintf("t%d", i)))
		}

		if kept := len(l.node.Recent.tables); kept != limit {
			t.Errorf("%d tables are kept, want %d", kept, limit)
		}
	})
}
