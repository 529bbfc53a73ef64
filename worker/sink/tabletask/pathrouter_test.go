package tabletask

import (
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/lakeformat/sortorder"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/packed"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/lifecycle"
	"sluice.io/sluice/worker/silver/table/mergestate"
)

// A table postpones compaction while its source lags.
func TestEachOfManyTablesLearnsTheLag(t *testing.T) {
	var packer packed.Packer
	for _, name := range []string{"a", "b"} {
		packer.Add([]connectors.Change{{Kind: connectors.TruncateTable, Source: &connectors.Source{Table: name}, Record: &connectors.Record{}}})
	}

	router := newPathRouter(&tableRun{cfg: &config.Sink{SilverPath: "silver/${table}"}})
	parts, _ := router.split([]silver.Batch{{ProgressKey: "bronze/all", Version: 1, Pack: packer.Take()[0], Lag: 7}})
	for _, path := range []string{"silver/a", "silver/b"} {
		if got := parts[path]; len(got) != 1 || got[0].Pack.Len() != 1 || got[0].Lag != 7 {
			t.Errorf("%s gets %+v", path, got)
		}
	}
}

func TestEachBronzeTableListsItsTablesAtOnceAndTheProgressEveryMinute(t *testing.T) {
	simulate(t, manyTables, func(t *testing.T, r *rig) {
		tablesOf := func(topic string) []string { return layout.MarkedTables(r.Snapshot("bronze/" + topic)) }

		r.send("t", 0, "c1")
		r.open("")
		r.step()
		r.send("t", 0, "b2 c3")
		r.step()
		expect.Prints(t, tablesOf("t"), "[s/b s/c]")
		r.send("u", 0, "c4")
		r.step()
		expect.Prints(t, tablesOf("u"), "[s/c]")

		r.send("u", 0, "c5")
		r.stepAfter(0)
		r.wantOffsets("u", "map[0:1]")
		r.stepAfter(lazyProgress)
		r.wantOffsets("u", "map[0:2]")

		version := r.Snapshot("bronze/u").Version
		r.stepAfter(lazyProgress)
		expect.Equal(t, r.Snapshot("bronze/u").Version, version, "an idle task commits nothing")
	})
}

func TestABlockedTableHoldsBackOnlyItsOwnBronzeTable(t *testing.T) {
	simulate(t, manyTables, func(t *testing.T, r *rig) {
		r.send("t", 0, "b1")
		r.mergeAll("")
		r.send("t", 0, "b2 c3")
		r.send("u", 0, "a4")
		r.mergeAll("silver.scd.type=2")

		expect.Contains(t, r.task.Report().Waiting, "s/b")
		expect.Prints(t, layout.MarkedTables(r.Snapshot("bronze/t")), "[s/b s/c]")
		r.wantOffsets("t", "map[0:1]")
		r.wantOffsets("u", "map[0:1]")

		decoded := r.owner.ColdVersions()
		r.submit("s/b", lifecycle.Rebuild)
		r.mergeAll("silver.scd.type=2")
		r.WantRows("s/b", "1 2")
		r.wantLive("s/b", 1)
		expect.Equal(t, r.owner.ColdVersions()-decoded, 2, "only bronze/t is read again")
	})
}

func TestAQuietTableThatIsDeletedIsBuiltAgain(t *testing.T) {
	simulate(t, manyTables, func(t *testing.T, r *rig) {
		r.send("t", 0, "a1")
		r.send("u", 0, "b2")
		r.mergeAll("")
		r.open("")
		r.Delete("s/b/")
		r.stepAfter(0)

		time.Sleep(confirmEvery)
		expect.Error(t, r.stepUntilIdle(), "there is no longer a table at s/b")
		r.mergeAll("")
		r.WantRows("s/b", "2")
	})
}

func TestWhichQuietTablesARunOpens(t *testing.T) {
	raise := func(key notice.Key) func(*rig) {
		return func(r *rig) { r.Notices.Raise(notice.Notice{Key: key}) }
	}
	askQuestion := func(r *rig) { r.Must(r.Lake.Put(r.ctx, "s/b/"+mergestate.QuestionFolder+"1", nil)) }
	remindOfAudit := func(r *rig) { auditedTopics{table: r.run.tables.all[1]}.Remind() }

	for name, c := range map[string]struct {
		before, now string
		prepare     func(*rig)
		want        string
	}{
		"nothing has changed":     {},
		"appended tables":         {before: manyAppended, now: manyAppended},
		"another format":          {before: manyAppended + "silver.keys=id", now: manyAppended, want: "s/a s/b"},
		"a hidden column":         {now: "silver.columns.exclude=pin", want: "s/a s/b"},
		"a review of columns":     {now: "columns.new=review", want: "s/a s/b"},
		"retention":               {before: manyAppended, now: manyAppended + "silver.retention.ms=86400000", want: "s/a s/b"},
		"a new order":             {before: manyAppended, now: manyAppended + "silver.sort.by=id", want: "s/a s/b"},
		"a former order":          {before: manyAppended + "silver.sort.by=id", now: manyAppended, want: "s/a s/b"},
		"a blocked order":         {before: manyAppended, now: manyAppended, prepare: raise(sortorder.BlockedKey("s/b")), want: "s/b"},
		"the same filter":         {before: "silver.filter=after.id<3", now: "silver.filter=after.id<3"},
		"a former filter":         {before: "silver.filter=after.id<3", want: "s/a s/b"},
		"a filter without effect": {before: "silver.filter=after.id<9", want: "s/a s/b"},
		"a former conflict":       {prepare: raise(apitypes.RebuildNoticeKey(apitypes.KindRebuildNeeded, "s/b")), want: "s/b"},
		"a sweep that waits":      {prepare: askQuestion, want: "s/b"},
		"an audit that waits":     {prepare: remindOfAudit, want: "s/b"},
	} {
		simulateCase(t, name, manyTables, func(t *testing.T, r *rig) {
			r.open(c.before)
			r.send("t", 0, "a1 b2 b3")
			r.stepAfter(0)
			if c.prepare != nil {
				c.prepare(r)
			}

			var opened []string
			for _, table := range r.open(c.now).tables.all {
				if table.openWhenCaughtUp {
					opened = append(opened, table.path)
				}
			}
			expect.Equal(t, strings.Join(opened, " "), c.want)
		})
	}
}

func TestATableThatAFilterHasPreventedGetsItsEarlierEvents(t *testing.T) {
	simulate(t, manyAppended, func(t *testing.T, r *rig) {
		r.send("u", 0, "a1 b2")
		r.mergeAll("silver.filter=after.id==1")
		r.WantRows("s/b", "")

		expect.Equal(t, r.open("").router.(*pathRouter).progressByPath["bronze/u"].tables(), []string{"s/a"})
		r.Must(r.stepUntilIdle())
		r.WantRows("s/a", "1")
		r.WantRows("s/b", "2")
	})
}

func TestAChangeWithoutATableIsADeadLetter(t *testing.T) {
	record := &connectors.Record{Topic: "t", Key: []byte("k")}
	for reason, change := range map[string]connectors.Change{
		"silver.path is s/${table}, but the event contains no table name": {Record: record},
		"this tombstone does not follow a delete event":                   {Record: record, Kind: connectors.Tombstone},
	} {
		parts, lost := newPathRouter(runOfTwoTopics("silver.path", "s/${table}")).split(batchesOf("b", 1, packed.Of([]connectors.Change{change})))
		expect.Equal(t, len(parts), 0)
		wantApplyLetter(t, lost[0], reason)
	}

	limit := runOfTwoTopics("silver.path", "s/${table}", smt.TableFieldKey, "kind").tableLimit()
	wantApplyLetter(t, limit.letterFor(&connectors.Change{Record: record}), "the field kind has more than")
}

func wantApplyLetter(t *testing.T, l connectors.DeadLetter, reason string) {
	t.Helper()
	expect.Contains(t, l.Reason, reason)
	expect.Equal(t, []any{l.Connector, l.Stage, l.Class, l.Record.Topic}, []any{"c", connectors.StageApply, connectors.ClassApply, "t"})
}

func TestATableIsListedInEachBronzeTableOfAStep(t *testing.T) {
	simulate(t, manyTables, func(t *testing.T, r *rig) {
		r.send("t", 0, "a1")
		r.mergeAll("")

		r.send("t", 0, "a2")
		r.send("u", 0, "a3")
		r.mergeAll("")
		expect.Prints(t, layout.MarkedTables(r.Snapshot("bronze/u")), "[s/a]")
	})
}
