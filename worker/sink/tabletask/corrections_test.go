package tabletask

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/testkit/cdctest"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver/lifecycle"
	"sluice.io/sluice/worker/silver/lifecycle/rebuildlog"
	"sluice.io/sluice/worker/sink/sinktest"
)

const (
	manualRebuilds = " silver.rebuild.automatic=false "
	twice          = " silver.columns.computed={'gross':after.n*2} "
	thrice         = " silver.columns.computed={'gross':after.n*3} "
	masksMail      = " silver.columns.mask=mail silver.columns.mask.salt=0123456789abcdef "
)

// source writes the events of the table a as words for rig.send. Their positions follow those of the other words.
type source struct{ position int }

// event returns one record. Its key and its images are members of JSON objects, or empty.
func (s *source) event(op, key, before, after string) string {
	return s.eventIn("p", op, key, before, after)
}

func (s *source) eventIn(schema, op, key, before, after string) string {
	object := func(members string) string {
		if members == "" {
			return ""
		}
		return "{" + members + "}"
	}

	s.position++
	e := cdctest.Event{Op: op, Before: object(before), After: object(after), Schema: schema, Table: "a", LSN: 1000 + s.position}
	e.TsMs = time.Now().UnixMilli() + int64(s.position)
	return object(key) + "|" + e.String() + " "
}

// wantNotCorrected checks that the table was never replaced, and that its notice has some words.
func (r *rig) wantNotCorrected(reason string) {
	r.T.Helper()

	r.wantLive("s/a", 0)
	if n := r.Notice(apitypes.KindRebuildAbandoned, "s/a"); !strings.Contains(n.Text, reason) {
		r.T.Fatalf("no notice says %q: %v", reason, r.Notices.All())
	}
}

func TestNewPropertiesReachTheStoredRows(t *testing.T) {
	for _, c := range []struct{ name, before, after, column, want string }{
		{"computed", twice, thrice, "gross", "1:15 2:60 3:21"},
		{"narrower filter", "", "silver.filter=after.n>6", "n", "2:20 3:7"},
		{"wider filter", "silver.filter=after.n>6", "", "n", "1:5 2:20 3:7"},
		{"type", "", "silver.columns.types=n:decimal(5,1)", "n", "1:5.0 2:20.0 3:7.0"},
		{"rename", "", "silver.columns.renames=n:m", "m", "1:5 2:20 3:7"},
		{"transform", "", "transforms=x transforms.x.type=Cast$Value transforms.x.spec=n:boolean", "n", "1:true 2:true 3:true"},
	} {
		t.Run(c.name, func(t *testing.T) {
			withBothRouters(t, "", func(_ *testing.T, r *rig) {
				r.Configure(c.before)
				r.send("t", 0, `a1,"n":5 a2,"n":9 a4,"n":8`)
				r.send("t", 0, `+a2,"n":20 -a4`)
				r.mergeAll(c.before)

				r.Configure(c.after)
				r.send("u", 1, `a3,"n":7`)
				r.mergeAll(c.after)
				r.mergeAll(c.after)
				r.WantRows("s/a", c.want, "id", c.column)
				r.wantLive("s/a", 1)
				r.WantNotices("")
			})
		})
	}
}

func TestOnlyTheTablesWhoseRowsCanChangeAreCorrected(t *testing.T) {
	simulate(t, manyTables, func(_ *testing.T, r *rig) {
		r.send("t", 0, `a1,"n":5 b1,"m":5 d1,"n":6`)
		r.send("u", 0, `e1,"n":5`)
		r.mergeAll("")

		const forOtherTopic = " transforms=x transforms.x.type=Flatten$Value transforms.x.predicate=p " +
			"predicates=p predicates.p.type=TopicNameMatches predicates.p.pattern=v "
		r.mergeAll("topic.override.t.silver.columns.types=n:double" + forOtherTopic)
		for path, rebuilds := range map[string]int{"s/a": 1, "s/b": 0, "s/d": 1, "s/e": 0} {
			r.wantLive(path, rebuilds)
		}
	})
}

func TestACorrectionKeepsTheTypesThatItDoesNotConcern(t *testing.T) {
	simulate(t, "", func(t *testing.T, r *rig) {
		r.send("t", 0, `a1,"n":1.5 a2,"n":20`)
		r.mergeAll("")
		before := r.Snapshot("s/a").Schema()

		r.mergeAll("silver.filter=after.id>1")
		r.WantRows("s/a", "2")
		expect.Equal(t, r.Snapshot("s/a").Schema().String(), before.String())
	})
}

func TestACorrectionWaitsOrIsTurnedOff(t *testing.T) {
	withBothRouters(t, "", func(_ *testing.T, r *rig) {
		r.send("t", 0, `a1,"n":5`)
		r.mergeAll(twice + manualRebuilds)
		r.wantLive("s/a", 0)
		r.WantNotices("")

		r.IsUpgrading.Store(true)
		r.mergeAll(twice)
		r.start(twice)
		r.settle()
		r.wantLive("s/a", 0)

		r.IsUpgrading.Store(false)
		sinktest.Pass(time.Minute)
		r.WantRows("s/a", "1:10", "id", "gross")
	})
}

func TestANodeCorrectsOneTableAtATime(t *testing.T) {
	simulate(t, "", func(_ *testing.T, r *rig) {
		r.send("t", 0, `a1,"n":5`)
		r.mergeAll("")

		other := r.owner.NewRun(sinktest.PartitionTask("u", 0)).TaskRun
		r.owner.Corrections.Take(other)
		r.start(twice)
		r.settle()
		r.wantLive("s/a", 0)

		r.owner.Corrections.Release(other)
		sinktest.Pass(time.Minute)
		r.wantLive("s/a", 1)
	})
}

func TestATableOfAnEarlierReleaseOnlyRecordsItsProperties(t *testing.T) {
	simulate(t, "", func(_ *testing.T, r *rig) {
		var s source
		r.send("t", 0, `a1,"n":5 `+s.event("c", `"id":2,"n":6`, "", `"id":2,"n":6`))
		r.mergeAll(manualRebuilds)
		r.Edit("s/a", func(p rebuildlog.Properties) { delete(p, lakeformat.PropRecipe) })

		r.mergeAll(twice)
		r.wantLive("s/a", 0)
		r.mergeAll(thrice)
		r.WantRows("s/a", "1:15", "id", "gross")
		r.wantLive("s/a", 1)
	})
}

func TestNoCorrectionLosesOrRevealsAnything(t *testing.T) {
	const excludesMail, shows = " silver.columns.exclude=mail ", "may show the values"
	const flattens = " transforms=x transforms.x.type=HoistField$Value transforms.x.field=all "
	deleteByHand := func(r *rig) {
		s := r.Snapshot("s/a")
		c := s.Table().NewCommit(s)
		c.Info(delta.CommitInfo{Operation: "DELETE"})
		r.Must(c.Do(r.ctx).Err)
	}

	for _, c := range []struct {
		name, before, after, reason string
		between                     func(*rig)
	}{
		{"expired bronze", "", twice, "would lose", func(r *rig) { r.expire("t") }},
		{"another writer", "", twice, "another writer", deleteByHand},
		{"history", "silver.scd.type=2", "silver.scd.type=2" + twice, "history", nil},
		{"removed mask", masksMail, twice, shows, nil},
		{"exclusion removed earlier", excludesMail, twice, shows, func(r *rig) { r.mergeAll("") }},
		{"computed from a mask", masksMail, masksMail + "silver.columns.computed={'copy':string(after.mail)}", shows, nil},
		{"transform before an exclusion", excludesMail, excludesMail + flattens, shows, nil},
		{"dead letter", "", "silver.columns.computed={'x':1/(after.n-5)}", "would become a dead letter", nil},
		{"vanishing row", "silver.delete.mode=ignore", twice, "1 rows would vanish", nil},
		{"returning row", "", "silver.delete.mode=ignore" + twice, "1 deleted or outdated rows would return", nil},
	} {
		t.Run(c.name, func(t *testing.T) {
			withBothRouters(t, "", func(t *testing.T, r *rig) {
				r.Configure(c.before)
				r.send("t", 0, `a1,"n":5,"mail":"x@y" a2,"n":6,"mail":"z@y" -a2`)
				r.mergeAll(c.before)
				if c.between != nil {
					c.between(r)
				}

				r.mergeAll(c.after)
				r.wantNotCorrected(c.reason)

				reads := r.countRequests("s/a/"+lakeformat.HiddenRebuild, func() { r.mergeAll(c.after) })
				expect.Equal(t, reads, 0, "requests for a second attempt")
			})
		})
	}
}

func TestANewFilterLosesNoOmittedValues(t *testing.T) {
	const filter = "silver.filter=after.n>0"
	play := func(r *rig, last string) {
		var s source
		r.send("t", 0, s.event("c", `"id":1`, "", `"id":1,"n":1,"doc":"long"`)+
			s.event("u", `"id":1`, "", `"id":1,"n":0,"doc":"__debezium_unavailable_value"`)+s.event("u", `"id":1`, "", `"id":1,"n":2,"doc":`+last))
		r.mergeAll("")
		r.mergeAll(filter)
		r.WantRows("s/a", "long", "doc")
	}

	simulateCase(t, "the value stays omitted", "", func(_ *testing.T, r *rig) {
		play(r, `"__debezium_unavailable_value"`)
		r.wantNotCorrected("would lose large values")
	})
	simulateCase(t, "the value is sent again", "", func(_ *testing.T, r *rig) {
		play(r, `"long"`)
		r.wantLive("s/a", 1)
	})
}

func TestANewFilterRemovesSoftDeletedRows(t *testing.T) {
	const soft = "silver.delete.mode=soft"
	simulateCase(t, "one table", soft, func(_ *testing.T, r *rig) {
		r.send("t", 0, `a1,"n":0 a2,"n":1 -a1`)
		r.mergeAll(soft)
		r.mergeAll(soft + " silver.filter=after.n>0")
		r.WantRows("s/a", "2")
	})
}

func TestAFailingExpressionCostsNoTableItsRows(t *testing.T) {
	withBothRouters(t, "", func(_ *testing.T, r *rig) {
		r.send("t", 0, `a1,"n":5 b2,"n":5 b3,"n":6`)
		r.mergeAll("")
		r.mergeAll("silver.columns.computed={'x':1/(after.n-5)}")
		r.wantLive("s/a", 0)

		if r.Snapshot("s/b") == nil {
			r.WantOpenLetters("")
		} else {
			r.WantRows("s/b", "2 3")
		}

		r.mergeAll(twice)
		r.wantLive("s/a", 1)
		r.WantOpenLetters("")
		r.WantNotices("")
	})
}

func TestACorrectionEndsWhenItsConfigurationChanges(t *testing.T) {
	simulate(t, "", func(t *testing.T, r *rig) {
		r.Configure(masksMail)
		r.send("t", 0, `a1,"n":5,"mail":"x@y"`)
		r.mergeAll(masksMail)
		r.open(masksMail + twice)
		expect.Equal(t, r.stepUntilIdle(), errRestart)
		expect.Equal(t, r.state("s/a").Phase, lifecycle.Rebuilding)

		r.mergeAll(twice)
		r.wantNotCorrected("may show the values")
	})
}

func TestACancelledCorrectionIsNotRepeated(t *testing.T) {
	simulate(t, "", func(t *testing.T, r *rig) {
		r.send("t", 0, `a1,"n":5`)
		r.mergeAll("")
		r.open(twice)
		expect.Equal(t, r.stepUntilIdle(), errRestart)

		r.submit("s/a", lifecycle.Cancel)
		r.mergeAll(twice)
		r.wantLive("s/a", 0)
	})
}

func TestATableIsDecodedWhenSchemasArrive(t *testing.T) {
	simulate(t, "", func(_ *testing.T, r *rig) {
		r.send("t", 0, `a1,"price":"ASw="`)
		r.mergeAll("")

		e := cdctest.Event{
			Table: "a",
			LSN:   9,
			After: `{"id":2,"price":"AS0="}`,
			Fields: `{"type":"int32","field":"id"},` +
				`{"type":"bytes","name":"org.apache.kafka.connect.data.Decimal","parameters":{"scale":"2"},"field":"price"}`,
		}

		r.send("t", 0, `{"id":2}|`+e.String())
		r.mergeAll("")
		r.WantRows("s/a", "1:3.00 2:3.01", "id", "price")
		r.wantLive("s/a", 1)
		r.WantNotices("")
	})
}

func TestOldVersionsExpireAfterANewMask(t *testing.T) {
	for name, c := range map[string]struct {
		settings string
		expires  bool
	}{
		"by default":      {"", true},
		"many tables":     {manyTables, true},
		"a masked key":    {"topic.override.t.silver.columns.mask=id,mail topics=t", true},
		"a change feed":   {"silver.change.data.feed=true", false},
		"a retention":     {"versions.retention.ms=86400000", false},
		"expiring bronze": {"bronze.retention.ms=86400000", false},
	} {
		simulateCase(t, name, "", func(t *testing.T, r *rig) {
			before := strings.Replace(c.settings, "topic.override.t.silver.columns.mask=id,mail", "", 1)
			r.Configure(before)
			r.send("t", 0, `a1,"mail":"x@y"`)
			r.mergeAll(before)
			readable := r.Files("s/a")[0]
			isReadable := func() bool {
				_, err := r.Lake.Stat(r.ctx, readable)
				return err == nil
			}

			r.start(masksMail + c.settings)
			sinktest.Pass(29 * time.Minute)
			r.wantLive("s/a", 1)
			r.WantNotices("values-readable:s/a")
			expect.Equal(t, isReadable(), true)

			sinktest.Pass(4 * time.Minute)
			expect.Equal(t, isReadable(), !c.expires)
			expect.Equal(t, len(r.Notices.All()) == 0, c.expires, r.Notices.All())
			if c.expires {
				return
			}

			const advised = " versions.retention.ms=1800000"
			expect.Contains(t, r.Notices.All()[0].Repair, "--patch"+advised)
			r.start(masksMail + c.settings + advised)
			sinktest.Pass(35 * time.Minute)
			expect.Equal(t, isReadable(), false)
			r.WantNotices("")
		})
	}
}

// failsForFive makes a dead letter of a row whose n is 5.
const failsForFive = " silver.columns.computed={'x':1/(after.n-5)} "

func TestACorrectionThatStartsOverIsStillCompared(t *testing.T) {
	begin := func(r *rig) {
		r.send("t", 0, `a1,"n":5 a2,"n":6`)
		r.mergeAll("")
		r.open(failsForFive)
		expect.Equal(r.T, r.stepUntilIdle(), errRestart)
		r.stop()
	}

	simulateCase(t, "an erasure repeats it", "", func(_ *testing.T, r *rig) {
		begin(r)
		r.Must(lifecycle.Repeat(r.ctx, r.Lake, "s/a"))
		r.mergeAll(failsForFive)
		r.wantNotCorrected("would become a dead letter")
		r.WantRows("s/a", "1 2")
	})

	simulateCase(t, "a request takes its place, and is repeated", "", func(_ *testing.T, r *rig) {
		begin(r)
		r.submit("s/a", lifecycle.Rebuild)
		r.Must(lifecycle.Repeat(r.ctx, r.Lake, "s/a"))
		r.mergeAll(failsForFive)
		r.wantLive("s/a", 1)
		r.WantRows("s/a", "2")
	})
}

func TestAReleasedColumnAppliesNewPropertiesOnlyAfterAComparison(t *testing.T) {
	const approves = " columns.approved=t.id,t.n,t.x,t.gross,t.pin "
	play := func(r *rig, settings string, first func(settings string)) {
		r.send("t", 0, `a1,"n":5`)
		r.mergeAll("")
		r.send("t", 0, `a2,"n":6,"pin":7`)
		r.mergeAll("")

		first(settings)
		r.mergeAll(settings + approves)
		r.mergeAll(settings + approves)
	}

	for name, first := range map[string]func(*rig) func(string){
		"at once":              func(*rig) func(string) { return func(string) {} },
		"after the correction": func(r *rig) func(string) { return r.mergeAll },
		"during the correction": func(r *rig) func(string) {
			return func(settings string) {
				r.open(settings)
				expect.Equal(r.T, r.stepUntilIdle(), errRestart)
			}
		},
	} {
		const reviews = "topics=t columns.new=review columns.approved=t.id,t.n,t.x,t.gross"
		simulateCase(t, name+", with a loss", reviews, func(_ *testing.T, r *rig) {
			play(r, failsForFive, first(r))
			r.wantNotCorrected("would become a dead letter")
			r.WantRows("s/a", "1 2")
			r.WantNotices("rebuild-abandoned:s/a")
		})

		simulateCase(t, name+", without", reviews, func(_ *testing.T, r *rig) {
			play(r, twice, first(r))
			r.WantRows("s/a", "10:null 12:7", "gross", "pin")
			r.WantNotices("")
		})
	}
}

func TestACorrectionFromAnotherNodeWaitsForItsTurn(t *testing.T) {
	withBothRouters(t, "", func(_ *testing.T, r *rig) {
		r.send("t", 0, `a1,"n":5`)
		r.mergeAll("")
		r.open(twice)
		expect.Equal(r.T, r.stepUntilIdle(), errRestart)
		r.stop()

		other := r.owner.NewRun(sinktest.PartitionTask("u", 0)).TaskRun
		expect.Equal(r.T, r.owner.Corrections.Take(other), false, "during a restart")
		sinktest.Pass(time.Minute)
		expect.Equal(r.T, r.owner.Corrections.Take(other), true)

		r.send("t", 0, `a2,"n":6`)
		r.start(twice)
		r.settle()
		r.wantLive("s/a", 0)
		r.WantRows("s/a", "1:null 2:12", "id", "gross")

		r.owner.Corrections.Release(other)
		sinktest.Pass(time.Minute)
		r.WantRows("s/a", "1:10 2:12", "id", "gross")
	})
}

func TestANoticeAdvisesNoRebuildThatIsQueued(t *testing.T) {
	simulate(t, "", func(t *testing.T, r *rig) {
		const typed = "silver.columns.types=n:decimal(5,1)"
		advisesRebuild := func() bool { return strings.Contains(r.Notice("type-not-applied", "s/a").Repair, "table rebuild") }
		r.send("t", 0, `a1,"n":5`)
		r.mergeAll("")
		r.expire("t")

		r.IsUpgrading.Store(true)
		r.mergeAll(typed)
		r.WantNotices("type-not-applied:s/a")
		expect.Equal(t, advisesRebuild(), false)

		r.IsUpgrading.Store(false)
		r.mergeAll(typed)
		r.wantNotCorrected("would lose")
		expect.Equal(t, advisesRebuild(), true)
	})
}

func TestAnAppendedTableGetsANoticeInsteadOfACorrection(t *testing.T) {
	withBothRouters(t, appended, func(t *testing.T, r *rig) {
		r.send("t", 0, `a1,"n":5`)
		r.mergeAll(twice)
		r.mergeAll(twice + "commit.interval.ms=300")
		r.WantNotices("")

		r.Configure(thrice)
		r.send("t", 0, `a2,"n":6`)
		r.mergeAll(thrice)
		r.wantNotCorrected("it is appended")
		expect.Equal(t, r.Notice(apitypes.KindRebuildAbandoned, "s/a").Information, true)

		r.submit("s/a", lifecycle.Rebuild)
		r.mergeAll(thrice)
		r.WantRows("s/a", "15 18", "gross")
		r.WantNotices("")
	})
}

func TestNewPropertiesRebuildUpToAHundredMillionRecords(t *testing.T) {
	simulate(t, "", func(t *testing.T, r *rig) {
		r.send("t", 0, `a1,"n":5`)
		r.mergeAll("")
		run := r.open(twice)
		table := run.tables.all[0]
		old := expect.Must(table.readersTable(r.ctx))
		due, _ := old.Due(table.review.recipe, time.Now())

		// A commit would check the number of records, so the test writes the log itself.
		content := expect.Must(r.Lake.Get(r.ctx, r.Files("bronze/t")[0]))
		obstacleAfter := func(records int) string {
			version := r.Snapshot("bronze/t").Version + 1
			entry := fmt.Sprintf(`{"add":{"path":"%d.parquet","partitionValues":{},"size":%d,"modificationTime":1,"dataChange":true,`+
				`"stats":"{\"numRecords\":%d}"}}`, version, len(content), records)

			r.Must(r.Lake.Put(r.ctx, fmt.Sprintf("bronze/t/%d.parquet", version), content))
			r.Must(r.Lake.Put(r.ctx, fmt.Sprintf("bronze/t/_delta_log/%020d.json", version), []byte(entry+"\n")))
			return expect.Must(old.Obstacle(r.ctx, due, table.review.recipe, table.restoreOf(old.Snapshot)))
		}

		expect.Equal(t, obstacleAfter(99_999_999), "")
		expect.Contains(t, obstacleAfter(1), "over 100 million")
		due.Decision = "shards"
		expect.Equal(t, obstacleAfter(1), "", "for another cause")
	})
}

func TestACorrectionKeepsTheFormOfID(t *testing.T) {
	const document = `{"id":"\"x\""}|{"after":"{\"_id\":\"x\",\"n\":5}","op":"c",` +
		`"source":{"connector":"mongodb","name":"s","db":"d","collection":"a","ts_ms":1,"ord":1}}`
	play := func(r *rig, settings string) {
		r.Configure("silver.mongo.types=strict")
		r.send("t", 0, document)
		r.mergeAll("silver.mongo.types=strict")
		before := r.Snapshot("s/a").Schema()

		r.mergeAll(settings + twice)
		after := r.Snapshot("s/a").Schema()
		expect.Equal(r.T, after.Fields[after.Index("_id")], before.Fields[before.Index("_id")])
	}

	simulateCase(t, "the default has changed", "", func(_ *testing.T, r *rig) {
		play(r, "")
		r.wantLive("s/a", 1)
	})
	simulateCase(t, "the property has changed", "", func(_ *testing.T, r *rig) {
		play(r, "silver.mongo.types=native")
		r.wantNotCorrected("_id would get another form")
	})
}
