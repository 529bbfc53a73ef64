package source

import (
	"strconv"
	"testing"
	"time"

	"sluice.io/sluice/connectors/capture"
)

// oweARow starts a copy of the table a, and refuses all cuts after the first. The row 9 then moves into the range that was read, by an
// update that omits its large value. The result is the position before that update.
func (r *rig) oweARow() capture.Position {
	r.t.Helper()
	r.createForManyCuts("a", 9)
	r.before("Cut", 2, func() { r.refuse("Cut", errBlocked) })
	r.start()
	r.awaitCalls("Cut", 2)
	before := r.db.endPosition()
	r.db.moveToFront("a")
	r.await("the update", func() bool { return r.ops("a") == "rrrdu" || r.ops("a") == "rrrud" })
	return before
}

func TestThePositionStaysBehindWhileARowIsOwed(t *testing.T) {
	for name, interrupt := range map[string]func(*rig){
		"the owner goes on":        func(*rig) {},
		"the owner is killed":      (*rig).killAndStart,
		"the owner is stopped":     func(r *rig) { r.reconfigure(func(*capture.Options) {}) },
		"the row cannot be read":   func(r *rig) { r.failAt("ReadRef", 1, errLost) },
		"a range cannot be read":   func(r *rig) { r.failAt("Read", 1, errLost) },
		"the row is updated again": func(r *rig) { r.db.update("a", 9, increment) },
		"the row gets another key": func(r *rig) { r.db.update("a", 9, func(row *simRow) { row.id = 90 }) },
		"the row is deleted":       func(r *rig) { r.db.delete("a", 9) },
	} {
		simulateCase(t, name, func(r *rig) {
			before := r.oweARow()
			r.db.insert("a", 1)
			r.sleep(2 * usualPace.idle)
			r.expect("the stored position", *r.storedHead().Position, before)
			r.expect("the confirmed position", locked(r.world, func() uint64 { return r.db.oldest }), before.Commit)
			interrupt(r)
			r.allow("Cut")
			r.expectEqual()
			r.expect("the times that the row 3 was copied", r.timesCopied("a", 3), 1)
		})
	}
}

func (r *rig) timesCopied(table string, id int) (n int) {
	for _, e := range r.events(table) {
		if e.op == "r" && e.after.ID == id {
			n++
		}
	}
	return n
}

func TestThePositionMovesOnOnceTheOwedRowIsRead(t *testing.T) {
	simulate(t, func(r *rig) {
		r.oweARow()
		r.allow("Cut")
		r.blockAt("Cut", 2)
		r.awaitCalls("Cut", 2)
		r.expect("the state", r.status("a").State, "copying")
		r.expect("the stored position", *r.storedHead().Position, r.db.endPosition())
		r.expect("the owed rows that were read", r.count("ReadRef"), 1)
	})
}

func TestOnlyOmittedValuesDuringACopyAreOwed(t *testing.T) {
	simulate(t, func(r *rig) {
		r.createForManyCuts("a", 9)
		r.before("Cut", 1, func() { r.db.moveToFront("a") })
		r.before("Cut", 2, func() {
			r.db.update("a", 2, func(row *simRow) { row.big = "new" })
			r.db.insert("a", 1)
		})

		r.start()
		r.settle()
		r.db.moveToFront("a")
		r.expectEqual()
		r.expect("the owed rows that were read", r.count("ReadRef"), 0)
	})
}

func TestACopyStartsAgainRatherThanHoldThePositionForLong(t *testing.T) {
	simulateCase(t, "its cuts keep failing", func(r *rig) {
		r.oweARow()
		r.awaitPosition()
		r.expect("the cuts", r.count("Cut"), 1+maxDoublings+1)
		r.allow("Cut")
		r.expectEqual()
	})

	simulateCase(t, "the row cannot be found again", func(r *rig) {
		r.db.withoutRefs = true
		r.oweARow()
		r.sleep(usualPace.idle + time.Second)
		r.expect("the stored position", *r.storedHead().Position, r.db.endPosition())
		r.allow("Cut")
		r.expectEqual()
	})

	simulateCase(t, "but not if it owes nothing", func(r *rig) {
		r.createForManyCuts("a", 8)
		r.before("Cut", 2, func() { r.refuse("Cut", errBlocked) })
		r.start()
		r.awaitCalls("Cut", 2*maxDoublings)
		r.allow("Cut")
		r.expectEqual()
		r.expect("the times that the row 2 was copied", r.timesCopied("a", 2), 1)
	})

	t.Run("too many rows are owed", func(t *testing.T) {
		a := &table{Copy: "why", Cursor: "7"}
		r := &session{dirty: map[capture.TableID]bool{}}
		for i := range maxRefs {
			r.remember(a, strconv.AppendInt(nil, int64(i), 10))
		}

		if a.Cursor != "7" || r.refs != maxRefs {
			t.Fatalf("at the limit the cursor is %q, and %d rows are owed", a.Cursor, r.refs)
		}
		r.remember(a, []byte("one more"))
		if a.Copy != "why" || a.Cursor != "" || r.refs != 0 {
			t.Errorf("beyond the limit the state is %+v, and %d rows are owed", a.tableState, r.refs)
		}
	})
}

func TestOneCutReadsTheOwedRowsOfAllTables(t *testing.T) {
	simulate(t, func(r *rig) {
		r.createForManyCuts("b", 12)
		r.createForManyCuts("c", 12)
		r.db.create("a", true, 3)

		// Each of b and c gets a cursor, and is then put off.
		r.failAt("Scan", 1, errBlocked)
		r.failAt("Scan", 3, errBlocked)
		r.before("Cut", 5, func() { r.refuse("Cut", errBlocked) })
		r.start()
		r.awaitState("b", "copying")
		r.awaitState("c", "copying")
		r.db.moveToFront("b")
		r.db.moveToFront("c")
		r.owner.stop()

		r.allow("Cut")
		r.blockAt("Cut", 2)
		before := []int64{r.status("b").Rows, r.status("c").Rows}
		r.start()
		r.awaitCalls("Cut", 2)
		after := []int64{r.status("b").Rows, r.status("c").Rows}
		r.expect("the rows, since only the first table gets a range", after, []int64{before[0] + 3, before[1]})
		cuts := r.db.cutRequests()
		r.expect("the order of the next cut", cuts[len(cuts)-1].tables[2], simID("a"))
		r.expect("the owed rows that were read", r.count("ReadRef"), 2)
		r.expect("the stored position", *r.storedHead().Position, r.db.endPosition())
		r.killAndStart()
		r.expectEqual()
	})
}
