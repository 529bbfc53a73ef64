package dbcheck_test

import (
	"bytes"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/sink/checks/dbcheck"
	"sluice.io/sluice/worker/sink/partitiontask"
	"sluice.io/sluice/worker/sink/sinktest"
)

func minutes(n int) { sinktest.Pass(time.Duration(n) * time.Minute) }

func TestANoticeEndsOnlyWhenTheTableIsRight(t *testing.T) {
	simulate(t, "", func(w *world) {
		minutes(1)
		w.stop()
		w.edit(func() { w.tables["a"].columns = []string{"id", "n", "added"} })
		w.takeReads("b")
		w.start()
		minutes(1)
		w.want("differs:a", "a")
		expect.Contains(w.T, w.noticeText(), "missing columns (added)")
		expect.Equal(w.T, w.takeReads("b"), 0, "reads after a restart")
		since := w.checker.Due()[0].SinceMs

		minutes(30) // Attempts are now rare, unless a snapshot arrives.
		w.write("a", 1, 11)
		w.send()
		minutes(2)
		expect.Contains(w.T, w.noticeText(), "3 different rows")
		expect.Equal(w.T, w.checker.Due()[0].SinceMs, since, "the same cause asks for no second snapshot")

		for id := 2; id <= 4; id++ {
			w.write("a", id, 10)
		}
		w.send()
		minutes(3)
		w.want("", "")
	})
}

func TestAPollShowsAMigrationAsSoonAsItCounts(t *testing.T) {
	simulate(t, "", func(w *world) {
		poll := func(table string) dbcheck.Poll {
			return w.checker.LastPoll([]string{w.Config.Debezium.Topic("p." + table)})
		}
		w.edit(func() {
			w.tables["a"].columns = []string{"id", "n", "added"}
			w.tables["a"].Stamp = "altered"
		})

		for migrated := time.Now(); poll("a").Age > time.Since(migrated); {
			sinktest.Pass(100 * time.Millisecond)
		}
		expect.Equal(w.T, len(poll("a").Notices), 1, "notices of the altered table")
		expect.Equal(w.T, len(poll("b").Notices), 0, "notices of another table")

		w.edit(func() { w.isDown = true })
		minutes(3)
		expect.Equal(w.T, poll("b").Age <= time.Minute, true, "a database that cannot be read is only a warning")
	})
}

func TestAnUnpublishedTableIsDueOnlyAfterItIsPublished(t *testing.T) {
	simulate(t, "", func(w *world) {
		w.create("empty")
		w.create("new")
		w.edit(func() {
			w.tables["new"].rows[1] = 1
			w.tables["new"].Problem = &capture.Finding{Text: "it is not published", Repair: "ALTER PUBLICATION"}
		})

		minutes(2)
		w.want("skipped:new", "")
		expect.Equal(w.T, dbcheck.IsUnpublished(w.reporter.All()[0]), true, "a wait is blocked")
		expect.Contains(w.T, w.verify("new", nothing).Error, "ALTER PUBLICATION")

		w.edit(func() { w.tables["new"].Problem = nil })
		for range 90 {
			sinktest.Pass(time.Second)
			expect.Equal(w.T, len(w.reporter.All()), 1, "notices")
		}
		w.want("differs:new", "new")

		w.consume("new")
		w.write("new", 1, 1)
		w.send()
		minutes(3)
		w.want("", "")
	})
}

func TestFewScriptsPublishManyTables(t *testing.T) {
	simulate(t, "", func(w *world) {
		statement := func(name string) string { return strings.Repeat(name, 1500/len(name)) + ";" }
		w.edit(func() {
			for name, table := range w.tables {
				table.Problem = &capture.Finding{Text: "it is not published", Repair: statement(name)}
			}
		})
		minutes(1)

		var repairs []string
		for _, n := range w.reporter.All() {
			repairs = append(repairs, expect.WithoutAdvice(n.Repair))
		}
		both := statement("a") + "\n" + statement("b")
		expect.Equal(w.T, repairs, []string{both, both, statement("log")})
	})
}

func TestDroppedTablesAndColumnsAndChangedKeys(t *testing.T) {
	simulate(t, "", func(w *world) {
		w.edit(func() {
			delete(w.tables, "log")
			w.tables["a"].columns = []string{"id"}
			w.tables["b"].Key = []string{"id", "n"}
		})
		minutes(1)
		w.want("differs:a differs:b", "a b")
		expect.Contains(w.T, w.noticeText(), "column n was dropped")
		expect.Contains(w.T, w.noticeText(), "the key is now (id, n)")

		w.edit(func() {
			w.tables["b"].columns = []string{"code", "n"}
			w.tables["b"].Key = []string{"code"}
		})
		minutes(1)
		w.want("differs:a differs:b gone:log", "a b")
		expect.Contains(w.T, w.noticeText(), "silver rejects the rows")
	})
}

func TestOnlyADeleteOfAParentMakesItsChildSuspect(t *testing.T) {
	simulate(t, "", func(w *world) {
		w.edit(func() { w.tables["b"].Parents = []capture.Parent{{ID: w.tables["a"].ID, Referenced: []string{"id"}}} })
		w.takeReads("b")
		w.write("a", 1, 11)
		w.write("a", 5, 11)
		w.send()
		minutes(2)
		expect.Equal(w.T, w.takeReads("b"), 0)

		w.edit(func() { delete(w.tables["b"].rows, 2) })
		w.write("a", 2, 0)
		w.send()
		minutes(1)
		w.want("differs:b", "b")
	})
}

func TestTheChildOfAnUnseenParentIsComparedHourly(t *testing.T) {
	simulate(t, "", func(w *world) {
		w.edit(func() {
			w.tables["b"].Parents = []capture.Parent{{ID: capture.TableID{Schema: "p", Name: "unseen"}}}
			delete(w.tables["b"].rows, 2)
		})
		w.write("a", 1, 11)
		w.send()

		minutes(59)
		w.want("", "")
		minutes(2)
		w.want("differs:b", "b")
	})
}

func TestNoSnapshotIsDueThatIsUselessOrUnwanted(t *testing.T) {
	simulate(t, "topic.override.s.p.a.silver.scd.type=2 debezium.snapshot.mode=no_data", func(w *world) {
		w.edit(func() {
			w.tables["a"].columns = []string{"id"}
			w.tables["b"].Stamp = "rewritten"
			w.tables["b"].rows[9] = 1
		})
		minutes(1)
		w.want("differs:a differs:b", "")
	})
}

func TestComparisonsHoldASnapshotBackOnlyForAWhile(t *testing.T) {
	simulate(t, "", func(w *world) {
		unsettled := func() string {
			w.edit(func() { w.tables["a"].Created++ })
			return expect.Must(w.checker.Unsettled(w.context()))
		}

		expect.Contains(w.T, unsettled(), "p.a is being compared")
		minutes(6)
		expect.Equal(w.T, unsettled(), "")
	})
}

func TestASnapshotWaitsUntilAMigrationIsAnnounced(t *testing.T) {
	simulate(t, "topics.regex=s(.p.*)? debezium.connector.class=io.debezium.connector.mysql.MySqlConnector", func(w *world) {
		w.edit(func() { w.isConfirmed = false })
		w.Broker.Topic("s", 1)
		w.node.Start(sinktest.PartitionTask("s", 0), partitiontask.Run)
		announce := func(position int, columns string) string {
			w.Broker.Put(broker.Rec("s", 0, "", fmt.Sprintf(`{"source":{"connector":"mysql","name":"s","ts_ms":%d,"db":"p","table":"a",
				"server_id":1,"file":"b.000001","pos":%[1]d,"row":0},"databaseName":"p","ddl":"ALTER TABLE a",
				"tableChanges":[{"type":"ALTER","id":"\"p\".\"a\"","table":{"columns":[%s]}}]}`, position, columns)))
			minutes(1)
			return expect.Must(w.checker.Unsettled(w.context()))
		}

		expect.Contains(w.T, announce(4, `{"name":"id"}`), "has not announced the last migration of table p.a")
		expect.Equal(w.T, announce(5, `{"name":"id"},{"name":"N"}`), "")
	})
}

func TestAMigrationDuringAComparisonCausesAnother(t *testing.T) {
	simulate(t, "verify.time.percent=100", func(w *world) {
		w.edit(func() {
			w.tables["a"].Stamp = "rewritten"
			w.readTime = 2 * time.Minute
		})
		minutes(1)

		w.edit(func() {
			w.tables["a"].Stamp = "rewritten again"
			w.tables["a"].rows[1] = 7
			w.readTime = 0
		})
		minutes(2)
		w.want("differs:a", "a")
	})
}

func TestALargeTableIsReadOnlyForAReason(t *testing.T) {
	simulate(t, "", func(w *world) {
		w.takeReads("a")
		w.edit(func() {
			w.tables["a"].Rows = 2_000_000
			w.tables["a"].Stamp = "harmless"
			w.readTime = 2 * time.Minute
		})
		minutes(2)
		expect.Equal(w.T, w.takeReads("a"), 0)

		w.edit(func() { w.tables["a"].Stamp = "rewritten" })
		minutes(4)
		expect.Equal(w.T, w.takeReads("a"), 1)

		// The database now rests for 38 minutes, which must neither hide the next migration of this table nor delay a small one.
		w.edit(func() {
			w.readTime = time.Second
			w.tables["a"].columns = []string{"id", "n", "added"}
			w.tables["a"].Stamp = "harmless"
			w.tables["b"].columns = []string{"id", "n", "added"}
		})

		minutes(1)
		w.want("stale:a differs:b", "b")
	})
}

func TestBackgroundVerificationKeepsItsPace(t *testing.T) {
	simulate(t, "verify.interval.ms=60000 verify.time.percent=10 topic.override.s.p.b.silver.delete.mode=ignore", func(w *world) {
		reads := func() int { return w.takeReads("a") + w.takeReads("b") + w.takeReads("log") }
		reads()
		w.edit(func() { w.readTime = 10 * time.Second })
		minutes(10)
		expect.Equal(w.T, reads(), 6)

		w.edit(func() {
			w.readTime = 0
			delete(w.tables["a"].rows, 1)
			delete(w.tables["b"].rows, 1)
		})
		minutes(3)
		w.want("differs:a differs:b", "a")
	})
}

func TestAnUnreachableDatabaseIsOnlyANotice(t *testing.T) {
	simulate(t, "", func(w *world) {
		w.edit(func() { w.isDown = true })
		minutes(1)
		w.want("", "")
		minutes(1)
		w.want("database-unchecked:", "")
		expect.Contains(w.T, w.noticeText(), "correct debezium.database.hostname")

		w.edit(func() { w.isDown = false })
		minutes(1)
		w.want("", "")
	})
}

func TestAnIdleCheckCostsNothing(t *testing.T) {
	simulate(t, "", func(w *world) {
		w.create("new")
		w.edit(func() {
			w.tables["new"].rows[1] = 1
			w.tables["a"].columns = []string{"id", "n", "added"}
		})
		minutes(5)
		w.takeReads("a")
		w.requests.TakeRequests()

		minutes(10)
		w.want("differs:a differs:new", "a new")
		expect.Equal(w.T, w.requests.Count(storetest.Put|storetest.List), 0)
		expect.Equal(w.T, w.takeReads("a"), 0)
	})
}

func TestTheStateOfVersion1Opens(t *testing.T) {
	const key = "_sluice/verified/sink-2e7d2c03a9507ae2.json"
	golden := bytes.TrimSpace(expect.Must(os.ReadFile("testdata/state-v1.json")))
	simulate(t, "", func(w *world) {
		restartWith := func(state []byte) {
			w.stop()
			w.Must(w.Lake.Put(w.T.Context(), key, state))
			w.start()
			minutes(1)
		}

		w.edit(func() { // No table may be compared, so that the state stays as it is.
			w.tables["b"].Created = 3
			w.tables["b"].OpaqueStamp = "x"
			w.tables["b"].Rows = 2_000_000
			w.tables["log"].Rows = 2_000_000
			w.tables["a"].Unreadable = &capture.Finding{Text: "it is denied"}
		})

		restartWith(golden)
		w.want("database-unchecked:a differs:a stale:b", "a")
		expect.Equal(w.T, string(expect.Must(w.Lake.Get(w.T.Context(), key))), string(golden))

		restartWith([]byte(`{"version":2}`))
		expect.Contains(w.T, w.noticeText(), "upgrade this node")
		restartWith([]byte(`{"vers`))
		w.want("database-unchecked:a", "")
	})
}

func TestADifferenceOutlastsARestartBeforeTheNextPoll(t *testing.T) {
	simulate(t, "", func(w *world) {
		minutes(1)
		w.edit(func() { delete(w.tables["a"].rows, 1) })
		w.verify("a", nothing)
		w.stop()

		w.start()
		minutes(1)
		w.want("differs:a", "a")
	})
}

func TestComparisonsThatCannotStartAreReported(t *testing.T) {
	simulate(t, "verify.interval.ms=60000", func(w *world) {
		w.edit(func() {
			w.isConfirmed = false
			w.isRegistryDown = true
		})
		w.write("a", 1, 11)
		w.send()
		minutes(9)
		w.want("database-unchecked:", "")
		expect.Contains(w.T, w.noticeText(), "the registry is down")

		w.edit(func() { w.isRegistryDown = false })
		minutes(5)
		w.want("", "")
	})
}

func TestAnAlteredOpaqueColumnIsComparedWhileAnOlderRowExists(t *testing.T) {
	simulate(t, "", func(w *world) {
		w.edit(func() {
			for _, name := range []string{"a", "b"} {
				w.tables[name].Opaque = []string{"n"}
				w.tables[name].Stamp = "rewritten"
				w.tables[name].rows[1] = 7
			}
			w.tables["a"].OpaqueStamp = "altered"
		})

		minutes(1)
		w.want("differs:a", "a")

		w.stop()
		w.start()
		for id := 2; id <= 4; id++ { // This snapshot breaks off.
			w.write("a", id, 10)
		}
		w.send()
		minutes(3)
		w.want("differs:a", "a")

		w.stop()
		w.write("a", 1, 7)
		w.edit(func() { w.tables["a"].rows[1] = 8 }) // Debezium has its own encoding.
		w.send()
		w.start()
		minutes(3)
		w.want("", "")
	})
}

func TestAnEmptyTableReportsItsOldColumnsUntilARowArrives(t *testing.T) {
	simulate(t, "", func(w *world) {
		for id := 1; id <= 4; id++ {
			w.write("a", id, 0)
			w.write("b", id, 0)
		}
		w.send()
		w.edit(func() {
			w.tables["a"].columns = []string{"id", "n", "added"}
			w.tables["b"].Stamp = "rewritten"
		})

		minutes(5)
		w.want("differs:a", "")
		expect.Contains(w.T, w.noticeText(), "the table is empty")
		expect.Equal(w.T, w.reporter.All()[0].NeedsAttention(), false)

		w.write("a", 1, 1)
		w.send()
		minutes(3)
		w.want("", "")
	})
}

const routed = "topics.regex=cdc_.* debezium.transforms=r debezium.transforms.r.type=org.apache.kafka.connect.transforms.RegexRouter " +
	"debezium.transforms.r.regex=s.p.([a-z]+)[0-9]* debezium.transforms.r.replacement=cdc_$1"

func TestRoutedTablesAreComparedUnlessTheyShareATopic(t *testing.T) {
	simulate(t, routed, func(w *world) {
		w.create("b2")
		w.edit(func() {
			w.tables["a"].columns = []string{"id", "n", "added"}
			w.tables["b2"].rows[9] = 1
			delete(w.tables, "log")
		})

		minutes(2)
		w.want("differs:cdc_a database-unchecked:cdc_b gone:cdc_log", "a")
	})
}

func TestAPartitionIsNotCalledDropped(t *testing.T) {
	for _, settings := range []string{"", routed} {
		simulate(t, settings, func(w *world) {
			w.create("part")
			w.write("part", 1, 1)
			w.edit(func() {
				delete(w.tables, "part")
				w.others = map[string]capture.Presence{"part": capture.PartitionOfTable}
			})
			w.consume("part")
			w.send()

			minutes(3)
			expect.Contains(w.T, w.noticeText(), "Table p.part is a partition")
		})
	}
}

func TestALargeTableThatLosesItsKeyColumnIsReported(t *testing.T) {
	simulate(t, "", func(w *world) {
		w.edit(func() {
			w.tables["a"].Rows = 2_000_000
			w.tables["a"].columns = []string{"n"}
			w.tables["a"].Key = []string{"n"}
		})
		minutes(2)
		w.want("differs:a", "a")
	})
}

func TestTheNamesOfARenamedTableOutlastARestart(t *testing.T) {
	simulate(t, "", func(w *world) {
		identify := func(a, b, log string) {
			w.edit(func() {
				w.tables["a"].Identity = a
				w.tables["b"].Identity = b
				w.tables["log"].Identity = log
			})
		}

		identify("1", "2", "3")
		minutes(2)
		w.stop()
		identify("4", "1", "3") // The table a has replaced b, and was created again.
		w.start()

		var names [][]string
		for _, table := range expect.Must(w.checker.Catalog(w.context())) {
			names = append(names, w.checker.NamesOf(table))
		}
		expect.Equal(w.T, names, [][]string{{"p.a"}, {"p.a", "p.b"}, {"p.log"}})
	})
}
