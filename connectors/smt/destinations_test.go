package smt

import (
	"slices"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/internal/destination"
)

func TestMisspelledRouteFieldIsReported(t *testing.T) {
	t.Parallel()
	shape := &connectors.Shape{Names: []string{"db_table", "empty"}}
	row := connectors.Row{Shape: shape, Values: []connectors.Value{connectors.Text("db.a"), connectors.NullValue()}}
	for field, isReported := range map[string]bool{"db_tabel": true, "empty": false, "empty.inner": false, "destination": false} {
		d := destinations{RouteField: field}
		if tables, err := d.tablesOf(&connectors.Change{After: row}); len(tables) > 0 || (err != nil) != isReported {
			t.Errorf("%s: %d tables, error %v", field, len(tables), err)
		}
	}
}

func TestOnlyEqualSourcesShareAnAddress(t *testing.T) {
	t.Parallel()
	table := destinationTable{name: "t"}
	sources := []*connectors.Source{{Connector: "a"}, {Connector: "b"}, {Connector: "b", Origin: &connectors.Source{Table: "o"}}}
	addresses := map[*connectors.Source]bool{}
	for _, source := range slices.Repeat(sources, 2) {
		got := table.sourceOf(source)
		if got.Connector != source.Connector || got.Origin != source.Origin {
			t.Errorf("%+v becomes %+v", source, got)
		}
		addresses[got] = true
	}

	if len(addresses) != len(sources) {
		t.Errorf("%d sources have %d addresses", len(sources), len(addresses))
	}
}

func TestWhichOfSeveralKeySettingsATableGets(t *testing.T) {
	t.Parallel()
	rules := destination.Rules{Keys: destination.Lists{"db.t": {"full"}, "t": {"short"}}}
	for _, c := range []struct{ silverKeys, table, want string }{{"", "db.t", "full"}, {"", "other.t", "short"}, {"id", "db.t", "id"}} {
		d := destinations{Rules: rules, config: map[string]string{keysKey: c.silverKeys}, tables: map[string]*destinationTable{}}
		table, err := d.table(c.table)
		if err != nil {
			t.Fatal(err)
		}
		if !slices.Equal(table.ids, []string{c.want}) {
			t.Errorf("%+v: the keys are %q", c, table.ids)
		}
	}
}
