package dbcheck_test

import (
	"fmt"
	"testing"
	"time"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/sink/sinktest"
)

func nothing() {}

func summary(v capture.Verdict) string {
	return fmt.Sprintf("%s%v, %d undecided, unconfirmed: %t", v.Error, v.Keys, v.Undecided, v.Unconfirmed)
}

func TestVerifyTellsDifferencesFromChangesUnderWay(t *testing.T) {
	for name, want := range map[string]string{
		"a":   "[{extra id=2 []} {different id=3 [n]} {missing id=9 []}], 1 undecided, unconfirmed: false",
		"log": "[{missing id=3, n=7 []} {missing id=9, n=7 []} {extra id=2, n=10 []} {extra id=3, n=10 []}], 0 undecided, unconfirmed: false",
	} {
		simulate(t, "", func(w *world) {
			value := 100
			w.edit(func() {
				w.tables[name].rows = map[int]int{1: 10, 3: 7, 4: 10, 9: 7}
				w.beforeRead = func() { // The row 1 is always ahead of silver, and so is a new one each time.
					value++
					w.write(name, 1, value)
					w.write(name, value, 1)
				}
			})
			w.write(name, 4, 0)

			verdict := w.verify(name, w.send)
			expect.Equal(w.T, summary(verdict), want)
			expect.Equal(w.T, verdict.Repair, "sluice source snapshot c p."+name)
			w.want("differs:"+name, name)
		})
	}
}

func TestARowThatComesAndGoesIsUndecided(t *testing.T) {
	for _, name := range []string{"a", "log"} {
		simulate(t, "", func(w *world) {
			value := 10
			w.edit(func() {
				w.beforeRead = func() {
					value = 10 - value
					w.write(name, 1, value)
				}
			})

			expect.Equal(w.T, summary(w.verify(name, w.send)), "[], 1 undecided, unconfirmed: false", name)
			w.want("", "")
		})
	}
}

func TestVerifyWaitsForALaggingDebezium(t *testing.T) {
	for _, evidence := range []string{"slot", "GTID", "later event"} {
		simulate(t, "", func(w *world) {
			w.edit(func() {
				w.isConfirmed = evidence == "slot"
				w.hasGTIDs = evidence == "GTID"
				w.tables["a"].rows[2] = 7
			})
			for i := range 40 {
				w.write("b", 1, 100+i)
			}
			w.write("a", 1, 11)

			verdict := w.verify("a", func() {
				if evidence == "later event" {
					w.write("b", 2, 5)
				}
				w.sendSome(1)
			})
			expect.Equal(w.T, summary(verdict), "[{different id=2 [n]}], 0 undecided, unconfirmed: false", evidence)
		})
	}
}

func TestASnapshotIsNoEvidence(t *testing.T) {
	simulate(t, "", func(w *world) {
		w.edit(func() {
			w.isConfirmed = false
			w.tables["a"].rows[1] = 11
		})

		end := time.Now().Add(5 * time.Second)
		verdict := w.verify("a", func() {
			if time.Now().Before(end) {
				w.write("b", 1, 10)
				w.send()
			}
		})
		expect.Equal(w.T, verdict.Unconfirmed, true, verdict)
	})
}

func TestUnknownTransformsOfDebeziumAreOneNotice(t *testing.T) {
	simulate(t, "debezium.transforms=route", func(w *world) {
		w.want("database-unchecked:", "")
		expect.Contains(w.T, w.verify("a", nothing).Error, "remove it from debezium.transforms")
	})
}

func TestWithoutEvidenceADifferenceIsUnconfirmed(t *testing.T) {
	simulate(t, "", func(w *world) {
		w.write("a", 1, 11)
		expect.Equal(w.T, summary(w.verify("a", nothing)), "[{different id=1 [n]}], 0 undecided, unconfirmed: true")
		w.want("", "")

		minutes(2)
		w.want("differs:a", "a")
		expect.Contains(w.T, w.noticeText(), "check that it is running")

		w.send()
		expect.Contains(w.T, expect.Must(w.checker.Unsettled(w.context())), "p.a is being compared")
		minutes(3)
		w.want("", "")
		expect.Equal(w.T, expect.Must(w.checker.Unsettled(w.context())), "")
	})
}

func TestVerifyReportsWhatItCannotCompare(t *testing.T) {
	simulate(t, `debezium.column.mask.with.3.chars=p\.a\.n,p.b.id debezium.snapshot.select.statement.overrides=p.log`, func(w *world) {
		w.edit(func() { w.tables["a"].rows[1] = 7 })
		verdict := w.verify("a", nothing)
		expect.Equal(w.T, verdict.Equal(), true, verdict)
		expect.Equal(w.T, verdict.SkippedColumns, []string{"n"})

		expect.Contains(w.T, w.verify("b", nothing).Error, "the key column id")
		expect.Contains(w.T, w.verify("log", nothing).Error, "withholds some of its rows")
		_, err := w.checker.Verify(w.context(), []string{"a"})
		expect.Error(w.T, err, "such as p.a")

		minutes(3)
		w.want("database-unchecked:b database-unchecked:log", "")
	})
}

func TestVerifyAppliesTheSettingsOfTheSink(t *testing.T) {
	for _, setting := range []string{
		"silver.filter=after.id>2", "silver.columns.exclude=n", "bronze.columns.exclude=n", "silver.columns.types=n:string",
		"silver.columns.mask=n silver.columns.mask.salt=0123456789abcdef", "silver.columns.renames=n:m", "silver.keys=id",
		"topic.override.s.p.a.silver.scd.type=2", "silver.path=silver/${table}", "silver.columns.computed={'twice':int(after.id)*2}",
		"cdc.format=debezium-flat topic.override.s.p.log.silver.keys=id debezium.transforms=u " +
			"debezium.transforms.u.type=io.debezium.transforms.ExtractNewRecordState",
	} {
		t.Run(setting, func(t *testing.T) {
			simulate(t, setting, func(w *world) {
				w.write("a", 3, 11)
				w.edit(func() { delete(w.tables["a"].rows, 4) })

				verdict := w.verify("a", w.send)
				expect.Equal(w.T, summary(verdict), "[{extra id=4 []}], 0 undecided, unconfirmed: false")
				expect.Equal(w.T, len(verdict.Outdated)+len(verdict.MissingColumns), 0, verdict)
				w.want("differs:a", "a")
			})
		})
	}
}

func TestATableIsCheckedIfItsTopicIsReadWhateverTheListsSay(t *testing.T) {
	for _, list := range []string{"table.include.list=p.b", "table.exclude.list=p.a,p.other", "schema.include.list=q"} {
		simulate(t, "debezium."+list, func(w *world) {
			w.create("other") // It has no topic.
			w.edit(func() {
				w.tables["a"].rows[9] = 7
				w.tables["other"].rows[1] = 7
			})

			expect.Equal(w.T, summary(w.verify("a", nothing)), "[{missing id=9 []}], 0 undecided, unconfirmed: false", list)
			minutes(5)
			w.want("differs:a", "a")
		})
	}
}

func TestVerifyOfABusyTableWaitsForOneCommit(t *testing.T) {
	simulate(t, "commit.interval.ms=24000", func(w *world) {
		value := 100
		change := func() {
			value++
			w.write("a", 1, value)
			w.send()
		}

		for range 60 {
			change()
			sinktest.Pass(time.Second)
		}

		w.edit(func() {
			w.tables["a"].rows[3] = 7
			w.beforeRead = change
		})
		silver := expect.Must(delta.Open(w.T.Context(), w.Lake, "silver/s.p.a"))
		before := silver.Cached().Version

		verdict := w.verify("a", change)
		expect.Equal(w.T, summary(verdict), "[{different id=3 [n]}], 1 undecided, unconfirmed: false")
		expect.Equal(w.T, verdict.Version-before, 1)
	})
}
