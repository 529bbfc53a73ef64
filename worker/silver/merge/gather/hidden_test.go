package gather

import (
	"cmp"
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/lakeformat/pgcolumn"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/privacy/hiding"
	"sluice.io/sluice/worker/silver/table/memo"
	"sluice.io/sluice/worker/silver/table/mergestate"
)

func TestAColumnThatMayBeAHiddenOneIsHeldInAnyBatches(t *testing.T) {
	t.Parallel()

	held := func(hiddenBy, path string, neverStored bool) []hiding.Hold {
		reason := "it may be pin under a new name, which " + hiddenBy + " hides"
		return []hiding.Hold{{Column: "new", Topic: "t", Paths: []string{path}, Reason: reason, NeverStored: neverStored}}
	}

	const replaces = "transforms=m transforms.m.type=org.apache.kafka.connect.transforms.MaskField$Value transforms.m.fields=pin"
	before, after := insert("id=1", "a pin", fromPostgres, atSecond(1)), insert("id=2", "a new", fromPostgres, atSecond(2))
	for settings, want := range map[string][]hiding.Hold{
		"silver.columns.mask=pin.m":                                     held(config.MaskKey, "new.m", false),
		"silver.columns.mask=a silver.columns.exclude=pin":              held("an exclusion", "new", false),
		"bronze.columns.exclude=pin":                                    held("an exclusion", "new", true),
		replaces:                                                        held("a transform", "new", false),
		"silver.columns.mask=pin,new":                                   nil,
		"silver.columns.include=id,a,new":                               nil,
		"silver.columns.mask=pin columns.new=allow":                     nil,
		"silver.columns.mask=pin columns.new=review columns.approved=*": nil,
	} {
		for i, batches := range [][]changes{{{before, after}}, {{after, before}}, {{deletion("id=1", atSecond(1))}, {before}, {after}}} {
			m := mergesWith(settings)
			for _, batch := range batches {
				m.next(batch...)
				m.CheckHidden(nil, nil)
			}
			expect.Equal(t, m.Holds, want, settings, i)
		}
	}
}

func TestALaggingPartitionBringsBackOnlyKnownColumnsUnheld(t *testing.T) {
	t.Parallel()

	for column, want := range map[string]int{"known": 0, "unknown": 1} {
		m := mergesWith("silver.columns.mask=pin")
		m.next(insert("id=1", "pin", fromPostgres, atSecond(5)))
		m.CheckHidden(nil, nil)
		m.next(insert("id=2", column, fromPostgres, atSecond(4), inPartition("t", 1)), insert("id=3", "pin last", fromPostgres, atSecond(6)))
		m.CheckHidden([]string{"id", "pin"}, []string{"known"})
		expect.Equal(t, len(m.Holds), want, column)

		names, us, _ := memo.LastColumns.Get(m.State.Findings)
		expect.Prints(t, []any{names, us}, "[[id pin last] 6000000]", column)
	}
}

func TestTheNewestIDsOfHiddenColumnsOutlastARebuild(t *testing.T) {
	t.Parallel()

	m := mergesWith("silver.columns.mask=a silver.columns.exclude=b")
	for oid := range uint32(maxIDs + 1) {
		source := pgcolumn.Table{OID: oid + 1, Numbers: map[string]int{"id": 1, "a": 2, "b": 3}}
		c := insert("id=1", "a b", fromPostgres)
		c.After.Shape.Declared = map[string]connectors.Declaration{}
		for name := range source.Numbers {
			c.After.Shape.Declared[name] = connectors.Declaration{Postgres: source.Declaration(name)}
		}
		m.next(c)
	}

	var rebuilt mergestate.Findings
	for _, isChange := range []bool{true, false} {
		expect.Equal(t, InheritReviewed(&rebuilt, m.State.Findings), isChange)
	}
	expect.Equal(t, len(rebuilt), 2)
	ids := memo.ColumnIDs.Get(rebuilt, "b")
	expect.Equal(t, []string{ids[0], ids[len(ids)-1]}, []string{"2/3", "17/3"})
}

func TestARebuildInheritsTheLastColumnsUnlessItHasItsOwn(t *testing.T) {
	t.Parallel()

	var old, rebuilt mergestate.Findings
	expect.Equal(t, InheritLastColumns(&rebuilt, old), false)
	for _, column := range []string{"first", "second"} {
		memo.LastColumns.Put(&old, []string{column}, 7)
		expect.Equal(t, InheritLastColumns(&rebuilt, old), column == "first")
		expect.Equal(t, rebuilt, mergestate.Findings{{Kind: "last-columns", Text: "7", Values: []string{"first"}}})
	}
}

func TestAmongSparseRowsOnlyANewNameThatEndsAHiddenOneIsHeld(t *testing.T) {
	t.Parallel()

	fromDMS := func(c *connectors.Change) { c.Source.Connector, c.Omitted = "dms", connectors.OmittedNull }
	for history, want := range map[string]string{ // Merges are separated by |, and rows by commas.
		"a pin|a new":         "t.new",
		"a pin,a new,a":       "t.new",
		"a pin,a new,pin":     "",
		"a pin|a pin new|new": "",
		"a|a pin|a|a new":     "t.new",
	} {
		m, second := mergesWith("silver.columns.mask=pin"), int64(0)
		for merge := range strings.SplitSeq(history, "|") {
			var batch changes
			for row := range strings.SplitSeq(merge, ",") {
				second++
				batch = append(batch, insert("", row, fromDMS, atSecond(second)))
			}
			m.next(batch...)
			m.CheckHidden(nil, nil)
		}

		got := ""
		for _, hold := range m.Holds {
			got += hold.Topic + "." + hold.Column
		}
		expect.Equal(t, got, want, history)
	}
}

func TestATableWaitsIfAnyHiddenFieldIsRenamed(t *testing.T) {
	t.Parallel()

	numbered := func(names string) connectors.Change {
		c := insert("id=1", names)
		withSchema(c.After).Shape.Declared = map[string]connectors.Declaration{}
		for i, name := range c.After.Shape.Names {
			c.After.Shape.Declared[name] = connectors.Declaration{Aliases: []string{lakeformat.NewFieldID("Person", i+1, 2)}}
		}
		return c
	}

	for names, want := range map[string]string{"a b c": "", "a new c": "mask=a,b,new", "a b new": "exclude=c,new"} {
		m := mergesWith("silver.columns.mask=a,b silver.columns.exclude=c")
		for _, batch := range []changes{{numbered("a")}, {numbered("a"), numbered("a b c")}, {numbered("a"), numbered(names)}} {
			m.next(batch...)
			m.CheckRenamedFields()
		}
		expect.Contains(t, cmp.Or(m.Conflict, &Conflict{}).Repair, want, names)
		expect.Equal(t, m.StateChanged, false, names)
	}
}

func TestInheritedDecisionsAreAChangeEvenIfTheIDsAreKnown(t *testing.T) {
	t.Parallel()

	var old, rebuilt mergestate.Findings
	addIDs(&old, "pin", "1/2")
	InheritReviewed(&rebuilt, old)

	addReviewed(&old, []string{renameText("pin", "code")})
	expect.Equal(t, InheritReviewed(&rebuilt, old), true)
	expect.Equal(t, InheritReviewed(&rebuilt, old), false)
}

func TestNothingIsHeldWhileATableWaits(t *testing.T) {
	t.Parallel()

	fromDMS := func(c *connectors.Change) { c.Source.Connector, c.Omitted = "dms", connectors.OmittedNull }
	for name, source := range map[string]option{"whole rows": fromPostgres, "sparse rows": fromDMS} {
		for conflict, want := range map[*Conflict]int{nil: 1, {Text: "a new key"}: 0} {
			m := mergesWith("silver.columns.mask=pin")
			m.next(insert("id=1", "pin=1", source, atSecond(1)), insert("id=1", "code=1", source, atSecond(2)))
			m.Conflict = conflict
			m.CheckHidden(nil, nil)
			expect.Equal(t, len(m.Holds), want, name)
		}
	}
}

func TestChecksWithoutNewsKeepTheStateMarkedAsChanged(t *testing.T) {
	t.Parallel()

	for name, check := range map[string]func(*merges){
		"fields":      func(m *merges) { m.checkFields("silver.columns.mask", []string{"pin"}) },
		"sparse rows": func(m *merges) { m.putSparseNames("", []string{"pin"}) },
		"columns":     func(m *merges) { m.CheckHidden(nil, nil) },
	} {
		m := mergesWith("silver.columns.mask=pin")
		m.next(insert("id=1", "pin=1", fromPostgres))
		check(m)

		for _, wasChanged := range []bool{false, true} {
			m.StateChanged = wasChanged
			check(m)
			expect.Equal(t, m.StateChanged, wasChanged, name)
		}
	}
}
