package readertest

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/cdf"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
)

// feedLayouts are the settings under which histories run.
var feedLayouts = [][]string{nil, {"silver.partition.by=site"}, {"silver.scd.type=2"}, nil, {"silver.merge.mode=copy-on-write"}}

// randomHistory returns a pipeline after random changes of a few keys, so that files often lose their last rows.
func randomHistory(t *testing.T, lake objstore.Bucket, seed uint64) *pipeline {
	const keys, steps = 8, 30
	r := rand.New(rand.NewPCG(seed, 0))
	p := newPipeline(t, lake, feedLayouts[seed%uint64(len(feedLayouts))]...)
	p.send(p.upsert(1), p.upsert(2), p.upsert(3))

	for range steps {
		var records []*connectors.Record
		switch step := r.IntN(20); {
		case step == 0:
			p.send(p.event("t", 0))
		case step == 1:
			p.rebuild()
		case step == 2:
			remainder := r.Int64N(2)
			p.erase(func(offset int64) bool { return offset%2 == remainder })
		case step == 3:
			p.hasNote = true
			p.send(p.upsert(r.IntN(keys)))
		default:
			deletes, upserts := step < 14, step >= 9
			for _, id := range r.Perm(keys)[:1+r.IntN(4)] {
				if deletes && p.live[id] && (!upserts || r.IntN(2) == 0) {
					records = append(records, p.event("d", id))
				} else if upserts {
					records = append(records, p.upsert(id))
				}
			}
			p.send(records...)
		}
	}

	return p
}

// eachWriterHistory returns a pipeline in which each writer has removed a file that has a deletion vector.
func eachWriterHistory(t *testing.T, lake objstore.Bucket) *pipeline {
	p := newPipeline(t, lake)
	leaveVector := func(first, second int) {
		p.send(p.upsert(first), p.upsert(second))
		p.send(p.upsert(first))
	}

	leaveVector(2, 3)
	p.send(p.event("d", 3))
	leaveVector(4, 5)
	p.send(p.event("t", 0))
	leaveVector(6, 7)
	p.rebuild()
	leaveVector(8, 9)
	second := p.offset - 1
	p.erase(func(offset int64) bool { return offset == second })
	leaveVector(10, 11)
	p.hasNote = true
	p.send(p.upsert(12))
	return p
}

// feedReader returns the changes in a range of versions of a table, as canonical JSON.
type feedReader func(p *pipeline, path string, from, to int64) []string

func readOwnFeed(p *pipeline, path string, from, to int64) (lines []string) {
	table, o := p.snapshot(path).Table(), cdf.Options{From: from, To: to}
	shape, err := cdf.Shape(p.t.Context(), table, o)
	p.must(err)
	sc, err := cdf.Schema(shape, o)
	p.must(err)

	for b, err := range cdf.Read(p.t.Context(), table, o) {
		p.must(err)
		for i := range int(b.Record.NumRows()) {
			line, err := columnar.AppendCanonicalJSON(nil, b.Record, sc, i)
			p.must(err)
			lines = append(lines, string(line))
		}
	}

	return lines
}

// change is a row of a change data feed.
type change struct {
	version int64
	sign    int // -1 if the row leaves the table, and 1 if it enters
	row     string
}

func (p *pipeline) parseChange(line string) change {
	var meta struct {
		Type    string `json:"_change_type"`
		Version int64  `json:"_commit_version"`
	}

	p.must(json.Unmarshal([]byte(line), &meta))
	c := change{version: meta.Version, sign: 1, row: p.withoutFeedColumns(line)}
	if meta.Type == cdf.Delete || meta.Type == cdf.PreUpdate {
		c.sign = -1
	}
	return c
}

func (p *pipeline) withoutFeedColumns(line string) string {
	var row map[string]json.RawMessage
	p.must(json.Unmarshal([]byte(line), &row))
	delete(row, cdf.ColumnType)
	delete(row, cdf.ColumnVersion)
	delete(row, cdf.ColumnTimestamp)
	text, err := json.Marshal(row)
	p.must(err)
	return string(text)
}

// checkFeeds replays the feed of each table, deletes first within a version, and compares the result with the table.
func (p *pipeline) checkFeeds(read feedReader) {
	for _, path := range append([]string{silverPath}, slices.Sorted(maps.Keys(goldQueries))...) {
		s, first := p.snapshot(path), int64(1) // gold enables its feed in version 1, and version 0 of silver has no rows
		var changes []change
		for _, line := range read(p, path, first, s.Version) {
			changes = append(changes, p.parseChange(line))
		}

		slices.SortFunc(changes, func(a, b change) int { return int(a.version-b.version)*4 + a.sign - b.sign })
		replayed := map[string]int{}
		for _, c := range changes {
			replayed[c.row] += c.sign
			if replayed[c.row] < 0 {
				p.t.Fatalf("version %d of %s deletes a row that the table does not have: %s", c.version, path, c.row)
			}
		}

		for b, err := range rows.Scan(p.t.Context(), s, rows.Options{}) {
			p.must(err)
			for i := range int(b.Record.NumRows()) {
				line, err := columnar.AppendCanonicalJSON(nil, b.Record, s.Schema(), i)
				p.must(err)
				replayed[p.withoutFeedColumns(string(line))]--
			}
		}

		for row, surplus := range replayed {
			if surplus != 0 {
				p.t.Errorf("the feed of %s has this row %+d times as often as the table: %s", path, surplus, row)
			}
		}
	}
}

// vectorRemovals returns the operations of the commits that delete a whole file with a deletion vector, all of which need change files.
func (p *pipeline) vectorRemovals(path string) (operations []string) {
	for e, err := range p.snapshot(path).Table().Commits(p.t.Context(), 0, -1) {
		p.must(err)
		removesVector := slices.ContainsFunc(e.Removes, func(x *delta.Remove) bool {
			return x.DataChange && x.DeletionVector != nil && !slices.ContainsFunc(e.Adds, func(a *delta.Add) bool { return a.Path == x.Path })
		})
		if !removesVector {
			continue
		}

		operations = append(operations, e.CommitInfo.Operation)
		if len(e.CDC) == 0 {
			p.t.Errorf("version %d of %s (%s) removes a file with a deletion vector, and has no change file", e.Version, path,
				e.CommitInfo.Operation)
		}
	}

	return operations
}

func TestEachWriterThatRemovesAVectorWritesChangeFiles(t *testing.T) {
	p := eachWriterHistory(t, mem.New("lake"))
	p.checkFeeds(readOwnFeed)
	want := []string{"STREAMING UPDATE", "STREAMING UPDATE", "REBUILD", "DELETE", "UPDATE"}
	if got := p.vectorRemovals(silverPath); !slices.Equal(got, want) {
		t.Errorf("the commits that remove a vector are %q, want %q", got, want)
	}

	for path := range goldQueries {
		if len(p.vectorRemovals(path)) == 0 {
			t.Errorf("no commit of %s removes a vector", path)
		}
	}
}

func TestFeedsOfRandomHistories(t *testing.T) {
	for seed := range uint64(len(feedLayouts)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			p := randomHistory(t, mem.New("lake"), seed)
			p.checkFeeds(readOwnFeed)
			p.vectorRemovals(silverPath)
			for path := range goldQueries {
				p.vectorRemovals(path)
			}
		})
	}
}

// checkRebuildWithOtherColumns checks that the deleted rows of a rebuild have the types and the partitions of the new table.
func checkRebuildWithOtherColumns(t *testing.T, lake objstore.Bucket, read feedReader) {
	p := newPipeline(t, lake)
	p.send(p.upsert(1), p.upsert(2))
	p.rebuild("silver.columns.types=price:decimal(10,2)", "silver.partition.by=site")
	s := p.snapshot(silverPath)
	if price := s.Schema().Fields[s.Schema().Index("price")]; price.Type.Kind != schema.Decimal {
		t.Fatalf("the price is %s", price.Type)
	}

	var got []string
	for _, line := range read(p, silverPath, s.Version, s.Version) {
		var row struct {
			Type        string `json:"_change_type"`
			Site, Price string
		}
		p.must(json.Unmarshal([]byte(line), &row))
		got = append(got, row.Type+" "+row.Site+" "+row.Price)
	}

	slices.Sort(got)
	if want := []string{"delete s1 1.50", "delete s2 2.50", "insert s1 1.50", "insert s2 2.50"}; !slices.Equal(got, want) {
		t.Errorf("the changes are %q, want %q", got, want)
	}
}

func TestFeedOfARebuildWithOtherColumns(t *testing.T) {
	checkRebuildWithOtherColumns(t, mem.New("lake"), readOwnFeed)
}

// A rebuild is the fix for a table that has lost a file, so it must not depend on reading the old rows.
func TestRebuildWithAFeedReplacesMissingFiles(t *testing.T) {
	p := newPipeline(t, mem.New("lake"))
	p.send(p.upsert(1), p.upsert(2))
	p.send(p.upsert(1))
	for f := range p.snapshot(silverPath).Files() {
		p.must(p.lake.Delete(t.Context(), silverPath+"/"+f.Path))
	}

	p.rebuild()
	if n, _ := p.snapshot(silverPath).NumRecords(); n != 2 {
		t.Errorf("the table has %d rows", n)
	}
}
