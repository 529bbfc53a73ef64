package source

import (
	"context"
	"errors"
	"maps"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/objstore/mem"
)

// createChild creates a table that inherits from another. It has columns of its own, so that no guess relates the two.
func (d *simDB) createChild(name, parent string, keyed bool) {
	d.create(name, true, 2) // only rows with a key get values that sentBig finds
	d.alter(name, func(t *simTable) {
		if !keyed {
			t.key = nil
		}
		t.parents = []capture.TableID{simID(parent)}
		t.bigName = d.tables[parent].bigName
		t.moreColumns = []string{name + "1", name + "2", name + "3", name + "4"}
	})
}

func TestAChildInheritsExcludedColumns(t *testing.T) {
	for _, selected := range []string{"public.*", "public.(first|later|stranger)"} {
		simulateCase(t, selected, func(r *rig) {
			r.incomplete = true
			r.options.Tables.Include = patterns(selected)
			r.options.Columns.Exclude = patterns("public.a.big")
			r.setSink("columns.new=allow")
			r.db.create("a", true, 0)
			r.db.create("stranger", true, 1)
			r.db.createChild("first", "a", true)
			r.start()
			r.settle()

			r.db.createChild("later", "a", false)
			r.settle()
			r.killAndStart()
			r.db.insert("first", 1)
			r.settle()
			r.expect("the copies", []int{r.copies("first"), r.copies("later")}, "[1 1]")
			r.expect("revealed", []bool{r.sentBig("first"), r.sentBig("later"), r.sentBig("stranger")}, "[false false true]")
			r.expect("the notices", r.kinds(), []string{kindWarning})

			r.reconfigure(func(o *capture.Options) { o.Columns.Exclude = nil })
			r.await("the column is copied", func() bool { return r.sentBig("first") && r.sentBig("later") })
		})
	}

	simulateCase(t, "renamed in the parent", func(r *rig) {
		r.runWithoutBig("postgresql")
		r.db.renameBig("a", "large")
		r.db.rename("a", "b")
		r.db.createChild("child", "b", true)
		r.awaitState("child", "streaming")
		r.expect("revealed", r.sentBig("child"), false)
	})

	simulateCase(t, "in the log before the catalog is polled", func(r *rig) {
		r.options.Tables.Include = patterns("public.child")
		r.runWithoutBig("postgresql")
		r.sleep(r.pace.catalogue / 2)
		r.db.createChild("child", "a", true)
		r.db.setPublished("child", true)
		r.db.insert("child", 1)
		r.awaitState("child", "streaming")
		r.expect("revealed", r.sentBig("child"), false)
	})
}

func TestAChildShowsNoMaskedColumnInSilence(t *testing.T) {
	const mask, fix = "topic.override.db.public.a.silver.columns.mask=big", "topic.override.db.public.child.silver.columns.mask=big"
	for _, c := range []struct {
		name, setting, list string
		keyless, copied     bool
		want                string // the kind of the notice, if the sink does not hold the column
	}{
		{name: "new"},
		{name: "copied", copied: true},
		{name: "new without a key", keyless: true, want: kindSkipped},
		{name: "copied without a key", keyless: true, copied: true, want: kindRemains},
		{name: "new without holds", setting: "columns.new=allow", want: kindSkipped},
		{name: "listed without holds", setting: "columns.new=allow", list: "public.child", want: kindRemains},
	} {
		simulateCase(t, c.name, func(r *rig) {
			r.mayHold = true
			r.lake = mem.New("lake")
			r.incomplete = true
			if c.list != "" {
				r.options.Tables.Include = patterns(c.list)
			}

			r.run()
			r.db.createChild("child", "a", !c.keyless)
			if c.copied {
				r.settle()
			}

			settings := append(strings.Fields(c.setting), mask)
			r.setSink(settings...)
			r.settle()
			r.db.insert("child", 1)
			r.settle()
			r.expect("it waits", r.status("child").State == "skipped", c.want == kindSkipped)
			r.expect("it has records", r.sentBig("child"), c.want != kindSkipped)

			if c.want == "" {
				r.expectText(r.events("child"), `"column":"big"`)
			} else {
				r.expectText(r.awaitNotice(c.want), "inherits from", fix)
			}

			r.setSink(append(settings, fix)...)
			r.settle()
			r.expect("the notices after the fix", r.kinds(), []string{kindWarning})
		})
	}
}

func TestAParentIsANoticeEvenIfItsChildIsNotSelected(t *testing.T) {
	simulate(t, func(r *rig) {
		r.options.Tables.Include = patterns("public.a")
		r.db.create("other", true, 0)
		r.db.createChild("others_child", "other", true)
		r.run()
		r.expect("the notices", len(r.kinds()), 0)

		r.db.createChild("child", "a", true)
		n := r.awaitNotice(kindWarning)
		r.expect("its table and effect", []any{n.Table, n.NeedsAttention()}, "[db.public.a true]")
		r.expectText(n.Text, "table public.a, such as public.child", "0 of 1")
		r.expect("the finding", Check(r.ctx(), r.config())[0].Text, n.Text+" "+strings.TrimPrefix(n.Repair, "# "))

		r.db.drop("child")
		r.awaitNoNotice()
	})
}

// patchSink changes the only sink.
func (r *rig) patchSink(_ context.Context, _ string, patch map[string]*string) error {
	if !r.mayPatch {
		return errors.New("a file defines the sink")
	}

	props := maps.Clone(r.onlySink().Raw)
	for key, value := range patch {
		props[key] = *value
	}

	sink, err := config.Parse(props, config.Defaults{LakeURL: "file:///lake"}.ForTasks())
	if err == nil {
		r.do(func() { r.sinks = []*config.Sink{sink} })
	}
	return err
}

func (r *rig) onlySink() *config.Sink {
	return locked(r.world, func() *config.Sink { return r.sinks[0] })
}

func TestANewChildGetsTheMasksOfItsParent(t *testing.T) {
	const parent = " topic.override.db.public.a."
	const mask = parent + "silver.columns.mask=big"
	for _, c := range []struct {
		name, settings string
		keyless        bool
		want           string // a property of the child, or nothing if it must wait
	}{
		{name: "a mask", settings: mask, want: "silver.columns.mask=big"},
		{name: "without a key", settings: mask, keyless: true, want: "silver.columns.mask=big"},
		{name: "beside another", settings: "silver.columns.mask=child1" + mask, want: "silver.columns.mask=child1,big"},
		{name: "a salt", settings: mask + parent + "silver.columns.mask.salt=${env:PATH}", want: "silver.columns.mask.salt=${env:PATH}"},
		{name: "an exclusion", settings: parent + "silver.columns.exclude=big", want: "silver.columns.exclude=big"},
		{name: "never stored", settings: parent + "bronze.columns.exclude=big", want: "bronze.columns.exclude=big"},
		{name: "a literal salt", settings: mask + parent + "silver.columns.mask.salt=pepper"},
		{name: "an exclusion without a key", settings: parent + "silver.columns.exclude=big", keyless: true},
		{name: "without holds", settings: "columns.new=allow" + mask},
	} {
		simulateCase(t, c.name, func(r *rig) {
			r.mayHold = true
			r.mayPatch = true
			r.lake = mem.New("lake")
			r.incomplete = true
			r.setSink(strings.Fields(c.settings)...)
			r.run()

			r.db.createChild("child", "a", !c.keyless)
			r.db.createChild("sibling", "a", !c.keyless)
			r.settle()
			if c.want == "" {
				r.expect("the overridden topics", r.onlySink().Overridden(), "[db.public.a]")
				r.expect("the state", r.status("child").State, "skipped")
				return
			}

			key, value, _ := strings.Cut(c.want, "=")
			for _, name := range []string{"child", "sibling"} {
				r.expect(key, r.onlySink().For("db.public." + name).Raw[key], value)
				r.expect("the state", r.status(name).State, "streaming")
				r.expectText(r.events(name), `"column":"big"`) // The hold protects the column if the override is lost.
			}
			r.expect("the notices", r.kinds(), []string{kindWarning})

			r.setSink(strings.Fields(c.settings)...)
			r.settle()
			r.expect("the property after its removal", r.onlySink().For("db.public.child").Raw[key], value)
		})
	}

	simulateCase(t, "before the first start", func(r *rig) {
		r.mayHold = true
		r.mayPatch = true
		r.lake = mem.New("lake")
		r.incomplete = true
		r.setSink("topic.override.db.public.parent.silver.columns.mask=big")
		r.db.create("parent", true, 2)
		r.db.createChild("child", "parent", true)
		r.run()
		r.settle()
		r.expect("the mask", r.onlySink().For("db.public.child").Raw[config.MaskKey], "big")
	})
}

func TestAChildNamesItsAncestorsBeforeAnySinkExists(t *testing.T) {
	simulate(t, func(r *rig) {
		r.sinks = nil
		r.db.create("parent", true, 2)
		r.db.createChild("child", "parent", true)
		r.run()
		r.db.insert("child", 1)
		r.db.insert("parent", 1)
		r.settle()

		for name, want := range map[string]string{"parent": "", "child": "db.public.parent"} {
			r.expect("it has records", len(r.events(name)) > 0, true)
			for _, e := range r.events(name) {
				r.expect("the ancestors of "+name, e.ancestors, want)
			}
		}
	})
}

func TestOnlyMasksThatWerePassedOnReturnAndNotWithoutLimit(t *testing.T) {
	simulateCase(t, "a mask", func(r *rig) {
		put := func(settings ...string) []string {
			r.setSink(append(settings, "topic.override.db.public.a.silver.columns.mask=big")...)
			r.settle()
			return r.onlySink().Overridden()
		}

		r.mayHold = true
		r.mayPatch = true
		r.lake = mem.New("lake")
		r.incomplete = true
		r.run()
		r.db.createChild("older", "a", true)
		r.settle()
		put()
		r.db.createChild("child", "a", true)
		r.settle()
		r.killAndStart()

		r.expect("with an approval", put("columns.approved=db.public.child.big"), "[db.public.a]")
		for range 5 {
			r.expect("after a put", put(), "[db.public.a db.public.child]")
		}
		r.expect("against a tool that keeps removing them", put(), "[db.public.a]")

		r.sleep(time.Hour)
		r.expect("an hour later", r.onlySink().Overridden(), "[db.public.a db.public.child]")
	})
}
