package source

import (
	"encoding/json"
	"fmt"
	"slices"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/privacy/bans"
	"sluice.io/sluice/worker/source/rowdiff"
)

// repairRig mirrors the table a with the ids 1 to 12, and repairs it by difference.
type repairRig struct {
	*rig
	to Silver
}

func newRepairRig(t *testing.T, keyed bool, keys map[string]string) repairRig {
	t.Parallel()
	r, to := mirrorTo(t, keyed, 0, keys)
	r.do(func() { r.sinks = []*config.Sink{to.Sink} })
	r.db.insert("a", 12)
	r.verify(to) // it waits for silver
	return repairRig{r, to}
}

// cascade changes the table a. The log only shows that this may have happened.
func (d *simDB) cascade(change func(*simTable)) {
	d.alter("a", func(t *simTable) {
		change(t)
		d.record(simChange{kind: capture.Cascaded, table: "a", reason: "a parent was deleted"})
	})
}

// dropPartition removes the first row of the table a.
func (d *simDB) dropPartition() {
	d.alter("a", func(t *simTable) {
		t.slots[0] = nil
		d.record(simChange{kind: capture.Altered, table: "a", reason: "a partition was dropped", onlyRows: true})
	})
}

// scramble deletes the rows 1 and 2, updates 3, and inserts 100.
func scramble(t *simTable) {
	t.slots[0] = nil
	t.slots[1] = &simRow{100, 0, "new"}
	t.slots[2] = &simRow{t.slots[2].id, 7, "changed"}
}

func (r repairRig) repair() capture.Repair {
	r.t.Helper()
	result, err := r.owner.RepairRows(r.ctx(), "public.a", []Silver{r.to}, time.Hour)
	r.must(err)
	return result
}

func (r repairRig) expectRepair(events int) {
	r.t.Helper()
	result := r.repair()
	r.expect("the events and the obstacle", []any{result.Sent, result.Obstacle}, []any{events, ""})
	r.expect("the pending repair", r.status("a").PendingRepair, "")
	r.expect("the rows that still differ", r.verify(r.to).Keys, []string{})
}

// records passes on the records of the topic, those of each key in their order.
func (r repairRig) records(each func(rec *connectors.Record, id int)) {
	ends, err := r.real.AllOffsets(r.ctx(), "s1.public.a")
	r.must(err)

	for partition, o := range ends {
		r.must(r.real.Scan(r.ctx(), "s1.public.a", partition, o.Start, o.End, func(records []connectors.Record) error {
			for i := range records {
				var key struct{ Payload jsonRow }
				if json.Unmarshal(records[i].Key, &key) == nil {
					each(&records[i], key.Payload.ID)
				}
			}
			return nil
		}))
	}
}

// expectTrueTopic checks that a compacted topic would have the keys of the database.
func (r repairRig) expectTrueTopic() {
	r.t.Helper()
	exists := map[int]bool{}
	r.records(func(rec *connectors.Record, id int) { exists[id] = rec.Value != nil })
	for id, inTopic := range exists {
		if inTopic != locked(r.world, func() bool { return r.db.tables["a"].slotOf(id) >= 0 }) {
			r.t.Errorf("the last record of row %d contradicts the database", id)
		}
	}
}

func TestARepairSendsOnlyTheRowsThatDiffer(t *testing.T) {
	for name, keys := range map[string]map[string]string{
		"current rows": nil,
		"history":      {"silver.scd.type": "2"},
		"soft deletes": {"silver.delete.mode": "soft"},
		"a masked key": {"silver.columns.mask": "id,big", "silver.columns.mask.salt": "0123456789abcdef"},
		"a filter":     {"silver.filter": "after.n != 7"},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRepairRig(t, true, keys)
			r.db.update("a", 1, increment) // its last event omits a value
			r.db.cascade(scramble)
			r.expectRepair(4)
			r.expectTrueTopic()
		})
	}
}

func TestARepairCountsEqualRows(t *testing.T) {
	r := newRepairRig(t, false, nil)
	r.db.cascade(func(t *simTable) { copy(t.slots, []*simRow{nil, {9, 0, "twice"}, {9, 0, "twice"}}) })
	r.expectRepair(3 + 2)

	r.db.alter("a", func(t *simTable) { t.slots[1] = nil })
	r.expect("the obstacle for a difference without a known cause", r.repair().Obstacle, "the table has no key")
}

func TestARepairLeavesRowsAloneThatChangeMeanwhile(t *testing.T) {
	r := newRepairRig(t, true, nil)
	r.db.cascade(scramble)
	r.before("Read", 1, func() {
		r.db.commit(func() { r.db.insertRow("a", simRow{1, 5, "again"}) })
		r.db.delete("a", 100)
		r.db.update("a", 3, increment) // it omits the value that silver lacks
		r.awaitPosition()
	})

	r.expect("the events", r.repair().Sent, 1)
	r.expectTrueTopic()
	r.expect("another repair is pending", r.status("a").PendingRepair != "", true)
	r.expectRepair(1)

	r.before("Read", 1, func() {
		r.db.cascade(func(t *simTable) { t.slots[8] = nil })
		r.awaitPosition()
	})
	r.repair()
	r.expect("the repair for a cascade after the cut", r.status("a").PendingRepair, "a parent was deleted")
	r.expectRepair(1)

	r.db.cascade(func(t *simTable) { t.put(simRow{200, 0, "truncated"}) })
	r.before("Read", 1, func() {
		r.db.truncate("a")
		r.awaitPosition()
	})
	r.expectRepair(0)
}

func TestRepairsAndCopiesTakeEffectWhileTheLogStandsStill(t *testing.T) {
	r := newRepairRig(t, true, nil)
	set := func(row *simRow) { r.do(func() { r.db.tables["a"].slots[0] = row }) }
	for _, row := range []*simRow{{1, 1, "a"}, nil, {1, 2, "b"}} {
		set(row)
		r.expectRepair(1)
		r.killAndStart()
	}

	set(&simRow{1, 3, "c"})
	r.snapshot("a")
	r.expect("the rows that differ after a copy", r.verify(r.to).Keys, []string{})
}

func TestARepairDoesNotBringErasedValuesBack(t *testing.T) {
	r := newRepairRig(t, true, nil)
	r.db.delete("a", 5)
	r.verify(r.to)
	banned := bans.New()
	r.records(func(rec *connectors.Record, id int) {
		if id == 1 || id == 5 {
			banned.BanKey(rec.Key, "", time.Now())
		}
	})

	r.must(banned.Save(r.ctx(), r.to.Lake, "s1.public.a", "erasure"))
	r.db.cascade(func(t *simTable) {
		scramble(t)
		t.put(simRow{5, 0, "erased"})
	})
	result := r.repair()
	r.expect("the result", []any{result.Sent, result.Erased, result.Obstacle}, []any{3, 1, ""})
	r.expect("the rows that are left to the erasure", r.verify(r.to).Keys,
		slices.Concat(difference("extra", "id=1"), difference("missing", "id=5")))
}

func TestARowThatSilverHasUnderAnotherKeyIsNotDeleted(t *testing.T) {
	r := newRepairRig(t, true, map[string]string{"silver.keys": "id,n"})
	r.db.cascade(func(t *simTable) { t.slots[5] = nil })
	r.expectRepair(1)
	r.db.cascade(scramble)
	result := r.repair()
	r.expectText(result.Obstacle, "under another key")
	r.expect("the events", result.Sent, 0)
}

func TestRowsWhoseEventsHaveExpiredNeedACopy(t *testing.T) {
	r := newRepairRig(t, true, nil)
	feed, err := delta.Open(r.ctx(), r.to.Lake, r.to.Sink.BronzeTable("s1.public.a"))
	r.must(err)
	snapshot, err := feed.Snapshot(r.ctx())
	r.must(err)
	_, err = bronze.Expire(r.ctx(), snapshot, "s1.public.a", time.Now().Add(time.Hour), map[int32]int64{0: 100, 1: 100})
	r.must(err)
	r.db.dropPartition()
	r.expect("the obstacle", r.repair().Obstacle, errNoRecord)
	r.expect("the pending repair", r.status("a").PendingRepair, "a partition was dropped")
}

func TestAMarkLeavesOutATableUntilItsPartitionIsRepaired(t *testing.T) {
	r := newRepairRig(t, true, nil)
	leftOut := func() string {
		m, err := r.owner.Mark(r.ctx(), r.to.Sink.Name, false)
		r.must(err)
		return m.LeftOut["s1.public.a"].Reason
	}

	r.db.dropPartition()
	r.awaitPosition()
	r.expectText(leftOut(), "waits for the repair")
	r.expectRepair(1)
	r.expect("the reason after the repair", leftOut(), "")
}

// runWithSink is like run, with a sink that is only configured.
func (r *rig) runWithSink(settings ...string) {
	r.sinks = []*config.Sink{r.idleSink(settings...).Sink}
	r.run()
}

func TestADroppedPartitionIsCopiedOnlyIfItCannotBeRepaired(t *testing.T) {
	for key, value := range map[string]string{"silver.snapshot.sweep": "false", "silver.filter": "after.n > 0"} {
		simulateCase(t, key, func(r *rig) {
			r.runWithSink(key, value)
			r.db.dropPartition()
			r.expectEqual()
		})
	}

	simulateCase(t, "the sink goes before the repair", func(r *rig) {
		r.runWithSink()
		r.db.dropPartition()
		r.settle()
		r.killAndStart()
		r.settle()
		r.expect("the copies and the repair", []any{r.copies("a"), r.status("a").PendingRepair}, []any{1, "a partition was dropped"})
		r.do(func() { r.sinks = nil })
		r.expectEqual()
	})
}

func TestARepairThatIsOverdueIsANotice(t *testing.T) {
	simulate(t, func(r *rig) {
		r.runWithSink()
		r.db.cascade(scramble)
		r.sleep(overdueAfter - time.Minute)
		r.expect("the notices", r.kinds(), []string{})
		r.expectText(r.awaitNotice(kindStale).Text, "a parent was deleted", "verify.time.percent")
		r.snapshot("a")
		r.expectEqual()
		r.awaitNoNotice()
	})
}

func TestOtherForeignKeysOrderARepair(t *testing.T) {
	simulate(t, func(r *rig) {
		r.db.findings = []capture.Finding{{Table: simID("a"), Warning: true, Cascades: "one"}}
		r.runWithSink()
		r.expect("the notice is information", r.awaitNotice(kindWarning).Information, true)
		r.expect("the repair of a new table", r.status("a").PendingRepair, "")
		r.owner.kill()
		r.db.findings = nil
		r.start()
		r.settle()
		r.expect("the repair", r.status("a").PendingRepair, "its foreign keys have changed")
	})
}

func TestTheStoredStateOfRepairsIsReadForever(t *testing.T) {
	const stored = `{"topic":"t","suspect":{"reason":"why","since_ms":7,"certain":true},"cascades":"0a1b2c3d","repaired":9}`
	var state tableState
	if err := json.Unmarshal([]byte(stored), &state); err != nil {
		t.Fatal(err)
	}
	if state.repairState != (repairState{suspicion{"why", 7, true, false, ""}, "0a1b2c3d", 9}) || string(marshal(state)) != stored {
		t.Errorf("got %+v", state)
	}
}

func TestOnlyCertaintyReplacesTheReasonOfASuspicion(t *testing.T) {
	t.Parallel()

	s, b := sessionWith(t), tableWith("id")
	for i, want := range []string{"0", "0", "2", "2"} {
		s.suspect(b, fmt.Sprint(i), i >= 2)
		expect.Equal(t, b.Suspect.Reason, want, i)
	}
}

func TestAKeyOfSeveralRowsIsReportedAsShared(t *testing.T) {
	t.Parallel()

	p := &patch{hasher: rowdiff.Hasher{Key: []int{0}}, upserts: map[uint64]upsert{}}
	for i, rows := range []int64{1, 2, 1} {
		p.planKey(uint64(i), [2]rowdiff.Tally{rowdiff.InDatabase: {Rows: rows}})
		expect.Equal(t, p.found.SharedKeys, i > 0, i)
	}
}

func TestATableIsNotRepairedIfAnySinkMaySplitItsTopic(t *testing.T) {
	t.Parallel()

	for path, want := range map[string]bool{"other/${topic}": true, "other/${table}": false} {
		s := sessionWith(t, "", "silver.path="+path)
		s.Verified = true
		expect.Equal(t, s.repairable(tableWith("id")), want, path)
	}
}
