package gather

import (
	"cmp"
	"encoding/json"
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/internal/privacy/hiding"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/known"
	"sluice.io/sluice/worker/silver/state"
)

// gathererWith returns the Gatherer of the connector c for a table with the column a and the key id.
func gathererWith(settings string) *Gatherer {
	props := map[string]string{"name": "c", "connector.class": config.LakehouseClass, "topics": "old,t"}
	for setting := range strings.FieldsSeq(settings) {
		key, value, _ := strings.Cut(setting, "=")
		props[key] = value
	}

	m := &known.Table{Rows: known.Rows{Connector: "c", Decided: true, Keys: []string{"id"}}}
	m.Config = expect.Must(config.Parse(props, config.Defaults{LakeURL: "mem://lake"}))
	m.Columns = evolve.New(schema.Schema{Fields: []schema.Field{{Name: "a", Type: schema.Of(schema.Long)}}}, evolve.Policy{})
	m.State = state.New()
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
		g.followHeader(&connectors.Record{Topic: "t", Headers: []connectors.Header{{Key: hiding.HeaderHeld, Value: asked}}})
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
