package source

import (
	"strings"
	"testing"

	"sluice.io/sluice/internal/capture"
)

// logStatement changes the table a in a session that logs no rows.
func (d *simDB) logStatement(change func(*simTable)) {
	d.alter("a", func(t *simTable) {
		change(t)
		d.record(simChange{kind: capture.Statement, table: "a", reason: "a statement"})
	})
}

func TestALoggedStatementIsRepairedByDifference(t *testing.T) {
	r := newRepairRig(t, true, nil)
	r.db.logStatement(scramble)
	r.expectText(r.awaitNotice(kindStatement).Text, "public.a", "reconnect")
	r.await("the pending repair", func() bool { return r.status("a").RepairBacksOff })
	r.expectRepair(4)
	r.expect("the notices", r.kinds(), []string{kindStatement})
}

func TestALoggedStatementIsRepairedOnceVerificationIsTurnedOn(t *testing.T) {
	r := newRepairRig(t, true, nil)
	r.unverified = true
	r.killAndStart()
	r.db.logStatement(scramble)
	for _, kind := range []string{kindStale, kindStatement} {
		n := r.awaitNotice(kind)
		r.expectText(n.Text, "First reconnect", "Only then take a snapshot", "sluice connector put s1 --patch verify.interval.ms=604800000")
		r.expectText(n.Repair, "sluice source snapshot s1 public.a")
	}

	r.unverified = false
	r.killAndStart()
	r.settle()
	r.await("the pending repair", func() bool { return r.status("a").RepairBacksOff })
	r.expectRepair(4)
	r.expect("the state", r.status("a").State, "streaming")
	r.expect("the notices", r.kinds(), []string{kindStatement})
}

func TestLoggedStatementsNeverRestartACopy(t *testing.T) {
	simulate(t, func(r *rig) {
		r.incomplete = true
		r.createForManyCuts("a", 12)
		r.db.create("b", true, 2)
		for cut := 2; cut <= 4; cut++ {
			r.before("Cut", cut, func() { r.db.logStatement((*simTable).changeAllRows) })
		}

		r.start()
		r.settle()
		r.killAndStart()
		r.db.insert("b", 1)
		r.settle()
		r.expect("the rows, of which one is read again to mark the end", len(r.events("a")), 12+1)
		r.expect("the other table", []any{r.copies("b"), r.status("b").State}, "[1 streaming]")
		r.expectText(r.ops("b"), "c")

		// Without a sink, nothing can be compared.
		r.expect("the fix", r.awaitNotice(kindStale).Repair, "sluice source snapshot shop public.a")
		r.expect("verification is offered", strings.Contains(r.awaitNotice(kindStale).Text, "verify.interval.ms"), false)
		r.snapshot("a")
		r.expectEqual()
		r.expect("the notices", r.kinds(), []string{kindStatement})
	})
}
