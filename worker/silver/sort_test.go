package silver_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/optimize"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lakeformat/sortorder"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/compact"
)

const inDays, byCustomer = "silver.partition.by=day(at)", "silver.sort.by=customer"

// sortedTable is an appended table in simulated time, which begins at noon.
type sortedTable struct {
	*watched
	lake *sortLake
	sent int
}

// sortLake lets a test hold up or fail the files of a sort, which are the only streamed ones with their prefix.
type sortLake struct {
	objstore.Bucket
	beforeSorted func(context.Context) error
}

func (l *sortLake) Create(ctx context.Context, key string) (io.WriteCloser, error) {
	if l.beforeSorted != nil && strings.Contains(key, "/opt-") {
		if err := l.beforeSorted(ctx); err != nil {
			return nil, err
		}
	}
	return l.Bucket.Create(ctx, key)
}

func withSortedTable(t *testing.T, test func(*sortedTable), settings ...string) {
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(20*365*day + 12*time.Hour)
		s := &sortedTable{watched: newWatched(t)}
		s.lake = &sortLake{Bucket: s.b}
		s.through = s.lake
		s.appends(settings...)
		defer func() { s.m.Discard() }()
		test(s)
	})
}

// send merges n events of an age, and returns them.
func (s *sortedTable) send(n int, age time.Duration) (changes []connectors.Change) {
	at := s.now.Add(-age)
	for range n {
		s.sent++
		customer := s.sent * 7919 % 101
		const event = `{"n":%d,"at":%q,"customer":%d,"user":{"id":%[3]d},"tags":["a"]}`
		changes = append(changes, s.w.record("", fmt.Sprintf(event, s.sent, at.UTC().Format(time.RFC3339), customer))...)
		changes[len(changes)-1].Record.TimestampMs = at.UnixMilli()
	}

	s.merge(changes...)
	return changes
}

// step lets some time pass, and does one step of maintenance.
func (s *sortedTable) step(d time.Duration) {
	time.Sleep(d)
	s.now = time.Now()
	s.must(s.m.Idle(context.Background()))
	synctest.Wait()
}

// settle lets some time pass, and maintains the table until it is at rest.
func (s *sortedTable) settle(d time.Duration) {
	s.t.Helper()
	s.step(d)
	for steps := 0; !s.m.AtRest(); steps++ {
		if steps == 100 {
			s.t.Fatal("the table does not come to rest")
		}
		s.step(0)
	}
}

// wantSorted checks the numbers of rows in the sorted files, and that these rows are in the order of a column.
func (s *sortedTable) wantSorted(column string, want ...int) (files []*delta.Add) {
	s.t.Helper()
	snap := s.newest()
	var sizes []int
	for f := range snap.Files() {
		if f.Tags[sortorder.Tag] != sortorder.Of(snap.Metadata.Configuration).Fingerprint() {
			continue
		}

		var values []int64
		for batch, err := range rows.Scan(context.Background(), snap, rows.Options{Columns: []string{column}, Files: []*delta.Add{f}}) {
			s.must(err)
			for i := range int(batch.Record.NumRows()) {
				values = append(values, columnar.ValueAt(batch.Record.Column(0), schema.Of(schema.Long), i).Int)
			}
		}

		if !slices.IsSorted(values) {
			s.t.Fatalf("%s is not sorted by %s", f.Path, column)
		}
		sizes = append(sizes, len(values))
		files = append(files, f)
	}

	slices.Sort(sizes)
	if !slices.Equal(sizes, want) {
		s.t.Fatalf("the sorted files have %v rows, want %v", sizes, want)
	}
	return files
}

func (s *sortedTable) erase(changes ...connectors.Change) {
	_, err := admin.EraseRows(context.Background(), s.newest().Table(), func(o admin.Origin) bool {
		return slices.ContainsFunc(changes, func(c connectors.Change) bool { return c.Record.EventID() == o.Event })
	}, func(_, _ int64) {})
	s.must(err)
}

func TestSortTakesFinishedDaysOnce(t *testing.T) {
	t.Parallel()
	for _, settings := range [][]string{
		{byCustomer, inDays},
		{byCustomer},
		{"silver.sort.by=CUSTOMER,_cdc_timestamp desc", inDays, "silver.merge.mode=copy-on-write", "silver.change.data.feed=true"},
		{"silver.sort.by=user.id", inDays, "silver.json.nested=struct", "silver.compatibility=full"},
	} {
		withSortedTable(t, func(s *sortedTable) {
			old := slices.Concat(s.send(200, day), s.send(150, day), s.send(30, 2*day))
			s.send(40, 0)
			before := canonicalRows(s.t, s.b, "silver/t")
			s.settle(time.Minute)
			s.wantSorted("customer", 30, 350)
			s.merge(old...)
			if !slices.Equal(canonicalRows(s.t, s.b, "silver/t"), before) {
				s.t.Fatal("sorting, or reading the records again, has changed the rows")
			}

			for range 30 {
				s.send(1, day)
			}
			s.settle(time.Minute)
			s.wantSorted("customer", 30, 350)
			if n := s.newest().NumFiles(); n > 15 {
				s.t.Fatalf("the late rows are not compacted: there are %d files", n)
			}

			if !s.m.Suspend() {
				s.t.Fatal("the table cannot be closed")
			}
			s.settle(13 * time.Hour)

			if slices.Contains(settings, inDays) {
				s.wantSorted("customer", 30, 40, 350)
				s.send(5, 2*day)
				s.settle(time.Minute)
				s.wantSorted("customer", 30, 40, 385)
			}

			s.wantOnlyAppends()
			s.expect("at the end", s.sent)
		}, settings...)
	}
}

func TestSortTakesOldPartitionsNewestFirst(t *testing.T) {
	t.Parallel()
	withSortedTable(t, func(s *sortedTable) {
		s.send(50, 3*day)
		s.send(20, day)
		s.send(30, 2*day)
		s.appends(inDays, byCustomer)

		for steps := 0; steps < 10 && !strings.Contains(fmt.Sprint(s.reporter.All()), "20% done"); steps++ {
			s.step(time.Minute)
		}
		s.wantSorted("customer", 20)
		if len(s.reporter.Keys("sort-running")) != 1 {
			s.t.Fatalf("the notices are %v", s.reporter.All())
		}

		s.m.Discard() // The next day is written, but not committed.
		s.m = nil
		s.open("silver/t")
		s.settle(0)
		s.wantSorted("customer", 20, 30, 50)
		s.expect("after a crash", 100)

		s.appends(inDays, "silver.sort.by=n")
		s.settle(0)
		s.wantSorted("n", 20, 30, 50)

		s.appends(inDays)
		s.settle(0)
		if order, has := s.newest().Property(sortorder.Property); has {
			s.t.Fatalf("the table still has the order %s", order)
		}
	}, inDays)
}

func TestSortRunsBesideOtherCommits(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		meanwhile           func(*sortedTable, []connectors.Change)
		sorted, rows, tries int
	}{
		"late rows":    {func(s *sortedTable, _ []connectors.Change) { s.send(3, day) }, 100, 103, 1},
		"a new member": {func(s *sortedTable, _ []connectors.Change) { s.merge(s.w.record("", `{"user":{"b":1},"c":1}`)...) }, 100, 101, 1},
		"a wider type": {func(s *sortedTable, _ []connectors.Change) { s.merge(s.w.record("", `{"n":0.5}`)...) }, 100, 101, 2},
		"an erasure":   {func(s *sortedTable, sent []connectors.Change) { s.erase(sent[7]) }, 99, 99, 2},
	} {
		t.Run(name, func(t *testing.T) {
			withSortedTable(t, func(s *sortedTable) {
				tries, release := 0, make(chan struct{})
				s.lake.beforeSorted = func(ctx context.Context) error {
					tries++
					select {
					case <-release:
					case <-ctx.Done():
					}
					return ctx.Err()
				}

				sent := s.send(100, day)
				s.step(time.Minute)
				s.wantSorted("customer")
				c.meanwhile(s, sent)
				close(release)
				s.settle(time.Minute)

				s.wantSorted("customer", c.sorted)
				if got := len(canonicalRows(s.t, s.b, "silver/t")); got != c.rows || tries != c.tries {
					s.t.Fatalf("there are %d rows after %d sorts, want %d after %d", got, tries, c.rows, c.tries)
				}
			}, inDays, byCustomer, "silver.json.nested=struct")
		})
	}
}

func TestSortLeavesNoCopyOfErasedRows(t *testing.T) {
	t.Parallel()
	for name, resume := range map[string]func(*sortedTable){
		"the owner goes on":            func(s *sortedTable) { s.settle(time.Minute) },
		"the owner has lost the table": func(s *sortedTable) { s.m.Discard() },
	} {
		withSortedTable(t, func(s *sortedTable) {
			sent := s.send(100, day)
			s.step(time.Minute)
			s.erase(sent[7])

			copies, err := compact.CopiedBefore(context.Background(), s.newest())
			s.must(err)
			if len(copies) != 1 {
				s.t.Fatalf("an erasure finds %v, want the uncommitted file", copies)
			}

			resume(s)
			if _, err := s.b.Stat(context.Background(), copies[0].Key); !errors.Is(err, objstore.ErrNotFound) {
				s.t.Fatalf("%s, and %s is not deleted: %v", name, copies[0].Key, err)
			}
		}, inDays, byCustomer)
	}
}

func TestSortedFilesStaySkippable(t *testing.T) {
	t.Parallel()
	withSortedTable(t, func(s *sortedTable) {
		sent := s.send(6200, day)
		s.settle(time.Minute)
		s.send(2, day)
		s.erase(sent[0])
		_, err := optimize.Run(context.Background(), s.newest().Table(), optimize.Options{})
		s.must(err)

		sorted := s.wantSorted("customer", 6199)[0]
		file, err := rows.OpenFile(context.Background(), s.newest().Table(), sorted)
		s.must(err)
		if groups := len(file.Meta().RowGroups); groups != 3 || !strings.Contains(sorted.Stats, `"customer":100`) {
			s.t.Fatalf("the file has %d row groups, and the statistics %s", groups, sorted.Stats)
		}
	}, inDays, byCustomer, "table.properties=delta.dataSkippingNumIndexedCols=1")
}

func TestRetentionDropsSortedRunsWhole(t *testing.T) {
	t.Parallel()
	withSortedTable(t, func(s *sortedTable) {
		for i := range 12 {
			s.send(10+i, 0)
			s.settle(time.Hour)
		}
		s.settle(time.Hour)
		s.wantSorted("customer", 33, 42, 51, 60)

		s.settle(14*time.Hour + 30*time.Minute)
		s.wantSorted("customer", 42, 51, 60)
	}, byCustomer, "silver.retention.ms=86400000")
}

func TestSortReportsColumnsThatItCannotUse(t *testing.T) {
	t.Parallel()
	for columns, want := range map[string]string{
		"tags":            "tags has the nested type array",
		"customer,user":   "user has the nested type struct",
		"at.zone":         "at is stored as string",
		"region,customer": "not sorted by region",
	} {
		withSortedTable(t, func(s *sortedTable) {
			s.send(20, day)
			s.settle(time.Minute)
			s.expect(columns, 20, "sort-blocked", want)
			n := s.notice("sort-blocked")
			expect.Equal(s.t, n.Information, columns == "region,customer", columns)
			expect.Equal(s.t, strings.HasSuffix(n.Repair, "silver.sort.by=none"), !n.Information, columns)

			s.appends("silver.sort.by=none", "silver.json.nested=struct")
			s.settle(time.Hour)
			s.expect(columns, 20)
		}, "silver.sort.by="+columns, "silver.json.nested=struct")
	}
}

func TestFailingSortPausesAndRecovers(t *testing.T) {
	t.Parallel()
	withSortedTable(t, func(s *sortedTable) {
		tries := 0
		s.lake.beforeSorted = func(context.Context) error {
			tries++
			return errors.New("access denied")
		}

		s.send(20, day)
		for range 150 {
			s.step(time.Second)
		}
		if said := fmt.Sprint(s.reporter.All()); tries != 5 || !strings.Contains(said, "access denied") {
			s.t.Fatalf("after %d tries, the notices are %s", tries, said)
		}

		s.lake.beforeSorted = nil
		s.settle(time.Hour)
		s.wantSorted("customer", 20)
		s.expect("after the failures", 20)
	}, inDays, byCustomer)
}
