package source

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/approval"
)

// leftOut describes the columns of a table that LeftOut returns.
func (r *rig) leftOut(table string) (text string) {
	columns, err := LeftOut(r.ctx(), r.config())
	r.must(err)
	for _, c := range columns {
		if c.Topic == "db.public."+table {
			text += c.Name + " " + c.Bronze + " " + c.DecidedBy
		}
	}
	return text
}

func TestATableGoesOnWithoutAColumnThatMayBeExcludedOrErased(t *testing.T) {
	for _, connector := range []string{"postgresql", "mysql"} {
		for _, way := range []string{"excluded", "erased"} {
			simulateCase(t, connector+" "+way, func(r *rig) {
				r.mayHold = true
				if way == "erased" {
					r.runWithLake(connector)
					r.eraseColumn("a", "big")
				} else {
					r.setSink()
					r.runWithoutBig(connector)
				}

				r.db.create("b", true, 1)
				r.expectText(r.awaitNotice(kindColumnHeld).Repair, `public\.b\.big`, "sluice connector columns lake --approve db.public.b.big")
				r.killAndStart()
				r.db.insert("b", 1)
				r.awaitState("b", "streaming")
				r.settle()
				r.expect("rows are sent", r.ops("b") != "", true)
				r.expect("revealed", r.sentBig("b"), false)

				r.expect("the columns that are left out", r.leftOut("b"), "big held columns.new")
				if way == "excluded" {
					r.expect("the excluded columns", r.leftOut("a"), "big excluded column.exclude.list")
				}

				r.setSink("columns.new=review")
				r.killAndStart()
				r.db.insert("b", 1)
				r.awaitState("b", "streaming")
				r.settle()
				r.expect("revealed by the start of a review", r.sentBig("b"), false)

				copies := r.copies("b")
				r.setSink("columns.approved=db.*.b.big")
				r.await("the column is copied", func() bool { return r.sentBig("b") && r.copies("b") > copies })
				r.await("the notice is cleared", func() bool { return len(r.notices.Keys(kindColumnHeld)) == 0 })
			})
		}
	}
}

func TestATableWaitsIfItsKeyMayBeAnExcludedColumn(t *testing.T) {
	simulateCase(t, "a copy", func(r *rig) {
		r.incomplete = true
		r.mayHold = true
		r.setSink()
		r.db.create("a", false, 1)
		r.options.Columns.Exclude = patterns("public.a.id")
		r.start()
		r.settle()
		r.db.create("b", true, 1)
		r.awaitState("b", "skipped")
	})
}

func TestEveryRecordOfACopyAsksTheSinkToHoldItsHiddenColumn(t *testing.T) {
	for _, hiding := range []string{"mask=big", "exclude=big", "include=id,n"} {
		simulateCase(t, hiding, func(r *rig) {
			r.incomplete = true
			r.mayHold = true
			r.setSink("topic.override.db.public.a.silver.columns." + hiding)
			r.run()
			r.db.create("b", true, 2)
			r.db.insert("b", 1)
			r.awaitState("b", "streaming")
			r.killAndStart()
			r.db.insert("b", 1)
			r.settle()

			events := locked(r.world, func() []event { return slices.Clone(r.kafka.eventsOf("db.public.b")) })
			r.expect("rows are sent", r.sentBig("b"), true)
			for _, e := range events {
				r.expectText(e.held, `"lake":[{"column":"big"`)
			}
		})
	}
}

func TestTheSourceDoesNotGuessForSinksThatReviewOrAllowNewColumns(t *testing.T) {
	for _, mode := range []string{"review", "allow"} {
		simulateCase(t, mode, func(r *rig) {
			r.setSink("columns.new=" + mode)
			r.runWithoutBig("postgresql")
			r.db.create("b", true, 1)
			r.await("the new table is copied whole", func() bool { return r.sentBig("b") })

			r.db.renameBig("a", "large")
			r.settle()
			r.expect("a renamed column is revealed", r.sentBig("a"), false)
		})
	}
}

func TestAnApprovalDoesNotEndAnErasureWhenItsTableIsRenamed(t *testing.T) {
	simulateCase(t, "postgresql", func(r *rig) {
		r.mayHold = true
		r.runWithLake("postgresql")
		r.setSink("columns.new=review", "columns.approved=db.public.*")
		r.eraseColumn("a", "big")
		r.db.rename("a", "b")
		r.db.insert("b", 1)
		r.awaitState("b", "skipped")
		r.expect("revealed", r.sentBig("b"), false)
	})
}

func TestATableWaitsForAMaskThatNoHoldCanReplace(t *testing.T) {
	for setting, migrate := range map[string]func(*rig){
		"silver.columns.renames=big:large":                        func(r *rig) { r.db.create("b", true, 1) },
		"topic.override.db.public.a.silver.columns.mask.salt=own": func(r *rig) { r.db.create("b", true, 1) },
		"columns.new=allow":                                       func(r *rig) { r.db.rename("a", "b") },
	} {
		simulateCase(t, setting, func(r *rig) {
			r.incomplete = true
			r.mayHold = true
			r.db.connector = "postgresql"
			r.setSink("topic.override.db.public.a.silver.columns.mask=big", setting)
			r.run()
			migrate(r)
			r.db.insert("b", 1)
			r.awaitState("b", "skipped")
			r.expect("revealed", r.sentBig("b"), false)
		})
	}
}

func TestEverySinkOfATopicMustReleaseAGuessedColumn(t *testing.T) {
	decisions := map[string]map[string]string{
		"approves":  {approval.ApprovedKey: "t.b"},
		"allows":    {approval.ModeKey: "allow"},
		"elsewhere": {"topics": "u"},
	}

	for sinks, want := range map[string]string{
		"elsewhere":                   "abc",
		"waits approves approves":     "abc",
		"approves waits approves":     "abc",
		"approves approves waits":     "abc",
		"allows waits":                "abc",
		"approves elsewhere approves": "ac",
		"allows elsewhere allows":     "",
	} {
		r := &session{}
		for name := range strings.FieldsSeq(sinks) {
			props := map[string]string{"name": name, "connector.class": config.LakehouseClass, "topics": "t"}
			maps.Copy(props, decisions[name])
			sink, err := config.Parse(props, config.Defaults{LakeURL: "mem://lake"})
			if err != nil {
				t.Fatal(err)
			}
			r.sinks = append(r.sinks, sink)
		}

		a := &ancestry{Columns: make([]column, 4)}
		for i, name := range []string{"id", "a", "b", "c"} {
			a.Columns[i].Name = name
			a.Columns[i].Guessed = i > 0
		}
		r.applyDecisions(a, "t", nil)

		var held string
		for _, c := range a.heldColumns() {
			held += c.Name
		}
		if held != want {
			t.Errorf("%s: the columns %q are held, want %q", sinks, held, want)
		}
	}
}
