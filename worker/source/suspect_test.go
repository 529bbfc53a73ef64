package source

import (
	"strings"
	"testing"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/internal/testkit/expect"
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
		r.expectText(n.Text, "First reconnect")
		r.expectText(n.Repair, "only after the first step", "sluice connector put s1 --patch verify.interval.ms=604800000")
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

// skipRows changes the table a in a way that the log has only in part.
func (d *simDB) skipRows() {
	d.alter("a", func(t *simTable) {
		scramble(t)
		d.record(simChange{kind: capture.Skipped, table: "a", reason: "columns are missing", advice: "close the session"})
	})
}

func TestSkippedRowsAreRepairedByDifference(t *testing.T) {
	r := newRepairRig(t, true, nil)
	r.db.skipRows()
	n := r.awaitNotice(kindStatement)
	r.expectText(n.Text, "public.a", "columns are missing", "First close the session")
	r.expectText(n.Repair, "in the background")
	r.await("the pending repair", func() bool { return r.status("a").RepairBacksOff })
	r.expectRepair(4)
}

func TestWithoutRepairsSkippedRowsMakeOnlyTheirTableStale(t *testing.T) {
	simulate(t, func(r *rig) {
		r.incomplete = true
		r.unverified = true
		r.setSink()
		r.db.create("a", true, 5)
		r.db.create("b", true, 1)
		r.start()
		r.settle()

		r.db.skipRows()
		r.expectText(r.awaitNotice(kindStatement).Repair, "sluice source snapshot shop public.a")
		r.settle()
		r.killAndStart()
		r.settle()
		r.expectText(r.awaitNotice(kindStale).Text, "its rows: columns are missing", "First close the session")
		r.snapshot("a")
		r.expectEqual()

		r.unverified = false
		r.killAndStart()
		r.settle()
		r.expect("the other table", []any{r.copies("b"), r.status("b").State, r.status("b").PendingRepair}, "[1 streaming ]")
	})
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
		r.expect("the fix", expect.WithoutAdvice(r.awaitNotice(kindStale).Repair), "sluice source snapshot shop public.a")
		r.expect("verification is offered", strings.Contains(r.awaitNotice(kindStale).Repair, "verify.interval.ms"), false)
		r.snapshot("a")
		r.expectEqual()
		r.expect("the notices", r.kinds(), []string{kindStatement})
	})
}

// logTrigger changes the table a. The log only has a statement that names another table, or none that is captured.
func (d *simDB) logTrigger(named string) {
	d.alter("a", func(t *simTable) {
		scramble(t)
		d.record(simChange{kind: capture.Statement, table: "a", reason: "a statement"})
		d.log[len(d.log)-1].table = named
	})
}

func TestTheWritesOfAnInvisibleTriggerAreRepaired(t *testing.T) {
	r := newRepairRig(t, true, nil)
	r.killAndStart()
	r.settle()
	r.db.logTrigger("uncaptured")
	r.expect("an operator is needed", r.awaitNotice(kindStatement).NeedsAttention(), false)
	r.await("the pending repair", func() bool { return r.status("a").RepairBacksOff })
	r.expectRepair(4)
}

func TestAnInvisibleTriggerNeedsAttentionWithoutVerification(t *testing.T) {
	for _, named := range []string{"b", "uncaptured"} {
		simulateCase(t, named, func(r *rig) {
			r.incomplete = true
			r.unverified = true
			r.setSink()
			r.db.create("a", true, 5)
			r.db.create("b", true, 1)
			r.start()
			r.settle()

			r.db.logTrigger(named)
			n := r.awaitNotice(kindStatement)
			r.expect("an operator is needed", n.NeedsAttention(), true)
			r.expectText(n.Repair, "sluice source verify shop")
			r.settle()
			r.expect("the table goes on", []any{r.copies("a"), r.status("a").State}, "[1 streaming]")

			r.unverified = false
			r.killAndStart()
			r.await("the pending repair", func() bool { return r.status("a").PendingRepair != "" })
		})
	}
}
