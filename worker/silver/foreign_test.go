package silver_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"github.com/apache/arrow/go/v17/arrow"
	"github.com/apache/arrow/go/v17/arrow/array"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/file"
	"sluice.io/sluice/internal/testkit/engines"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/compact"
)

// commit makes a commit as another writer does.
func (x *bench) commit(edit func(c *delta.Commit, s *delta.Snapshot)) {
	x.t.Helper()
	s := x.snapshot()
	c := s.Table().NewCommit(s)
	edit(c, s)
	if outcome := c.Do(context.Background()); outcome.Kind != delta.Committed {
		x.t.Fatal(outcome.Err)
	}
}

// copies adds a copy of every file, either next to the original, as INSERT INTO t SELECT * FROM t does, or in its place.
func (x *bench) copies(edit func(c *delta.Commit, old *delta.Add, twin *delta.Add)) {
	x.t.Helper()
	x.commit(func(c *delta.Commit, s *delta.Snapshot) {
		for a := range s.Files() {
			data, err := x.b.Get(context.Background(), "silver/t/"+a.Path)
			if err != nil {
				x.t.Fatal(err)
			}

			twin := *a
			twin.Path = "twin-" + a.Path
			if err := x.b.Put(context.Background(), "silver/t/"+twin.Path, data); err != nil {
				x.t.Fatal(err)
			}
			edit(c, a, &twin)
			c.Append(twin)
		}
	})
}

// Somebody writes the rows of a history twice: each key is healed, and its row stays current.
func TestDuplicatesOfAHistory(t *testing.T) {
	t.Parallel()
	for _, reopen := range []bool{false, true} {
		x := newBench(t, asHistory)
		x.merge(rec(cOp, 1, 1, "a", text("old")), rec(cOp, 2, 2, "a", text("y")))
		x.merge(rec(uOp, 5, 1, "a", text("new")))
		x.merge(rec(cOp, 6, 3, "a", text("gone")))
		x.merge(rec(uOp, 7, 3, "a", text("soon")))
		x.merge(rec(dOp, 8, 3))
		x.copies(func(*delta.Commit, *delta.Add, *delta.Add) {})
		if reopen {
			x.reopen(asHistory)
		}

		x.merge(rec(cOp, 9, 9, "a", text("z")))
		x.merge(rec(cOp, 10, 10, "a", text("z")))
		x.wantVersions(`{"a":"gone","id":3} 00:06-00:07`, `{"a":"new","id":1} 00:05-`, `{"a":"old","id":1} 00:01-00:05`,
			`{"a":"soon","id":3} 00:07-00:08`, `{"a":"y","id":2} 00:02-`, `{"a":"z","id":10} 00:10-`, `{"a":"z","id":9} 00:09-`)
	}
}

// Another writer leaves out the statistics of its files: their rows change like others.
func TestFilesWithoutStatistics(t *testing.T) {
	t.Parallel()
	for _, scd := range []int{1, 2} {
		x := newBench(t, func(c *config.Sink) { c.SilverSCDType = scd })
		x.merge(rec(cOp, 1, 1, "a", text("old")), rec(cOp, 2, 2, "a", text("y")), rec(cOp, 3, 3, "a", text("z")))
		x.copies(func(c *delta.Commit, old, twin *delta.Add) {
			c.Remove(old)
			twin.Stats = ""
		})

		x.merge(rec(uOp, 5, 1, "a", text("new")))
		x.merge(rec(dOp, 6, 2))
		x.wantCurrent(scd, `{"a":"new","id":1}`, `{"a":"z","id":3}`)
		x.sound()
	}
}

// Rows without silver's own columns, as from INSERT INTO t (id, a), are older than every change.
func TestRowsOfOthers(t *testing.T) {
	t.Parallel()
	for _, reopen := range []bool{false, true} {
		x := newBench(t, nil)
		x.merge(rec(cOp, 1, 1, "a", text("ours")), rec(cOp, 2, 2, "a", text("ours")))
		sc := schema.Schema{Fields: x.snapshot().Schema().Fields[:2]}
		b := columnar.NewBuilder(sc)
		for id := range int64(4) {
			b.AppendInt(0, id)
			b.AppendString(1, "theirs")
		}

		x.commit(func(c *delta.Commit, s *delta.Snapshot) {
			add, err := rows.WriteFile(context.Background(), s, "theirs.parquet", sc,
				func(yield func(arrow.Record, error) bool) { yield(b.NewRecord(), nil) }, rows.WriteOptions{})
			if err != nil {
				t.Fatal(err)
			}
			c.Append(add)
		})

		if reopen {
			x.reopen(nil)
		}
		x.merge(rec(cOp, 9, 9, "a", text("z")))
		x.merge(rec(uOp, 10, 3, "a", text("ours")))
		x.want(`{"a":"ours","id":1}`, `{"a":"ours","id":2}`, `{"a":"ours","id":3}`, `{"a":"theirs","id":0}`, `{"a":"z","id":9}`)
		x.sound()
	}
}

// RESTORE reverts rows but not progress. If that loses merges, the next merge reports it, and merging resumes only after a reopen.
func TestTableThatWasSetBack(t *testing.T) {
	t.Parallel()
	for _, lost := range []bool{false, true} {
		set := func(c *config.Sink) { c.SilverMergeMode = "copy-on-write" }
		x := newBench(t, set)
		x.merge(rec(cOp, 1, 1, "a", text("old")))
		if lost {
			x.merge(rec(uOp, 2, 1, "a", text("new")))
		}

		then, err := delta.OpenAt(context.Background(), x.b, "silver/t", 1)
		if err != nil {
			t.Fatal(err)
		}
		empty := func(c *delta.Commit, s *delta.Snapshot) {
			for a := range s.Files() {
				c.Remove(a)
			}
		}

		x.commit(empty) // DELETE FROM t
		x.commit(func(c *delta.Commit, _ *delta.Snapshot) {
			for a := range then.Files() {
				c.Append(*a)
			}
			c.Info(delta.CommitInfo{Operation: "RESTORE", OperationParameters: map[string]string{"version": "1"}})
		})

		x.merge(rec(cOp, 3, 3, "a", text("y"))) // commits after it and detects it
		for range 2 {
			if _, err := x.mergeVersion(x.version, rec(cOp, 4, 4, "a", text("y"))); errors.Is(err, silver.ErrSetBack) != lost {
				t.Fatalf("merges lost: %t: %v", lost, err)
			}
		}

		x.reopen(set)
		x.merge(rec(cOp, 4, 4, "a", text("y")))
		x.want(`{"a":"old","id":1}`, `{"a":"y","id":3}`, `{"a":"y","id":4}`)
	}
}

// After a RESTORE while no task is running, the next Open reports what is missing.
func TestTableThatWasSetBackMeanwhile(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		to   []string // versions, one RESTORE after the other
		said bool
	}{
		"a merge lost":             {[]string{"1"}, true},
		"nothing lost":             {[]string{"2"}, false},
		"and taken back":           {[]string{"1", "2"}, false},
		"the first RESTORE's rows": {[]string{"1", "3"}, true},
	} {
		t.Run(name, func(t *testing.T) {
			x := newBench(t, nil)
			x.merge(rec(cOp, 1, 1, "a", text("old")))
			x.merge(rec(uOp, 2, 1, "a", text("new")))
			for _, v := range c.to {
				x.commit(func(k *delta.Commit, s *delta.Snapshot) {
					k.SetMetadata(s.Metadata)
					k.Info(delta.CommitInfo{Operation: "RESTORE", OperationParameters: map[string]string{"version": v}})
				})
			}

			var log bytes.Buffer
			m, err := silver.Open(context.Background(), silver.Options{
				Bucket:    x.b,
				Path:      "silver/t",
				Connector: "c",
				Config:    sinkConfig(),
				Logger:    slog.New(slog.NewTextHandler(&log, nil)),
			})
			if err != nil {
				t.Fatal(err)
			}

			x.m = m
			x.merge(rec(cOp, 3, 3, "a", text("y")))
			if said := strings.Contains(log.String(), "sluice table rebuild"); said != c.said {
				t.Fatalf("said: %t\n%s", said, log.String())
			}
		})
	}
}

// Old versions of a history are deleted manually, for example to keep only a year. Values that later versions carried over from
// them survive any further events of the key.
func TestOldVersionsAreDeletedByHand(t *testing.T) {
	t.Parallel()
	offsets := func(c connectors.Change) connectors.Change {
		c.Position, c.PosQuality = "", connectors.OffsetOnly
		return c
	}
	same := func(c connectors.Change) connectors.Change { return c }
	un := connectors.UnavailableValue()
	first, second := rec(cOp, 1, 1, "a", long(1), "big", text("large"), "p", text("x")),
		rec(uOp, 3, 1, "a", long(3), "big", un, "p", text("y"))

	for name, c := range map[string]struct {
		as   func(connectors.Change) connectors.Change
		next connectors.Change
		want []string
	}{
		"offsets only": {offsets, rec(uOp, 4, 1, "a", long(4), "big", un, "p", text("y")),
			[]string{`{"a":3,"big":"large","id":1,"p":"y"} 00:03-00:04`, `{"a":4,"big":"large","id":1,"p":"y"} 00:04-`}},
		"a repeat": {same, second, []string{`{"a":3,"big":"large","id":1,"p":"y"} 00:03-`}},
		"a late change": {same, rec(uOp, 2, 1, "a", long(2), "big", un, "p", text("y")),
			[]string{`{"a":2,"big":"large","id":1,"p":"y"} 00:02-00:03`, `{"a":3,"big":"large","id":1,"p":"y"} 00:03-`}},
	} {
		for _, reopen := range []bool{false, true} {
			t.Run(name, func(t *testing.T) {
				set := func(k *config.Sink) { asHistory(k); partitionedBy("p")(k) }
				x := newBench(t, set)
				x.merge(c.as(first))
				x.merge(c.as(second))
				x.commit(func(c *delta.Commit, s *delta.Snapshot) {
					for a := range s.Files() {
						if v, _, _ := a.PartitionValues.Get("p"); v == "x" {
							c.Remove(a)
						}
					}
				})

				if reopen {
					x.reopen(set)
				}
				x.merge(c.as(c.next))
				x.wantVersions(c.want...)
			})
		}
	}
}

// rowIDs returns the ID and the commit version of each row, by its column id.
func (b *bench) rowIDs() map[int64][2]int64 {
	s, found := b.snapshot(), map[int64][2]int64{}
	long := schema.Of(schema.Long)
	extra := []schema.Field{{Name: "_row-id", Type: long, Nullable: true}, {Name: "_row-version", Type: long, Nullable: true}}
	options := rows.Options{Columns: []string{"id", "_row-id", "_row-version"}, Positions: true}

	for f := range s.Files() {
		single := rows.Single{File: f, Drop: expect.Must(rows.DeletedRows(b.t.Context(), s.Table(), f)), Extra: extra}
		for batch, err := range rows.ReadSingle(b.t.Context(), s, single, options) {
			expect.Error(b.t, err, "")
			for i, position := range batch.Positions {
				ids := [2]int64{*f.BaseRowID + position, *f.DefaultRowCommitVersion}
				for k := range ids {
					if stored := batch.Record.Column(k + 1).(*array.Int64); stored.IsValid(i) {
						ids[k] = stored.Value(i)
					}
				}
				found[batch.Record.Column(0).(*array.Int64).Value(i)] = ids
			}
		}
	}

	return found
}

// If a user enables row tracking, updates give their rows new IDs, and compactions keep them.
func TestRowTrackingByHand(t *testing.T) {
	t.Parallel()
	for _, mapping := range []string{"none", "name"} {
		x := newBench(t, nil)
		x.merge(rec(cOp, 1, 9, "a", text("gone")))
		x.alter(func(m *delta.Metadata, s *schema.Schema) {
			if mapping != "none" {
				byHand(m, s)
			}
			m.Configuration[delta.PropEnableRowTracking] = "true"
			m.Configuration[delta.PropRowIDColumn], m.Configuration[delta.PropRowVersionColumn] = "_row-id", "_row-version"
		})
		x.merge(rec(dOp, 2, 9), rec(cOp, 3, 1, "a", text("old")), rec(cOp, 4, 2, "a", text("y")))

		for round := range int64(2) { // The second compaction reads the IDs that the first has stored.
			x.merge(rec(uOp, 5+round, 1, "a", text(fmt.Sprint("new", round))))
			before := x.rowIDs()
			expect.Error(t, x.compactWith(silver.Options{Bucket: x.b, Maintenance: compact.Options{SmallFiles: 2}}), "")
			expect.Equal(t, x.snapshot().NumFiles(), 1, mapping)
			expect.Equal(t, x.rowIDs(), before, mapping)
		}

		x.want(`{"a":"new1","id":1}`, `{"a":"y","id":2}`)
		x.sound()
	}
}

func TestARebuildKeepsTheCommentsOfColumns(t *testing.T) {
	t.Parallel()
	x := newWatched(t)
	changes := x.document("c", "1", `,"a":1,"b":2`)
	x.merge(changes...)
	x.alter(func(_ *delta.Metadata, s *schema.Schema) {
		s.Fields[s.Index("a")].Metadata = map[string]json.RawMessage{"comment": []byte(`"in cents"`)}
	})

	x.rebuild(changes)
	x.merge(x.document("c", "2", `,"a":1,"c":3`)...)
	expect.Equal(t, string(x.field("a").Metadata["comment"]), `"in cents"`)
	expect.Equal(t, string(x.field("b").Metadata["comment"]), "")
}

// Spark enables row tracking, and then reads the IDs that merges and compactions leave.
func TestRowTrackingBySpark(t *testing.T) {
	spark, dir := engines.Start(t, "spark"), t.TempDir()
	x := newBench(t, nil)
	disk := expect.Must(file.Open(dir))
	copyAll := func(from, to objstore.Bucket) {
		for info, err := range from.List(t.Context(), "silver/t/", "") {
			expect.Error(t, err, "")
			if _, err := to.Stat(t.Context(), info.Key); err != nil {
				expect.Error(t, to.Put(t.Context(), info.Key, expect.Must(from.Get(t.Context(), info.Key))), "")
			}
		}
	}
	x.merge(rec(cOp, 1, 1, "a", text("old")), rec(cOp, 2, 2, "a", text("old")), rec(cOp, 3, 3, "a", text("old")))

	ask := func(statement string) []string {
		copyAll(x.b, disk)
		defer copyAll(disk, x.b)
		statement = strings.ReplaceAll(statement, "NAME", "delta.`"+dir+"/silver/t`")
		return expect.Must(spark.Ask(engines.Request{Do: "script", SQL: fmt.Sprintf("for r in spark.sql(%q).collect(): print(*r)", statement)}))
	}
	const query = "SELECT id, a, _metadata.row_id, _metadata.row_commit_version FROM NAME ORDER BY id"
	ask("ALTER TABLE NAME SET TBLPROPERTIES ('delta.enableRowTracking' = 'true')")
	first := ask(query)

	version := x.merge(rec(uOp, 4, 1, "a", text("new"))).Version
	updated := ask(query)
	expect.Equal(t, updated, []string{fmt.Sprint("1 new 3 ", version), first[1], first[2]})

	expect.Error(t, x.compactWith(silver.Options{Bucket: x.b, Maintenance: compact.Options{SmallFiles: 2}}), "")
	expect.Equal(t, x.snapshot().NumFiles(), 1)
	expect.Equal(t, ask(query), updated)
}
