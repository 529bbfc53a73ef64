package tabletask

import (
	"maps"
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver/merge/gather"
	"sluice.io/sluice/worker/silver/merge/routed"
)

// Bronze tables store these names, so every later release must read them.
func TestGoldenTombstoneEntries(t *testing.T) {
	golden := map[string]int64{
		"#deleted1:shop:3":                2,
		"#sources1:shop":                  2,
		"#sources1:shop:1b612776ebb9119c": 0,
		"#sources1:shop:5c6c797496ffa502": 0,
	}

	written := &tableProgress{at: map[string]int64{}}
	lone := newLoneTombstones(nil)
	for offset, table := range []string{"a", "b", "c"} {
		lone.note(written, &connectors.Change{
			Op:     connectors.Delete,
			Source: &connectors.Source{Origin: &connectors.Source{DB: "d", Schema: "s", Table: table}},
			Record: &connectors.Record{Topic: "shop", Partition: 3, Offset: int64(offset)},
		})
	}

	lone.finishStep()
	if !maps.Equal(written.at, golden) {
		t.Errorf("the entries are %v", written.at)
	}

	stored := &tableProgress{at: golden}
	tombstone := &connectors.Record{Topic: "shop", Partition: 3, Offset: 3}
	if !hasSeveralSources(stored, "shop") || !newLoneTombstones(nil).followsDelete(stored, tombstone) {
		t.Error("the next run does not understand the entries")
	}
}

func TestATombstoneFollowsOnlyTheLastDeleteOfItsPartition(t *testing.T) {
	record := func(partition int32, offset int64, key string) *connectors.Record {
		return &connectors.Record{Topic: "shop", Partition: partition, Offset: offset, Key: []byte(key)}
	}

	entries := &tableProgress{at: map[string]int64{}}
	lone := newLoneTombstones(nil)
	step := func(deletes ...*connectors.Record) {
		lone.beginStep()
		for _, r := range deletes {
			lone.note(entries, &connectors.Change{Op: connectors.Delete, Record: r})
		}
	}

	step(record(0, 4, "a"), record(1, 2, "z"), record(1, 9, "b"), record(2, 1, "c"))
	lone.finishStep()
	step(record(1, 20, "d")) // This step fails.
	step(record(2, 6, "e"))

	for tombstone, want := range map[*connectors.Record]struct{ now, inNextRun bool }{
		record(0, 5, "a"):  {true, true},
		record(1, 10, "b"): {true, true},
		record(2, 7, "e"):  {true, false},
		record(0, 5, "b"):  {false, true},
		record(0, 6, "a"):  {},
		record(0, 10, "b"): {},
		record(1, 21, "d"): {},
		record(3, 1, "a"):  {},
	} {
		now, inNextRun := lone.followsDelete(entries, tombstone), newLoneTombstones(nil).followsDelete(entries, tombstone)
		if now != want.now || inNextRun != want.inNextRun {
			t.Errorf("%s with the key %s follows a delete: %t, and in the next run: %t", tombstone.EventID(), tombstone.Key, now, inNextRun)
		}
	}
}

func TestATombstoneWithoutARouteGoesToAllTablesOfItsTopic(t *testing.T) {
	const settings = routedUpserts + "iceberg.tables.cdc-field=op iceberg.tables=db.a,db.b,db.c iceberg.table.db.c.route-regex=c"

	simulate(t, settings, func(_ *testing.T, r *rig) {
		r.send("t", 0, `a1 b1 a2 b2 a3 b3 a3,"op":"d"`)
		r.send("u", 0, "c1")
		r.mergeAll("")

		r.send("t", 0, "~3") // It belongs to the delete before it.
		r.send("t", 0, "~1 ~2 a2")
		r.mergeAll("")
		r.WantRows("silver/c/db.a", "2")
		r.WantRows("silver/c/db.b", "3")
		r.WantRows("silver/c/db.c", "1")
	})
}

func TestATombstoneDeletesNothingInATopicWithSeveralSources(t *testing.T) {
	for name, c := range map[string]struct {
		mode, sources        string
		deletes, isAmbiguous bool
	}{
		"one source":      {"hard", "a a", true, false},
		"two sources":     {"hard", "a b", false, true},
		"ignored deletes": {"ignore", "a b", false, false},
	} {
		run := runOfTwoTopics()
		run.cfg.SilverDeleteMode = c.mode
		lone, entries := newLoneTombstones(run), &tableProgress{at: map[string]int64{}}
		record := &connectors.Record{Topic: "t", Key: []byte("k")}

		var deletes bool
		var refused []connectors.DeadLetter
		for table := range strings.FieldsSeq(c.sources) {
			source := &connectors.Source{Origin: &connectors.Source{Table: table}}
			deletes, refused = lone.judge(entries, &connectors.Change{Record: record, Source: source})
		}
		expect.Equal(t, []bool{deletes, len(refused) > 0}, []bool{c.deletes, c.isAmbiguous}, name)

		reporter := run.env.Notices.(*notice.List)
		key := notice.Key{Kind: gather.KindTombstonesIgnored, Table: "t"}
		for range 2 {
			reporter.Clear(key)
			lone.beginStep()
			deletes, _ = lone.judge(entries, &connectors.Change{Record: record})
			expect.Equal(t, []bool{deletes, len(reporter.All()) > 0}, []bool{c.deletes, c.isAmbiguous}, name)
		}

		if c.isAmbiguous {
			wantApplyLetter(t, refused[0], routed.RefusedDelete(run.cfg, routed.SeveralSources))
			n := reporter.All()[0]
			expect.Equal(t, []any{n.Key, n.Text, n.Reopens}, []any{key, gather.AmbiguousTombstone(record), true})
		}
	}
}
