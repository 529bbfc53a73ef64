package drift

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/merge/gather"
)

func followerWith(settings map[string]string) *follower {
	props := map[string]string{"name": "c", "connector.class": config.LakehouseClass, "topics": "t", config.SaltKey: "s"}
	maps.Copy(props, settings)
	return &follower{
		source: &source{},
		cols:   evolve.New(schema.Schema{}, evolve.Policy{Exclude: []string{"secret", "pin"}}),
		config: expect.Must(config.Parse(props, config.Defaults{LakeURL: "mem://lake"})),
	}
}

// rowsAt returns rows of a database from a time. A column whose name begins with # is a number, and any other is text.
func rowsAt(us int64, columns string) gather.Sighting {
	shape := &connectors.Shape{}
	for word := range strings.FieldsSeq(columns) {
		name, isNumber := strings.CutPrefix(word, "#")
		kind := schema.String
		if isNumber {
			kind = schema.Long
		}
		shape.Names = append(shape.Names, name)
		shape.Types = append(shape.Types, schema.Of(kind))
	}

	c := &connectors.Change{Source: &connectors.Source{Connector: "mysql", DB: "shop"}, After: connectors.Row{Shape: shape}}
	return gather.Sighting{Change: c, FirstUs: us, LastUs: us}
}

// changesIn compares some rows in their order, and describes the changes.
func (f *follower) changesIn(all ...gather.Sighting) string {
	f.all = all
	for _, rows := range all {
		f.compare(rows)
	}

	kinds := map[Kind]string{Added: "added", Dropped: "dropped", Retyped: "retyped", Replaced: "replaced", Returned: "returned"}
	var words []string
	for _, c := range f.changes {
		words = append(words, strings.TrimSpace(strings.Join([]string{kinds[c.Kind], c.Column, c.From, c.To}, " ")))
	}
	return strings.Join(words, ", ")
}

func TestShapesAreComparedInTheOrderOfTheirTimes(t *testing.T) {
	t.Parallel()

	type rows = []gather.Sighting
	for name, c := range map[string]struct {
		next rows
		want string
	}{
		"a new column":           {rows{rowsAt(20, "id a b")}, "added b"},
		"at the same time":       {rows{rowsAt(10, "id a b")}, "added b"},
		"two dropped columns":    {rows{rowsAt(20, "#n")}, "added n, dropped id, dropped a"},
		"a rename":               {rows{rowsAt(20, "id b")}, "replaced b a"},
		"a type that comes back": {rows{rowsAt(20, "id #a"), rowsAt(30, "id a")}, "retyped a string long"},
		"a name that comes back": {rows{rowsAt(20, "id"), rowsAt(30, "id a")}, "dropped a, added a"},
		"a tie with a drop":      {rows{rowsAt(20, "id"), rowsAt(20, "id a")}, "dropped a"},

		"a late row has more":           {rows{rowsAt(5, "id a b")}, "dropped b"},
		"late rows have less":           {rows{rowsAt(5, "id"), rowsAt(6, "id")}, ""},
		"a late row has the old name":   {rows{rowsAt(5, "id b")}, "replaced a b"},
		"a late row has another type":   {rows{rowsAt(5, "id #a")}, ""},
		"a row from before a column":    {rows{rowsAt(30, "id a b"), rowsAt(20, "id a")}, "added b"},
		"a row from before a type":      {rows{rowsAt(30, "id #a"), rowsAt(20, "id")}, "retyped a string long"},
		"an unchanged shape is no news": {rows{rowsAt(30, "id a"), rowsAt(20, "id a b")}, "added b"},

		"only excluded columns":       {rows{rowsAt(20, "id a secret"), rowsAt(30, "id a pin")}, ""},
		"a rename to an excluded one": {rows{rowsAt(20, "id secret")}, "replaced secret a"},
	} {
		f := followerWith(nil)
		f.compare(rowsAt(10, "id a"))
		expect.Equal(t, f.changesIn(c.next...), c.want, name)
	}
}

func TestAFieldOfDocumentsIsRenamedOnlyIfNoNewerOneHasTheOldName(t *testing.T) {
	t.Parallel()

	for name, c := range map[string]struct {
		field              string
		firstUs, lastOldUs int64
		want               string
	}{
		"the old name ends":      {"b", 20, 20, "replaced b a"},
		"the old name goes on":   {"b", 20, 21, "added b"},
		"a late document":        {"b", 5, 5, "added b"},
		"a field without a type": {"c", 20, 10, "added c"},
	} {
		f, text := followerWith(nil), schema.Of(schema.String)
		f.cols = evolve.New(schema.Schema{Fields: []schema.Field{{Name: "a", Type: text}, {Name: "b", Type: text}}}, evolve.Policy{})
		documents := []gather.Sighting{rowsAt(10, "id a"), rowsAt(c.firstUs, "id "+c.field)}
		documents[0].LastUs = c.lastOldUs
		for _, d := range documents {
			d.Change.Source.Connector, d.Change.After.Shape.Types = "unknown", nil
		}
		expect.Equal(t, f.changesIn(documents...), c.want, name)
	}
}

func TestWhichRowsHaveAllColumnsOfTheirSource(t *testing.T) {
	t.Parallel()

	for _, c := range []struct {
		connector       string
		hasSchema, want bool
	}{{"mysql", false, true}, {"unknown", true, true}, {"unknown", false, false}, {"mongodb", true, false}} {
		change := rowsAt(1, "id").Change
		change.Source.Connector = c.connector
		if !c.hasSchema {
			change.After.Shape.Types = nil
		}
		expect.Equal(t, whole(change), c.want, c)
	}
}

func TestWhichTypesAllowARename(t *testing.T) {
	t.Parallel()

	f := followerWith(map[string]string{"silver.columns.mask": "card"})
	for name, c := range map[string]struct {
		old, now column
		want     bool
	}{
		"declared alike":       {column{Type: "long"}, column{Type: "long"}, true},
		"declared differently": {column{Type: "long"}, column{Type: "string"}, false},
		"stored alike":         {column{Type: "integer", Stored: "long"}, column{Type: "long", Stored: "long"}, true},
		"stored differently":   {column{Stored: "long"}, column{Stored: "string"}, false},
		"the old is unknown":   {column{}, column{Type: "long"}, true},
		"the new is unknown":   {column{Type: "long"}, column{}, true},
		"the old is masked":    {column{Name: "card", Type: "string"}, column{Type: "long"}, true},
	} {
		expect.Equal(t, f.sameType(&c.old, &c.now), c.want, name)
	}
}

func TestOnlyASnapshotWithTheNewNameFillsARenamedColumn(t *testing.T) {
	t.Parallel()

	for us, want := range map[int64]bool{5: false, 20: true} {
		f, snapshot := followerWith(nil), rowsAt(us, "id b")
		snapshot.Change.Snapshot = connectors.SnapshotTrue
		f.changesIn(rowsAt(10, "id a"), snapshot)
		expect.Equal(t, f.changes[0].Filled, want, us)
	}
}

func TestBeyondTheLimitOnlyKnownColumnsAreFollowed(t *testing.T) {
	t.Parallel()

	var names []string
	for i := range maxColumns - 2 {
		names = append(names, fmt.Sprint("c", i))
	}

	many := strings.Join(names, " ")
	got := followerWith(nil).changesIn(rowsAt(10, many+" a"), rowsAt(20, many+" last surplus #a"))
	expect.Equal(t, got, "retyped a string long, added last")
}

// The test is not parallel, since it counts the allocations of the process.
func TestANewNameDoesNotIndexTheKnownNamesAgain(t *testing.T) {
	f := followerWith(nil)
	for i := range maxColumns {
		f.Columns = append(f.Columns, column{Name: fmt.Sprint("pod", i), Gone: true})
	}

	rows := rowsAt(10, "another")
	expect.Equal(t, testing.AllocsPerRun(100, func() { f.compare(rows) }), 0)
}
