package source

import (
	"testing"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/internal/notice"
)

func (r *rig) exclude(expr string) {
	r.reconfigure(func(o *capture.Options) { o.Tables.Exclude = patterns(expr) })
	r.settle()
}

func (r *rig) excludeNothing() {
	r.reconfigure(func(o *capture.Options) { o.Tables.Exclude = nil })
	r.settle()
}

func TestATableThatLeavesTheSelectionIsANoticeUntilItIsBack(t *testing.T) {
	for name, before := range map[string]func(*rig){
		"streaming": func(*rig) {},
		"skipped": func(r *rig) {
			r.db.setProblem("b", &capture.Finding{Text: "no privilege"})
			r.awaitState("b", "skipped")
		},
		"waiting for another copy": func(r *rig) {
			r.refuse("Cut", errBlocked)
			r.snapshot("b")
			r.awaitState("b", "waiting")
		},
	} {
		simulateCase(t, name, func(r *rig) {
			r.incomplete = true
			r.db.create("b", true, 2)
			r.run()
			before(r)
			r.exclude("public.b")
			r.expect("the notices", r.kinds(), []string{kindGone})

			r.owner.kill()
			notice.ClearIf(&r.notices, kindGone, func(notice.Key) bool { return true })
			r.start()
			n := r.awaitNotice(kindGone)
			r.expect("the notice after a restart", []string{n.Table, n.Subject, n.Repair},
				[]string{"db.public.b", "public.b", ""})
			r.expectText(n.Text, "public.b is no longer selected")
			r.db.insert("b", 1)
			r.settle()
			r.expect("the state", r.status("b").State, "gone")
			flushes := r.count("Flush")
			r.settle()
			r.expect("further writes", r.count("Flush"), flushes)

			r.allow("Cut")
			r.db.setProblem("b", nil)
			r.excludeNothing()
			r.expectEqual()
			r.expect("the copies", []int{r.copies("a"), r.copies("b")}, []int{1, 2})
			r.expect("the notices at the end", r.kinds(), []string{})
		})
	}
}

func TestATableThatWasNeverReadLeavesTheSelectionSilently(t *testing.T) {
	simulate(t, func(r *rig) {
		r.run()
		r.refuse("Cut", errBlocked)
		r.db.create("b", true, 2)
		r.awaitState("b", "waiting")
		r.exclude("public.[bc]")
		r.db.create("c", true, 2)
		r.settle()
		r.expect("the notices", r.kinds(), []string{})
		r.expect("the listed tables", len(r.owner.Status().Tables), 1)
		r.expect("the stored tables", len(r.storedTables()), 1)
	})
}

func TestATableThatIsSelectedAgainWithoutACopyIsStale(t *testing.T) {
	simulate(t, func(r *rig) {
		r.incomplete = true
		r.options.SnapshotMode = capture.NoData
		r.run()
		r.exclude("public.a")
		r.expect("the notices", r.kinds(), []string{kindNoTables, kindGone})
		r.excludeNothing()
		r.expect("the notices once it is back", r.kinds(), []string{kindStale})
		r.expect("the reason", r.status("a").Reason, "it was temporarily excluded")
	})
}

// Earlier releases ignore the member absence, and take the table for a dropped one.
func TestAnAbsenceKeepsItsStoredForm(t *testing.T) {
	for why, want := range map[absence]string{
		absentDropped:    `{"topic":"t","gone":true}`,
		absentDeselected: `{"topic":"t","gone":true,"absence":"deselected"}`,
		absentSkipped:    `{"topic":"t","gone":true,"absence":"skipped"}`,
	} {
		if got := tableRecord(simID("a"), &tableState{Topic: "t", Gone: true, Absence: why}).Value; string(got) != want {
			t.Errorf("wrote %s, want %s", got, want)
		}
	}
}

func TestTheNoticeAboutADroppedTableFitsItsDatabase(t *testing.T) {
	for connector, want := range map[string]string{
		"postgresql": "table public.a was dropped or renamed in the database, or has become a partition of another table. ",
		"mysql":      "table public.a was dropped or renamed in the database. ",
		"mongodb":    "collection public.a was dropped or renamed in the database. ",
	} {
		simulateCase(t, connector, func(r *rig) {
			r.db.connector = connector
			r.run()
			r.db.drop("a")
			r.expectText(r.awaitNotice(kindGone).Text, want)
		})
	}
}
