package dbcheck_test

import (
	"cmp"
	"testing"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/internal/testkit/expect"
)

// addColumn adds a column that is NULL except in some rows. It sends no event.
func (w *world) addColumn(table string, kind capture.Type, stored, sent map[int]string) {
	lookup := func(values map[int]string) func(int) string {
		return func(id int) string { return cmp.Or(values[id], "null") }
	}
	w.edit(func() {
		t := w.tables[table]
		t.columns = append(t.columns, "added")
		t.special = map[string]specialColumn{"added": {kind, lookup(stored), lookup(sent)}}
	})
}

func TestANewColumnNeedsNoSnapshotIfItIsNullAndNothingElseDiffers(t *testing.T) {
	for name, change := range map[string]func(*modelTable){
		"one value":        func(t *modelTable) { t.special["added"] = specialColumn{kind: capture.Int32, stored: onlyInRow3} },
		"another column":   func(t *modelTable) { t.columns = append(t.columns, "filled") },
		"a dropped column": func(t *modelTable) { t.columns = []string{"id", "added"} },
		"a lost update":    func(t *modelTable) { t.rows[2] = 7 },
		"another key":      func(t *modelTable) { t.Key = []string{"id", "n"} },
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, "", func(w *world) {
				w.addColumn("a", capture.Int32, nil, nil)
				w.addColumn("b", capture.Int32, nil, nil)
				w.edit(func() { change(w.tables["b"]) })
				minutes(2)
				w.want("differs:a differs:b", "b")
				expect.Equal(w.T, w.reporter.All()[0].NeedsAttention(), false)

				w.write("a", 1, 11)
				w.send()
				minutes(3)
				w.want("differs:b", "b")
			})
		})
	}
}

func onlyInRow3(id int) string { return cmp.Or(map[int]string{3: "0"}[id], "null") }

func TestANullColumnOfALargeTableIsReadOnceUntilAMigrationFillsIt(t *testing.T) {
	simulate(t, "", func(w *world) {
		w.edit(func() { w.tables["a"].Rows = 5_000_000 })
		w.takeReads("a")
		w.addColumn("a", capture.Int32, nil, nil)
		minutes(10)
		w.want("differs:a", "")
		expect.Equal(w.T, w.takeReads("a"), 1)

		w.edit(func() {
			w.tables["a"].Stamp = "altered"
			w.tables["a"].special = nil
		})
		minutes(2)
		w.want("differs:a", "a")
	})
}

func TestTimesWithoutSchemasAreEqualWhateverTheirTrailingZeros(t *testing.T) {
	const minute = `"2020-01-01T10:00:`
	stored := map[int]string{1: minute + `00.000Z"`, 2: minute + `10.120Z"`, 3: minute + `10Z"`, 4: minute + `00.100Z"`}
	sent := map[int]string{1: minute + `00Z"`, 2: minute + `10.12Z"`, 3: minute + `10.000Z"`, 4: minute + `00.001Z"`}

	simulate(t, "cdc.format=debezium-flat", func(w *world) {
		w.addColumn("a", capture.ZonedTimestamp, stored, sent)
		w.addColumn("b", capture.String, stored, sent)
		for id := 1; id <= 4; id++ {
			w.write("a", id, 11)
			w.write("b", id, 11)
		}
		w.send()

		expect.Equal(w.T, w.verify("a", nothing).Different, 1)
		expect.Equal(w.T, w.verify("b", nothing).Different, 4, "texts that only look like times")
	})
}

func TestAComparisonNamesTheHeaderThatItWaitsFor(t *testing.T) {
	const flattened = "cdc.format=debezium-flat debezium.connector.class=io.debezium.connector.mariadb.MariaDbConnector " +
		"debezium.transforms=u debezium.transforms.u.type=io.debezium.transforms.ExtractNewRecordState debezium.transforms.u.add.headers=op,ts_ms"

	simulate(t, flattened, func(w *world) {
		w.edit(func() {
			w.isConfirmed = false
			w.tables["a"].rows[1] = 99
		})

		seconds := 0
		verdict := w.verify("a", func() {
			seconds++
			w.write("b", 1, 20+seconds)
			w.send()
		})
		expect.Contains(w.T, verdict.Error, "transforms.u.add.headers=op,ts_ms,source.ts_ms")
		expect.Equal(w.T, seconds < 60, true, "it has waited for the timeout")
	})
}

func TestADueTableSaysWhetherItLacksRows(t *testing.T) {
	simulate(t, "", func(w *world) {
		w.addColumn("a", capture.Int32, map[int]string{1: "1"}, nil)
		w.addColumn("b", capture.Int32, nil, nil)
		w.edit(func() { w.tables["b"].rows[99] = 1 })
		minutes(2)

		lacksRows := map[string]bool{}
		for _, d := range w.checker.Due() {
			lacksRows[d.Table] = d.MayLackRows
		}
		expect.Equal(w.T, lacksRows, map[string]bool{"p.a": false, "p.b": true})
	})
}

func TestAnOpaqueColumnIsComparedAsNullOrNotNull(t *testing.T) {
	simulate(t, "", func(w *world) {
		for _, name := range []string{"a", "log"} {
			w.edit(func() { w.tables[name].Opaque = []string{"added"} })
			w.write(name, 1, 0)
			w.write(name, 2, 0)
			w.addColumn(name, capture.String, map[int]string{1: `"x"`, 3: `"y"`}, map[int]string{1: "7", 2: "8"})
			w.write(name, 1, 11)
			w.write(name, 2, 11)
			w.send()
		}

		expect.Prints(w.T, w.verify("a", nothing).Keys, "[{different id=2 [added]} {different id=3 [added]}]")
		expect.Equal(w.T, w.verify("log", nothing).Missing, 2)
		w.want("differs:a differs:log", "a log")
	})
}

func TestAColumnOfAnUnknownTypeIsDueOnceDebeziumSendsIt(t *testing.T) {
	simulate(t, "", func(w *world) {
		w.edit(func() { w.tables["a"].Opaque = []string{"n", "added"} })
		w.addColumn("a", capture.Int32, map[int]string{1: "1"}, nil)
		expect.Equal(w.T, w.verify("a", nothing).UnsentColumns, []string{"added"})
		minutes(2)
		w.want("", "")

		w.stop()
		w.Config.Debezium.Props["include.unknown.datatypes"] = "true"
		w.takeReads("b")
		w.start()
		minutes(2)
		w.want("differs:a", "a")
		expect.Equal(w.T, w.takeReads("b"), 0)
	})
}

func TestATypeThatDebeziumCannotSendCausesOnlyOneSnapshot(t *testing.T) {
	for _, isOmitted := range []bool{false, true} {
		simulate(t, "", func(w *world) {
			snapshot := func(ids ...int) {
				w.stop()
				w.Config.Debezium.Props["include.unknown.datatypes"] = "true"
				if isOmitted {
					w.edit(func() { w.tables["a"].columns = []string{"id", "n"} })
				}
				for _, id := range ids {
					w.write("a", id, 10)
				}

				w.edit(func() { w.tables["a"].columns = []string{"id", "n", "added"} })
				w.send()
				w.start()
				minutes(3)
			}

			w.edit(func() { w.tables["a"].Opaque = []string{"added"} })
			w.addColumn("a", capture.String, map[int]string{1: `"x"`, 3: `"y"`}, nil)
			snapshot(1)
			snapshot(1, 2)
			w.want("differs:a", "a")

			snapshot(1, 2, 3, 4)
			w.want("", "")

			snapshot(1)
			w.edit(func() { w.tables["a"].Stamp = "rewritten" })
			minutes(3)
			w.want("", "")

			w.edit(func() { w.tables["a"].rows[2] = 7 })
			expect.Prints(w.T, w.verify("a", nothing).Keys, "[{different id=2 [n]}]")
		})
	}
}
