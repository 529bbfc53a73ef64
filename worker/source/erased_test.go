package source

import (
	"context"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/privacy/bans"
)

// runWithLake runs a source whose sink hides nothing.
func (r *rig) runWithLake(connector string) {
	r.incomplete = true
	r.db.connector = connector
	r.lake = mem.New("lake")
	r.setSink()
	r.run()
}

// eraseColumn stores the ban of a column of a table.
func (r *rig) eraseColumn(table, column string) {
	ban := bans.ColumnBan{Names: []string{column}, Finished: true}
	r.must(ban.Save(context.Background(), r.lake, "db.public."+table, "1"))
}

func TestATableWaitsIfItMayHaveAnErasedColumn(t *testing.T) {
	for event, happen := range map[string]func(*rig){
		"renamed": func(r *rig) { r.db.rename("a", "b") },
		"copied":  func(r *rig) { r.db.create("b", true, 1) },
		"renamed while the source is down": func(r *rig) {
			r.owner.kill()
			r.db.rename("a", "b")
			r.start()
		},
	} {
		for connector, erased := range map[string]string{"postgresql": "big", "mysql": "big.member"} {
			simulateCase(t, event+", "+connector, func(r *rig) {
				r.runWithLake(connector)
				r.eraseColumn("a", erased)
				happen(r)
				r.db.insert("b", 1)
				r.settle()
				r.expect("revealed", r.sentBig("b"), false)
				r.expectText(r.awaitNotice(kindSkipped).Repair, `column.exclude.list=public\.b\.big`)
				r.reconfigure(func(o *capture.Options) { o.Columns.Exclude = patterns("public.b.big") })
				r.awaitState("b", "streaming")
				r.settle()

				r.lakeDown.Store(true)
				r.reconfigure(func(o *capture.Options) { o.Columns.Exclude = nil })
				r.awaitState("b", "skipped")
				r.expect("revealed without the exclusion", r.sentBig("b"), false)
				r.snapshot("b")
				r.await("the column is copied", func() bool { return r.sentBig("b") })
			})
		}
	}
}

func TestAnErasedColumnStaysOutIfItWasRenamedWhileExcluded(t *testing.T) {
	for erased, state := range map[string]string{"big": "skipped", "other": "streaming"} {
		simulateCase(t, erased, func(r *rig) {
			r.options.Columns.Exclude = patterns("public.a.big")
			r.runWithLake("postgresql")
			r.db.renameBig("a", "large")
			r.await("the rename is stored", func() bool { return r.storedTables()[simID("a")].Columns[2].Name == "large" })
			r.eraseColumn("a", erased)
			r.reconfigure(func(o *capture.Options) { o.Columns.Exclude = nil })
			r.db.insert("a", 1)
			r.settle()
			r.awaitState("a", state)
			r.expect("revealed", r.sentBig("a"), state == "streaming")

			if state == "skipped" {
				r.expectText(r.awaitNotice(kindSkipped).Repair, `column.exclude.list=public\.a\.large`)
				r.snapshot("a")
				r.await("the column is copied", func() bool { return r.sentBig("a") })
			}
		})
	}
}

func TestARenamedTableWaitsUntilItsErasuresAreKnown(t *testing.T) {
	for _, erased := range []string{"big", "other"} {
		simulateCase(t, erased, func(r *rig) {
			r.runWithLake("postgresql")
			r.eraseColumn("a", erased)
			r.lakeDown.Store(true)
			r.db.rename("a", "b")
			r.db.insert("b", 1)
			r.settle()
			r.expect("the events", r.ops("b"), "")
			r.expectText(r.awaitNotice(kindSkipped).Text, "lake cannot be read")
			r.killAndStart()
			r.awaitState("b", "skipped")
			r.lakeDown.Store(false)
			time.Sleep(3 * r.pace.catalogue)
			r.expect("the column is sent", r.sentBig("b"), erased != "big")
			if erased == "big" {
				return
			}

			r.lakeDown.Store(true)
			r.killAndStart()
			r.db.insert("b", 1)
			r.settle()
			r.awaitState("b", "streaming")
			r.expect("the copies", r.copies("b"), 1)
		})
	}
}

func TestAColumnThatIsErasedWhileATableWaitsStaysOut(t *testing.T) {
	simulateCase(t, "for a mask", func(r *rig) {
		r.runWithLake("postgresql")
		r.setSink("topic.override.db.public.a.silver.columns.mask=big")
		r.settle()
		r.db.rename("a", "b")
		r.awaitState("b", "skipped")
		reads := r.lakeReads.Load()
		time.Sleep(10 * r.pace.catalogue)
		r.expect("the reads of the lake while it waits", r.lakeReads.Load(), reads)
		r.eraseColumn("a", "big")
		r.setSink("silver.columns.mask=big")
		time.Sleep(3 * r.pace.catalogue)
		r.expect("revealed", r.sentBig("b"), false)
	})
}

func TestARenamedCollectionWaitsForItsErasedFields(t *testing.T) {
	r := &session{Source: New(Config{Options: &capture.Options{Name: "shop"}})}
	collection := &table{id: capture.TableID{Schema: "db", Name: "b"}}
	collection.Erased = []string{"login.password"}
	r.tables = map[capture.TableID]*table{collection.id: collection}
	r.needed = r.exclusionsNeededBy([]capture.Entry{{ID: collection.id}})
	if _, repair := r.lostFields(collection); !strings.HasSuffix(repair, " field.exclude.list=db.b.login.password") {
		t.Errorf("the fix is %q", repair)
	}

	r.Options.ExcludedFields = []string{"db.b.login.password"}
	if cause, _ := r.lostFields(collection); cause != "" {
		t.Errorf("it still waits, because %s", cause)
	}
}

func TestATableWithOtherColumnsDoesNotWaitForAnErasure(t *testing.T) {
	simulateCase(t, "postgresql", func(r *rig) {
		r.runWithLake("postgresql")
		r.eraseColumn("a", "big")
		r.owner.kill()
		r.db.create("b", true, 1)
		r.db.renameBig("b", "color")
		r.start()
		r.awaitState("b", "streaming")
	})
}

func TestTheFixForACopyExcludesAnErasedColumn(t *testing.T) {
	simulateCase(t, "postgresql", func(r *rig) {
		r.incomplete = true
		r.db.connector = "postgresql"
		r.lake = mem.New("lake")
		r.setSink("topic.override.db.public.a.silver.columns.exclude=big,large")
		r.run()
		r.eraseColumn("a", "big")
		r.db.renameBig("a", "large")
		r.settle()
		r.owner.kill()
		r.db.create("b", true, 1)
		r.db.renameBig("b", "large")
		r.start()
		n := r.awaitNotice(kindSkipped)
		r.expect("the fix", expect.WithoutAdvice(n.Repair), setCommand(r.options.Name, `column.exclude.list=public\.b\.large`))
		r.expectText(n.Text, "large may have values that were erased", "out of the whole lake")
		r.reconfigure(func(o *capture.Options) { o.Columns.Exclude = patterns("public.b.large") })
		r.awaitState("b", "streaming")
		r.settle()
		r.expect("revealed", r.sentBig("b"), false)
	})
}
