package gather

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/privacy/hiding"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/table/known"
	"sluice.io/sluice/worker/silver/table/mergestate"
)

// gathererWith returns the Gatherer of the connector c for a table with the column a and the key id.
func gathererWith(settings string) *Gatherer {
	props := map[string]string{"name": "c", "connector.class": config.LakehouseClass, "topics": "old,t"}
	for setting := range strings.FieldsSeq(settings) {
		key, value, _ := strings.Cut(setting, "=")
		props[key] = value
	}

	m := &known.Table{Connector: "c", Decided: true, Keys: []string{"id"}}
	m.Config = expect.Must(config.Parse(props, config.Defaults{LakeURL: "mem://lake"}))
	m.Columns = evolve.New(schema.Schema{Fields: []schema.Field{{Name: "a", Type: schema.Of(schema.Long)}}}, evolve.Policy{})
	m.State = mergestate.New()
	return &Gatherer{Table: m}
}

func holdsOf(columns ...string) (holds []hiding.Hold) {
	for _, column := range columns {
		holds = append(holds, hiding.Hold{Column: column, Topic: "t", Origin: "old", Paths: []string{column}})
	}
	return holds
}

func TestTheHoldsOfOtherSinksCountOnlyIfThisOneWasNotAsked(t *testing.T) {
	t.Parallel()

	const hides = "topic.override.old.silver.columns.exclude=pin "

	for _, c := range []struct {
		settings, second string
		want             []hiding.Hold
	}{
		{hides, "c", holdsOf("m", "n")},
		{hides, "d", holdsOf("k", "m", "n")},
		{"", "d", nil},
		{hides + "columns.new=review", "c", nil},
	} {
		g := gathererWith(c.settings)
		asked := expect.Must(json.Marshal(map[string][]hiding.Hold{"b": holdsOf("k"), c.second: holdsOf("m", "n")}))
		g.State = mergestate.New()
		record := &connectors.Record{Topic: "t", Headers: []connectors.Header{{Key: hiding.HeaderHeld, Value: asked}}}
		g.followHeader(&connectors.Change{Record: record})
		expect.Equal(t, g.Holds, c.want, c.settings, c.second)
	}

	g := gathererWith(hides)
	g.Hold(holdsOf("m", "m", "n")...)
	expect.Equal(t, g.Holds, holdsOf("m", "n"))
}

func TestHeldColumnsWithoutWhichATableCannotGoOn(t *testing.T) {
	t.Parallel()

	for _, c := range []struct{ settings, key, held, want string }{
		{"", "id", "b", ""},
		{"", "id", "a", "has no other columns"},
		{"", "", "a", "without a, which identifies"},
		{"silver.sequence.by=a,b silver.partition.by=c", "id", "b", "without b, which orders"},
	} {
		g := gathererWith(c.settings)
		g.Events = make([]Event, 1)
		g.Table.Keys = strings.Fields(c.key)
		expect.Equal(t, g.Table.PutHolds(holdsOf(c.held, c.held)), true)
		g.Table.LoadHolds()

		expect.Contains(t, cmp.Or(g.HeldConflict(), &Conflict{}).Text, c.want, c)
	}
}

func TestAReviewHoldsStoredColumnsAndThoseOfEachTopic(t *testing.T) {
	t.Parallel()

	m := mergesWith("topics=t,u columns.new=review columns.approved=*.id,t.a")
	m.store(t, columnOf("id", schema.Long), columnOf("stored", schema.Long))
	first, second := insert("id=1", "a=1 lifted=1"), insert("id=1", "", inPartition("u", 0))
	first.After.Shape.Declared = map[string]connectors.Declaration{"lifted": {Lifted: true}}
	second.After = first.After
	description := insert("id=1", "described=1", asKind(connectors.Control))
	description.ControlKind = connectors.Description

	m.next(first, second, insert("id=1", "signal=1", asKind(connectors.Control)), description)
	expect.Equal(t, m.Holds, []hiding.Hold{{Column: "stored", Topic: "t"}, {Column: "a", Topic: "u"}, {Column: "described", Topic: "t"}})
}

func TestAHoldCollectsTheMembersInDoubt(t *testing.T) {
	t.Parallel()

	g := gathererWith("")
	g.Hold(hiding.Hold{Column: "u", Paths: []string{"u.a"}}, hiding.Hold{Column: "u", Paths: []string{"u.a", "u.b"}})
	expect.Equal(t, g.Holds, []hiding.Hold{{Column: "u", Paths: []string{"u.a", "u.b"}}})
}

func TestTheAdviceForAHeldKeyDependsOnWhetherTheTableExists(t *testing.T) {
	t.Parallel()

	for _, exists := range []bool{false, true} {
		m := mergesWith("columns.new=review columns.approved=*.a")
		if exists {
			m.store(t, columnOf("id", schema.Long))
		}
		m.next(insert("id=1", "a=1"))
		m.Holds = nil

		got := m.HeldConflict()
		expect.Equal(t, got.IsHeld, true)
		expect.Contains(t, got.Repair, "If the key may be visible, approve it first")
		expect.Equal(t, strings.Contains(got.Repair, "If you have just begun the review"), exists)
		expect.Equal(t, strings.Contains(got.Repair, "Wait until the table exists"), !exists)
	}
}

func TestAReviewRecordsALimitedNumberOfHolds(t *testing.T) {
	t.Parallel()

	var columns strings.Builder
	for i := range maxHolds {
		fmt.Fprintf(&columns, "c%d ", i)
	}
	m := mergesWith("columns.new=review")
	m.review(new(insert("id=1", columns.String())))
	expect.Equal(t, len(m.Holds), maxHolds)
}

func TestHoldsAreStoredUnderTheirExactNamesAndGuardTheTable(t *testing.T) {
	t.Parallel()

	m := gathererWith("").Table
	expect.Equal(t, m.GuardsColumns(), false)
	for _, isChange := range []bool{true, false} {
		expect.Equal(t, m.PutHolds(holdsOf("a", "\xff")), isChange)
		expect.Equal(t, m.Unsaved, true)
	}

	m.LoadHolds()
	expect.Equal(t, []bool{m.Columns.IsHeld("a", nil), m.Held.HasHold("\xff"), m.GuardsColumns()}, []bool{true, true, true})
	expect.Equal(t, m.AwaitsReview("a"), false)
}
