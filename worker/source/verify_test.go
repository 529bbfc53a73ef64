package source

import (
	"context"
	"reflect"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/worker/privacy/bans"
	"sluice.io/sluice/worker/source/rowdiff"
)

// StartSink runs a sink for a topic with two partitions until the test ends. sink_test.go sets it.
var StartSink func(t *testing.T, servers, topic string, keys map[string]string) Silver

// mirror starts a source of the table a and a sink, and returns the function that compares them.
func mirror(t *testing.T, keyed bool, rows int, keys map[string]string) (*rig, func() capture.Verdict) {
	r, to := mirrorTo(t, keyed, rows, keys)
	return r, func() capture.Verdict { return r.verify(to) }
}

func (r *rig) verify(to Silver) capture.Verdict {
	r.t.Helper()
	verdict, err := r.owner.Verify(r.ctx(), "public.a", to)
	r.must(err)
	return verdict
}

func mirrorTo(t *testing.T, keyed bool, rows int, keys map[string]string) (*rig, Silver) {
	r, servers := newRealRig(t)
	r.options.Readers = 2
	r.options.KeySchemas, r.options.ValueSchemas = true, true

	// Silver waits a minute for a partition that has no row of a copy's last cut. So one cut copies the whole table, however slow the
	// machine is, and the name is fixed: it is in the schema of each key, and thus decides the key's partition.
	r.options.Hold = time.Minute
	r.options.Name = "s1"
	r.options.TopicPrefix = "s1"
	r.db.create("a", keyed, rows)
	r.db.busy = 10 * min(rows, 1)
	r.start()
	r.settle()
	return r, StartSink(t, servers, r.options.Topic(simID("a")), keys)
}

func TestSilverEqualsTheDatabaseWhileBothAreWritten(t *testing.T) {
	for name, keys := range map[string]map[string]string{
		"current rows": nil,
		"without key":  nil,
		"history":      {"silver.scd.type": "2"},
		"soft deletes": {"silver.delete.mode": "soft"},
		"load time":    {"silver.load.time": "true"},
		"variables":    {"silver.path": "silver/${schema}/${table}"},
		"some columns": {"silver.columns.exclude": "big", "silver.filter": "after.id % 2 == 0"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r, verify := mirror(t, name != "without key", 40, keys)
			stop, stopped := make(chan struct{}), make(chan struct{})
			go func() {
				defer close(stopped)
				for {
					select {
					case <-stop:
						return
					case <-time.After(5 * time.Millisecond):
						r.db.transact()
					}
				}
			}()
			defer func() { close(stop); <-stopped }()

			for range 2 {
				if v := verify(); !v.Equal() {
					t.Fatalf("%+v", v)
				}
				if err := r.owner.Snapshot(r.ctx(), []string{"public.a"}); err != nil {
					t.Fatal(err)
				}
			}
		})
	}
}

func TestVerifyNamesTheKeysThatDiffer(t *testing.T) {
	t.Parallel()
	r, verify := mirror(t, true, 0, nil)
	if v := verify(); !v.Equal() || v.Rows != 0 {
		t.Fatalf("an empty table: %+v", v)
	}

	a := r.db.tables["a"]
	r.db.insert("a", 5)
	if v := verify(); !v.Equal() || v.Rows != 5 {
		t.Fatalf("%+v", v)
	}

	r.db.do(func() { // none of this is in the log
		a.slots[0] = &simRow{1, 0, "big2"}
		a.slots[1] = &simRow{2, 0, "big1"}
		a.slots[2] = &simRow{10, 0, "new"}
		r.db.end += 2
	})

	v := verify()
	want := []capture.Difference{{Kind: "different", Key: "id=1", Columns: []string{"big"}},
		{Kind: "different", Key: "id=2", Columns: []string{"big"}}, {Kind: "extra", Key: "id=3"}, {Kind: "missing", Key: "id=10"}}
	if !reflect.DeepEqual(v.Keys, want) || v.Missing != 1 || v.Extra != 1 || v.Different != 2 || v.Partial ||
		v.Repair != "sluice source snapshot "+r.options.Name+" public.a" {
		t.Fatalf("%+v", v)
	}
	if err := r.owner.Snapshot(r.ctx(), []string{"public.a"}); err != nil {
		t.Fatal(err)
	}
	if v := verify(); !v.Equal() {
		t.Errorf("after the repair: %+v", v)
	}
}

func TestAValueThatSilverCannotStoreIsNeverEqual(t *testing.T) {
	for name, c := range map[string]struct {
		big   string
		keys  map[string]string
		equal bool
	}{
		"rescued":                     {"SW1A 1AA", map[string]string{"silver.columns.types": "big:long"}, false},
		"changed by the source":       {"NaN", nil, false},
		"in a column that is omitted": {"NaN", map[string]string{"silver.columns.exclude": "big"}, true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r, verify := mirror(t, true, 0, c.keys)
			r.db.do(func() {
				r.db.tables["a"].put(simRow{1, 0, c.big})
				r.db.end += 2
			})

			r.must(r.owner.Snapshot(r.ctx(), []string{"public.a"}))
			v := verify()
			r.expect("the tables are equal", v.Equal(), c.equal)
			if !c.equal {
				r.expect("the verdict", []any{v.Different, v.OnlyUnfit, v.Keys}, []any{1, true, difference("different", "id=1", "big")})
				r.expect("the repair", v.Repair, "sluice connector notices lake; sluice connector notices s1")
			}
		})
	}
}

func TestAColumnThatSilverDoesNotHaveIsADifference(t *testing.T) {
	t.Parallel()
	r, to := mirrorTo(t, true, 3, map[string]string{"silver.columns.exclude": "big"})
	r.do(func() { r.db.busy = 0 })
	r.expect("the missing columns, while the sink excludes one", r.verify(to).MissingColumns, []string{})

	sink := *to.Sink
	sink.SilverColumnsExclude = nil
	to.Sink = &sink
	r.expect("the missing columns", r.verify(to).MissingColumns, []string{"big"})

	r.do(func() {
		r.db.tables["a"].slots = nil
		r.db.end += 2
	})
	r.must(r.owner.Snapshot(r.ctx(), []string{"public.a"}))
	v := r.verify(to)
	r.expect("the verdict on an empty table", []any{v.Equal(), v.Rows, v.Extra, v.MissingColumns}, []any{false, 0, 0, []string{"big"}})
}

func TestATableThatHasNeverHadRowsIsEqualWithoutItsColumns(t *testing.T) {
	t.Parallel()
	r, to := mirrorTo(t, true, 0, map[string]string{"silver.path": "silver/a"})
	r.must(r.owner.Snapshot(r.ctx(), []string{"public.a"})) // It sends a truncate.
	r.await("the silver table", func() bool {
		_, err := delta.Open(r.ctx(), to.Lake, "silver/a")
		return err == nil
	})

	if v := r.verify(to); !v.Equal() {
		t.Errorf("both are empty: %+v", v)
	}
}

func TestVerifyAdvisesNoSnapshotForAWrongKey(t *testing.T) {
	t.Parallel()
	r, verify := mirror(t, true, 5, map[string]string{"silver.keys": "n"})
	r.db.do(func() {
		r.db.busy = 0
		r.db.tables["a"].put(simRow{1001, -1, "one"})
		r.db.tables["a"].put(simRow{1002, -1, "two"})
	})

	if v := verify(); !v.SharedKeys || !strings.HasSuffix(v.Repair, "silver.keys=COLUMNS") {
		t.Errorf("%+v", v)
	}
}

func TestVerifyWarnsThatMissingRowsMayBeErased(t *testing.T) {
	t.Parallel()
	r, to := mirrorTo(t, true, 5, nil)
	r.db.do(func() {
		r.db.busy = 0
		r.db.tables["a"].put(simRow{1001, 0, "unlogged"})
	})
	r.expect("the warning without an erasure", r.verify(to).MayBeErased, false)
	r.must(bans.New().Save(r.ctx(), to.Lake, r.options.Topic(simID("a")), "erasure"))
	r.expect("the warning after an erasure", r.verify(to).MayBeErased, true)
}

// Silver has the column's values here, so it is equal as long as the comparison uses those of the database.
func TestVerifyExpectsNULLOnlyInAColumnThatIsErasedForCertain(t *testing.T) {
	t.Parallel()
	r, to := mirrorTo(t, true, 5, nil)
	r.do(func() { r.db.busy = 0 })
	verdict := r.verify(to)
	r.expect("equal without a ban", verdict.Equal(), true)

	for _, isConfirmed := range []bool{false, true} {
		ban := bans.ColumnBan{Names: []string{"big"}, Inherited: "pin", Confirmed: isConfirmed}
		r.must(ban.Save(r.ctx(), to.Lake, r.options.Topic(simID("a")), "erasure"))
		verdict = r.verify(to)
		r.expect("equal", verdict.Equal(), !isConfirmed)
	}
}

func TestVerifyCountsEqualRows(t *testing.T) {
	t.Parallel()
	r, verify := mirror(t, false, 20, nil)
	r.db.do(func() {
		r.db.busy = 0
		r.db.tables["a"].put(simRow{1, 0, "same"})
		r.db.tables["a"].put(simRow{1, 0, "same"})
	})

	if v := verify(); v.Missing != 2 || v.Extra != 0 || len(v.Keys) != 1 || v.Keys[0].Key != `id=1, n=0, big="same"` {
		t.Fatalf("%+v", v)
	}

	// The second copy is at the position of the first.
	for range 2 {
		if err := r.owner.Snapshot(r.ctx(), []string{"public.a"}); err != nil {
			t.Fatal(err)
		}
		if v := verify(); !v.Equal() {
			t.Errorf("after the repair: %+v", v)
		}
	}
}

func TestVerifyComparesOneMomentWhateverHappensMeanwhile(t *testing.T) {
	t.Parallel()
	r, to := mirrorTo(t, true, 6, nil)
	r.do(func() { r.db.busy = 0 })
	rows := len(locked(r.world, r.db.tables["a"].rows))
	r.verify(to)
	expect := func(what string, cuts int) {
		t.Helper()
		before := r.count("Cut")
		v := r.verify(to)
		r.expect(what, []any{v.Equal(), v.Rows, v.Table, v.Path, v.Repair},
			[]any{true, rows, "public.a", to.Sink.SilverTable("s1.public.a"), ""})
		if n := r.count("Cut") - before; n < cuts {
			t.Errorf("%s: %d cuts were made, and %d are needed", what, n, cuts)
		}
	}

	// A comparison asks for the ends of the topic before its cut, after it, and when silver has reached them.
	const afterCut, afterSilver = 2, 3

	r.before("Offsets", afterCut, func() {
		read := r.count("Next")
		r.db.insert("a", 1)
		r.await("the change", func() bool { return r.count("Next") > read })
	})
	expect("a change after the cut", 1)
	rows++

	r.before("Offsets", afterSilver, func() {
		opened := r.count("Open")
		r.failAt("Tables", 1, errLost)
		r.await("the next session", func() bool { return r.count("Open") > opened })
	})
	expect("a new session, which holds nothing back", 2)

	r.before("Offsets", afterSilver, func() {
		r.must(r.real.Scan(r.ctx(), "s1.public.a", 0, 0, 1, func(records []connectors.Record) error {
			return r.real.Produce(r.ctx(), records)
		}))
	})
	expect("a record that a former owner repeats", 2)

	r.failAt("Cut", 1, errBlocked)
	r.failAt("Scan", 1, capture.ErrVoid)
	expect("a blocked cut and a void one", 3)

	r.before("Cut", 1, func() { r.db.exchangePartition("a") })
	expect("a change that orders a copy", 3)

	r.failAt("Read", 2, errLost)
	_, err := r.owner.Verify(r.ctx(), "public.a", to)
	r.expect("the error of a read", err, errLost)
}

func TestAComparisonInTheBackgroundHasATimeLimit(t *testing.T) {
	t.Parallel()
	r, to := mirrorTo(t, true, 6, nil)
	v, busy, err := r.owner.VerifyInBackground(r.ctx(), "public.a", to, time.Hour)
	r.expect("the result within the limit", []any{v.Equal(), busy > 0, err}, []any{true, true, nil})
	_, busy, err = r.owner.VerifyInBackground(r.ctx(), "public.a", to, time.Nanosecond)
	r.expect("the result beyond the limit", []any{busy > 0, err}, []any{true, rowdiff.ErrReadTimeout})
}

// idleSink returns a sink that does not run, so that its lake stays empty.
func (r *rig) idleSink(more ...string) Silver {
	props := map[string]string{"name": "lake", "connector.class": "LakehouseSink", "topics": "db.public.a", "lake.url": "mem://lake"}
	for i := 0; i < len(more); i += 2 {
		props[more[i]] = more[i+1]
	}
	sink, err := config.Parse(props, config.Defaults{})
	r.must(err)
	return Silver{Sink: sink, Lake: mem.New("lake")}
}

func TestVerifySaysWhyItCannotCompare(t *testing.T) {
	verify := func(r *rig, to Silver) error {
		_, err := r.owner.Verify(r.ctx(), "public.a", to)
		return err
	}

	simulateCase(t, "there is no such table", func(r *rig) {
		r.start()
		r.expectInvalid(verify(r, r.idleSink()), "has no table public.a")
	})
	simulateCase(t, "there is no silver table", func(r *rig) {
		r.run()
		r.expectText(verify(r, r.idleSink("silver.enabled", "false")), "connector lake has no silver table for topic db.public.a")
	})

	simulateCase(t, "silver does not catch up", func(r *rig) {
		r.run()
		r.expectText(verify(r, r.idleSink()), "has not caught up with topic db.public.a within "+rowdiff.MaxSilence.String(),
			"sluice connector status lake")
	})

	simulateCase(t, "the caller gives up", func(r *rig) {
		r.run()
		_, err := r.owner.Verify(r.ctxFor(rowdiff.MaxSilence-time.Second), "public.a", r.idleSink())
		r.expect("the error", err, context.DeadlineExceeded)
	})

	simulateCase(t, "the table cannot be copied", func(r *rig) {
		r.run()
		r.refuse("Cut", errBlocked)
		r.db.addDefault("a")
		r.expectInvalid(verify(r, r.idleSink()), "table public.a cannot be copied", errBlocked.Text, errBlocked.Repair)
		r.expect("the attempts to copy", r.count("Cut"), 1+blockedAfter)
	})

	simulateCase(t, "all cuts are blocked", func(r *rig) {
		r.run()
		r.refuse("Cut", errBlocked)
		r.expect("the error", verify(r, r.idleSink()), errBlocked)
		var waits []time.Duration
		for _, c := range r.db.cutRequests()[1:] {
			waits = append(waits, c.wait/usualPace.cut)
		}
		r.expect("the waits of the cuts, as multiples of the first", waits, []time.Duration{1, 2, 4, 8, 16})
		r.expect("the failures", r.watch.get().failures, []string{})
	})

	for _, call := range []string{"Cut", "Scan", "Range", "Offsets"} {
		simulateCase(t, "the call "+call+" fails", func(r *rig) {
			r.run()
			r.refuse(call, errLost)
			r.expect("the error", verify(r, r.idleSink()), errLost)
			r.expect("the cuts", r.count("Cut"), 1+1)
		})
	}

	simulateCase(t, "the log fails before the cut", func(r *rig) {
		r.run()
		r.before("Cut", 1, func() { r.db.insert("a", 1) })
		r.failAt("Next", 1, errLost)
		r.expect("the error", verify(r, r.idleSink()), errLost)
		r.expectEqual()
		r.expect("the failures", r.watch.get().failures, []error{errLost})
	})
}

func TestVerifyTriesAgainWhenTheLogIsFarBehind(t *testing.T) {
	simulate(t, func(r *rig) {
		r.db.create("a", true, 0)
		r.db.create("b", true, 0)
		r.start()
		r.settle()
		r.before("Cut", 1, func() {
			r.do(func() { r.db.stallAt = 1 })
			r.db.insert("b", 1)
		})

		r.before("Cut", 2, func() { r.do(func() { r.db.stallAt = 0 }) })
		v := r.verify(r.idleSink())
		r.expect("the verdict", []any{v.Equal(), v.Table}, []any{true, "public.a"})
		r.expect("the failures", r.watch.get().failures, []string{})
	})
}

func TestAComparisonHoldsBackTheRecordsOfItsTable(t *testing.T) {
	for name, change := range map[string]func(*rig){
		"a change": func(r *rig) { r.db.insert("a", 1) },
		"a copy":   func(r *rig) { r.snapshot("a") },
	} {
		simulateCase(t, name, func(r *rig) {
			r.db.create("b", true, 1)
			r.run()
			r.before("Cut", 1, func() { r.db.insert("a", 1) })
			release := make(chan struct{})
			v := &verification{Source: r.owner.Source, id: simID("a")}
			cut, err := v.cut(r.ctx(), time.Second, release)
			r.must(err)
			defer cut.Close()

			r.expect("the operations up to the cut", r.ops("a"), "rrrrrc")
			r.db.insert("b", 1)
			r.awaitPosition()

			change(r)
			r.sleep(time.Second)
			before := r.watch.get()
			r.sleep(5 * usualPace.idle)
			r.expect("the records that were sent meanwhile", r.owner.Status().Events, 1+5+2)
			if r.watch.get().steps == before.steps {
				t.Error("a source that waits for a comparison looks stalled to the watchdog")
			}

			close(release)
			r.expectEqual()
		})
	}
}

func TestASourceThatWaitsForAComparisonCanBeStopped(t *testing.T) {
	simulate(t, func(r *rig) {
		r.run()
		v := &verification{Source: r.owner.Source, id: simID("a")}
		cut, err := v.cut(r.ctx(), time.Second, make(chan struct{}))
		r.must(err)
		defer cut.Close()

		r.db.insert("a", 1)
		r.sleep(time.Second)
		r.owner.stop()
		r.start()
		r.expectEqual()
	})
}
