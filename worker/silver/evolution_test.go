package silver_test

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/schema"
)

// shaped makes a change of row id whose source declares these columns beside id.
func shaped(op connectors.Op, off, id int64, types []schema.Type, kv ...any) connectors.Change {
	c := rec(op, off, id, kv...)
	c.After.Shape.Types = append([]schema.Type{schema.Of(schema.Long)}, types...)
	return c
}

// TestEvolutionCells checks each kind of source schema change under each policy: the table's columns, its rows, rescued values
// and dead letters. Row 1 exists with a=1, b="x". The change arrives with an update of row 1 and a new row 2, in one batch
// between rows 3 and 4, which have the old shape.
func TestEvolutionCells(t *testing.T) {
	t.Parallel()
	integer := schema.Of(schema.Integer)
	long8 := schema.Of(schema.Long)
	str := schema.Of(schema.String)
	i32 := func(i int64) connectors.Value { return connectors.Int(schema.Integer, i) }
	old := []schema.Type{integer, str}
	type change struct {
		types []schema.Type
		row   func(id int64) []any
	}

	changes := map[string]change{
		"add":    {[]schema.Type{integer, str, str}, func(id int64) []any { return []any{"a", i32(10 * id), "b", text("y"), "n", text("new")} }},
		"widen":  {[]schema.Type{long8, str}, func(id int64) []any { return []any{"a", long(id << 40), "b", text("y")} }},
		"fits":   {[]schema.Type{long8, str}, func(id int64) []any { return []any{"a", long(10 * id), "b", text("y")} }},
		"drop":   {[]schema.Type{integer}, func(id int64) []any { return []any{"a", i32(10 * id)} }},
		"rename": {[]schema.Type{integer, str}, func(id int64) []any { return []any{"a", i32(10 * id), "b2", text("y")} }},
		"type":   {[]schema.Type{integer, integer}, func(id int64) []any { return []any{"a", i32(10 * id), "b", i32(77)} }},
	}

	const was, three, four = `{"a":1,"b":"x","id":1}`, `{"a":3,"b":"z","id":3}`, `{"a":4,"b":"z","id":4}`
	for _, c := range []struct {
		change  string
		set     string // of schema.evolution.*: kind=policy, comma list
		columns string
		rows    []string // rows 1 and 2, with rescued values after ~
		letters string   // part of the reason for rows 1 and 2
	}{
		{"add", "", "id long, a integer, b string, n string", []string{`{"a":10,"b":"y","id":1,"n":"new"}`, `{"a":20,"b":"y","id":2,"n":"new"}`,
			`{"a":3,"b":"z","id":3,"n":null}`, `{"a":4,"b":"z","id":4,"n":null}`}, ""},
		{"add", "add=ignore", "id long, a integer, b string", []string{`{"a":10,"b":"y","id":1}`, `{"a":20,"b":"y","id":2}`, three, four}, ""},
		{"add", "add=reject", "id long, a integer, b string", []string{was, three, four}, `column "n" is new`},
		{"widen", "", "id long, a long, b string",
			[]string{`{"a":1099511627776,"b":"y","id":1}`, `{"a":2199023255552,"b":"y","id":2}`, three, four}, ""},
		{"widen", "widen=ignore", "id long, a integer, b string",
			[]string{`{"a":null,"b":"y","id":1}~{"a":1099511627776}`, `{"a":null,"b":"y","id":2}~{"a":2199023255552}`, three, four}, ""},
		{"widen", "widen=reject", "id long, a integer, b string", []string{was, three, four}, `column "a" grows from integer to long`},
		{"fits", "", "id long, a long, b string", []string{`{"a":10,"b":"y","id":1}`, `{"a":20,"b":"y","id":2}`, three, four}, ""},
		{"fits", "widen=ignore", "id long, a integer, b string", []string{`{"a":10,"b":"y","id":1}`, `{"a":20,"b":"y","id":2}`, three, four}, ""},
		{"drop", "", "id long, a integer, b string", []string{`{"a":10,"b":null,"id":1}`, `{"a":20,"b":null,"id":2}`, three, four}, ""},
		{"drop", "drop=ignore", "id long, a integer, b string", []string{`{"a":10,"b":"x","id":1}`, `{"a":20,"b":null,"id":2}`, three, four}, ""},
		{"drop", "drop=reject", "id long, a integer, b string", []string{was, three, four}, `column "b" is missing`},
		{"rename", "", "id long, a integer, b string, b2 string", []string{`{"a":10,"b":null,"b2":"y","id":1}`,
			`{"a":20,"b":null,"b2":"y","id":2}`, `{"a":3,"b":"z","b2":null,"id":3}`, `{"a":4,"b":"z","b2":null,"id":4}`}, ""},
		{"rename", "add=ignore,drop=ignore", "id long, a integer, b string",
			[]string{`{"a":10,"b":"x","id":1}`, `{"a":20,"b":null,"id":2}`, three, four}, ""},
		{"rename", "add=reject,drop=reject", "id long, a integer, b string", []string{was, three, four}, `column "b2" is new`},
		{"rename", "drop=reject", "id long, a integer, b string", []string{was, three, four}, `column "b" is missing`},
		{"rename", "add=reject", "id long, a integer, b string", []string{was, three, four}, `column "b2" is new`},
		{"type", "", "id long, a integer, b string", []string{`{"a":10,"b":"77","id":1}`, `{"a":20,"b":"77","id":2}`, three, four}, ""},
		{"type", "type=ignore", "id long, a integer, b string",
			[]string{`{"a":10,"b":"77","id":1}`, `{"a":20,"b":"77","id":2}`, three, four}, ""},
		{"type", "type=reject", "id long, a integer, b string", []string{was, three, four}, `column "b" is string, the event has integer`},
	} {
		for _, mode := range []string{"deletion-vectors", "copy-on-write"} {
			for n := range 4 {
				scd, compatibility := 1+n%2, []string{"widest", "full"}[n/2]
				t.Run(fmt.Sprintf("%s/%s/%s/scd %d/%s", c.change, c.set, mode, scd, compatibility), func(t *testing.T) {
					t.Parallel()
					set := func(k *config.Sink) {
						k.SilverMergeMode = mode
						k.SilverSCDType = scd
						k.SilverCompatibility = compatibility

						for s := range strings.SplitSeq(c.set, ",") {
							kind, policy, _ := strings.Cut(s, "=")
							switch kind {
							case "add":
								k.EvolveAdd = policy
							case "widen":
								k.EvolveWiden = policy
							case "drop":
								k.EvolveDrop = policy
							case "type":
								k.EvolveType = policy
							}
						}
					}

					x := newBench(t, set)
					ch := changes[c.change]
					x.merge(shaped(cOp, 1, 1, old, "a", i32(1), "b", text("x")))
					x.merge(shaped(cOp, 2, 3, old, "a", i32(3), "b", text("z")), shaped(uOp, 3, 1, ch.types, ch.row(1)...),
						shaped(cOp, 4, 2, ch.types, ch.row(2)...),
						shaped(cOp, 5, 4, old, "a", i32(4), "b", text("z")))

					for again := range 2 {
						var columns []string
						for _, f := range x.m.Columns.Schema.Fields {
							if !strings.HasPrefix(f.Name, "_") {
								columns = append(columns, f.Name+" "+f.Type.String())
							}
						}

						if got := strings.Join(columns, ", "); got != c.columns {
							t.Errorf("columns %s, want %s", got, c.columns)
						}

						var got []string
						for _, l := range canonicalRows(t, x.b, "silver/t") {
							if strings.Contains(l, `"__END_AT":"`) {
								continue
							}
							got = append(got, dataOnly(t, l)+rescuedOf(t, l))
						}

						want := slices.Sorted(slices.Values(c.rows))
						slices.Sort(got)
						if !slices.Equal(got, want) {
							t.Errorf("rows, time %d:\n%s\nwant\n%s", again, strings.Join(got, "\n"), strings.Join(want, "\n"))
						}
						if n := len(x.letters); (n == 2) != (c.letters != "") || (n != 0 && n != 2) {
							t.Fatalf("%d dead letters: %+v", n, x.letters)
						}

						for _, l := range x.letters {
							if l.Stage != connectors.StageApply || !strings.Contains(l.Reason, c.letters) || !strings.Contains(l.Reason, "schema.evolution.") {
								t.Errorf("dead letter %s: %s", l.Stage, l.Reason)
							}
						}

						// Reopening and compacting change nothing.
						x.reopen(set)
						if err := x.m.Idle(context.Background()); err != nil {
							t.Fatal(err)
						}
						maintain(t, x)
					}
				})
			}
		}
	}
}

// A delete may be the first event to declare a column's wider type.
func TestColumnGrowsWithADelete(t *testing.T) {
	t.Parallel()
	integer, double := schema.Of(schema.Integer), schema.Of(schema.Double)
	for _, set := range []func(*config.Sink){nil, func(k *config.Sink) { k.SilverSCDType = 2 },
		func(k *config.Sink) { k.SilverDeleteMode = "soft" }} {
		for _, keyed := range []bool{true, false} {
			x := newBench(t, set)
			one := func(c connectors.Change) connectors.Change {
				if !keyed {
					c.Key = connectors.Row{}
				}
				return c
			}

			x.merge(one(shaped(cOp, 1, 1, []schema.Type{integer}, "a", connectors.Int(schema.Integer, 1))),
				one(shaped(cOp, 2, 2, []schema.Type{integer}, "a", connectors.Int(schema.Integer, 2))))
			gone := shaped(uOp, 4, 1, []schema.Type{double}, "a", connectors.Float(1))
			gone.Op = dOp
			gone.Before = gone.After
			gone.BeforeQuality = connectors.BeforeFull
			gone.After = connectors.Row{}
			x.merge(one(shaped(cOp, 3, 3, []schema.Type{integer}, "a", connectors.Int(schema.Integer, -1))), one(gone))
			if got := strings.Join(canonicalRows(t, x.b, "silver/t"), "\n"); !strings.Contains(got, `"a":-1,`) || !strings.Contains(got, `"a":2,`) {
				t.Errorf("keyed %v: %s", keyed, got)
			}
		}
	}
}

// A string member of a struct accepts numbers, and the struct can still widen.
func TestTextsOfStructsTakeNumbers(t *testing.T) {
	t.Parallel()
	integer, str := schema.Of(schema.Integer), schema.Of(schema.String)
	x := newBench(t, nil)
	for id, types := range [][]schema.Type{{str}, {integer, integer}} {
		s := schema.Type{Kind: schema.Struct}
		var kids []connectors.Value
		for i, typ := range types {
			s.Fields = append(s.Fields, schema.Field{Name: string("xy"[i]), Type: typ, Nullable: true})
			v := connectors.Int(schema.Integer, 5)
			if typ.Kind == schema.String {
				v = text("a")
			}
			kids = append(kids, v)
		}

		x.merge(shaped(cOp, int64(id+1), int64(id+1), []schema.Type{s}, "s", connectors.Nested(schema.Struct, kids)))
	}

	x.want(`{"id":1,"s":{"x":"a","y":null}}`, `{"id":2,"s":{"x":"5","y":5}}`)
}

// A struct that does not fit is rescued with the names of its members.
func TestStructsAreRescuedWhole(t *testing.T) {
	t.Parallel()
	integer, str := schema.Of(schema.Integer), schema.Of(schema.String)
	object := func(kv ...any) schema.Type {
		s := schema.Type{Kind: schema.Struct}
		for i := 0; i < len(kv); i += 2 {
			s.Fields = append(s.Fields, schema.Field{Name: kv[i].(string), Type: kv[i+1].(schema.Type), Nullable: true})
		}
		return s
	}

	of := func(kids ...connectors.Value) connectors.Value { return connectors.Nested(schema.Struct, kids) }
	one := connectors.Int(schema.Integer, 1)
	old, other := object("x", integer, "y", integer), object("w", integer, "x", str, "y", integer)
	x := newBench(t, nil)
	x.merge(shaped(cOp, 1, 1, []schema.Type{old}, "s", of(one, one)))
	x.merge(shaped(cOp, 2, 2, []schema.Type{other}, "s", of(one, text("a"), connectors.NullValue())),
		shaped(cOp, 3, 3, []schema.Type{other}, "s", of(one, connectors.NullValue(), one)),
		shaped(cOp, 4, 4, []schema.Type{other}, "s", of(connectors.NullValue(), connectors.NullValue(), one)),
		shaped(cOp, 5, 5, []schema.Type{schema.ArrayOf(other)}, "s",
			connectors.Nested(schema.Array, []connectors.Value{of(one, text("a"), one)})))

	var got []string
	for _, l := range canonicalRows(t, x.b, "silver/t") {
		got = append(got, dataOnly(t, l)+rescuedOf(t, l))
	}

	slices.Sort(got)
	want := []string{`{"id":1,"s":{"x":1,"y":1}}`, `{"id":2,"s":null}~{"s":{"w":1,"x":"a","y":null}}`,
		`{"id":3,"s":{"x":null,"y":1}}~{"s":{"w":1,"x":null,"y":1}}`,
		`{"id":4,"s":{"x":null,"y":1}}`, `{"id":5,"s":null}~{"s":[{"w":1,"x":"a","y":1}]}`}
	if !slices.Equal(got, want) {
		t.Errorf("%s", strings.Join(got, "\n"))
	}
}

// rescuedOf returns a row's _rescued_data prefixed with ~, or "" if there is none.
func rescuedOf(t *testing.T, line string) string {
	t.Helper()
	var row struct {
		Rescued string `json:"_rescued_data"`
	}
	if err := json.Unmarshal([]byte(line), &row); err != nil {
		t.Fatal(err)
	}
	if row.Rescued == "" {
		return ""
	}
	return "~" + row.Rescued
}

// An existing column that is later excluded, or no longer included, keeps its stored values; new images write NULL.
func TestColumnsExcludedLater(t *testing.T) {
	t.Parallel()
	for name, set := range map[string]func(*config.Sink){
		"exclude": func(k *config.Sink) { k.SilverColumnsExclude = []string{"secret"} },
		"include": func(k *config.Sink) { k.SilverColumnsInclude = []string{"a"} },
		"exclude where dropped columns keep their values": func(k *config.Sink) {
			k.SilverColumnsExclude,
				k.EvolveDrop = []string{"secret"}, "ignore"
		},
		"exclude where nulls say nothing": func(k *config.Sink) {
			k.SilverColumnsExclude,
				k.SilverIgnoreNullUpdates = []string{"secret"}, true
		},
	} {
		for _, types := range [][]schema.Type{nil, {schema.Of(schema.Long), schema.Of(schema.Long), schema.Of(schema.String)}} {
			t.Run(fmt.Sprint(name, types != nil), func(t *testing.T) {
				t.Parallel()
				x := newBench(t, nil)
				row := func(op connectors.Op, off, id int64, secret string) connectors.Change {
					c := rec(op, off, id, "a", long(off), "secret", text(secret))
					c.After.Shape.Types = types
					return c
				}

				x.merge(row(cOp, 1, 1, "old"), row(cOp, 2, 2, "old"))
				x.reopen(set)
				x.merge(row(uOp, 3, 1, "new"), row(cOp, 4, 3, "new"))
				x.want(`{"a":2,"id":2,"secret":"old"}`, `{"a":3,"id":1,"secret":null}`, `{"a":4,"id":3,"secret":null}`)
			})
		}
	}
}

// Unsigned MySQL numbers from Maxwell and DMS share one numeric column, whether or not they exceed int64. That includes key columns.
func TestUnsignedNumbersWithoutSchema(t *testing.T) {
	t.Parallel()
	for _, ids := range [][2]string{{"7", "18446744073709551615"}, {"18446744073709551615", "7"}} {
		x := newBench(t, func(k *config.Sink) { k.Format = "maxwell" })
		for i, id := range append(ids[:], ids[0]) {
			x.merge(decoded(t, "maxwell", "", int64(i+1), "", fmt.Sprintf(`{"database":"d","table":"t","type":"insert","ts":1773480413,`+
				`"primary_key_columns":["id"],"data":{"id":%s,"n":%s,"i":%d}}`, id, id, i))...)
		}
		x.want(`{"i":1,"id":"`+ids[1]+`","n":"`+ids[1]+`"}`, `{"i":2,"id":"`+ids[0]+`","n":"`+ids[0]+`"}`)
	}
}
