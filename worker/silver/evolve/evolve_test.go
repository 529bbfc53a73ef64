package evolve

import (
	"math"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lakeformat"
)

func TestEscapedNamesRoundTrip(t *testing.T) {
	for name, want := range map[string]string{
		"id":             "id",
		"Ledger No":      "Ledger_x0020_No",
		"a=b":            "a_x003D_b",
		"_x0020_":        "_x005F_x0020_",
		"":               "_x_",
		"_x_":            "_x005F_x_",
		"_cdc_sequence":  "_x005F_cdc_sequence",
		"_CDC_Sequence":  "_x005F_CDC_Sequence",
		"über,x":         "über_x002C_x",
		"a_b":            "a_b",
		"http_x_real_ip": "http_x_real_ip",
		"_x_x_":          "_x_x_",
		"a_x_b c":        "a_x005F_x_b_x0020_c",
		"_x12_":          "_x12_",
		"_x0000 ":        "_x005F_x0000_x0020_",
	} {
		if got := EscapeName(name); got != want {
			t.Errorf("EscapeName(%q) = %q, want %q", name, got, want)
		}
	}

	rapid.Check(t, func(t *rapid.T) {
		name := rapid.StringOfN(rapid.SampledFrom([]rune(" _xX0020_,aé;=\t{}5F")), 0, 14, -1).Draw(t, "name")
		col := EscapeName(name)
		if strings.ContainsAny(col, " ,;{}()\n\t=") || Reserved(col) {
			t.Fatalf("%q is not a valid name", col)
		}
		if got := lakeformat.UnescapeColumn(col); got != name {
			t.Fatalf("%q → %q → %q", name, col, got)
		}
	})
}

func row(types []schema.Type, kv ...any) connectors.Row {
	sh := &connectors.Shape{Types: types}
	var r connectors.Row
	for i := 0; i < len(kv); i += 2 {
		sh.Names = append(sh.Names, kv[i].(string))
		r.Values = append(r.Values, kv[i+1].(connectors.Value))
	}
	r.Shape = sh
	return r
}

func names(c *Columns) string {
	var out []string
	for _, f := range c.Schema.Fields {
		out = append(out, f.Name+" "+f.Type.String())
	}
	return strings.Join(out, ", ")
}

func TestColumnsFollowRowsWithoutSchema(t *testing.T) {
	c := New(schema.Schema{}, Policy{})
	null := connectors.NullValue()
	c.Observe(row(nil, "id", connectors.Int(schema.Long, 1), "a", null, "Value", connectors.Text("x"), "value", connectors.Float(1)), false)
	c.Sealed()
	want := "id long, Value string, value_1d775834 double"
	if got := names(c); got != want {
		t.Fatalf("%s, want %s", got, want)
	}

	c.Observe(row(nil, "id", connectors.Int(schema.Long, 1), "a", connectors.Int(schema.Long, 7)), false)
	p, _ := c.Observe(row(nil, "a", connectors.Float(1.5), "Value", connectors.Int(schema.Long, 3)), false)
	if got := names(c); got != want+", a double" {
		t.Fatal(got)
	}
	if c.Widened["a"].Kind != schema.Long {
		t.Fatal("the widening is not reported")
	}
	if p.Src[3] != 0 || p.Src[0] != -1 || p.Src[1] != 1 {
		t.Fatal(p.Src)
	}
	if back := New(c.Schema, Policy{}); back.BySource("value") != 2 || back.BySource("Value") != 1 {
		t.Fatal("names are not found again")
	}
}

func TestPolicies(t *testing.T) {
	base := schema.Schema{Fields: []schema.Field{{Name: "id", Type: schema.Of(schema.Integer)}, {Name: "d", Type: schema.DecimalOf(8, 2)}}}
	typed := func(ts ...schema.Type) []schema.Type { return ts }
	long, dec := schema.Of(schema.Long), schema.DecimalOf(14, 4)

	wide := row(typed(long, dec), "id", connectors.Int(schema.Long, 1), "d", connectors.Dec("\x01", 4))
	for _, k := range []struct {
		policy Policy
		row    connectors.Row
		want   string
		reject string
	}{
		{Policy{}, wide, "id long, d decimal(14,4)", ""},
		{Policy{Widen: Ignore}, wide, "id integer, d decimal(8,2)", ""},
		{Policy{Widen: Reject}, wide, "id integer, d decimal(8,2)", "grows"},
		{Policy{Add: Reject}, row(typed(long), "n", connectors.Int(schema.Long, 1)), "id integer, d decimal(8,2)", "new"},
		{Policy{Add: Ignore}, row(typed(long), "n", connectors.Int(schema.Long, 1)), "id integer, d decimal(8,2)", ""},
		{Policy{Type: Reject}, row(nil, "id", connectors.Text("x")), "id integer, d decimal(8,2)", "type"},
		{Policy{Drop: Reject}, row(nil, "id", connectors.Int(schema.Integer, 1)), "id integer, d decimal(8,2)", "missing"},
		{Policy{Exclude: []string{"n"}}, row(typed(long), "n", connectors.Int(schema.Long, 1)), "id integer, d decimal(8,2)", ""},
	} {
		c := New(base, k.policy)
		_, reason := c.Observe(k.row, false)
		if got := names(c); got != k.want || (reason == "") != (k.reject == "") || !strings.Contains(reason, k.reject) {
			t.Errorf("%+v: %s, %q", k.policy, got, reason)
		}
	}
}

// The policies hold for the first merge, too (D7).
func TestPoliciesBeforeTableExists(t *testing.T) {
	long := schema.Of(schema.Long)
	one := connectors.Int(schema.Long, 1)
	first := row([]schema.Type{long, long}, "id", one, "a", one)
	more := row([]schema.Type{long, long, long}, "id", one, "a", one, "n",
		one)

	less := row([]schema.Type{long}, "id", one)
	for _, k := range []struct {
		policy Policy
		row    connectors.Row
		want   string
		reject string
	}{
		{Policy{}, more, "id long, a long, n long", ""},
		{Policy{Add: Ignore}, more, "id long, a long", ""},
		{Policy{Add: Reject}, more, "id long, a long", "new"},
		{Policy{Drop: Reject}, less, "id long, a long", "missing"},
	} {
		c := New(schema.Schema{}, k.policy)
		c.Observe(row([]schema.Type{long}, "id", one), true)
		if _, reason := c.Observe(first, false); reason != "" {
			t.Fatal(reason)
		}

		_, reason := c.Clone().Observe(k.row, false)
		if _, again := c.Observe(k.row, false); again != reason {
			t.Errorf("%+v: a copy says %q, not %q", k.policy, reason, again)
		}
		if got := names(c); got != k.want || (reason == "") != (k.reject == "") || !strings.Contains(reason, k.reject) {
			t.Errorf("%+v: %s, %q", k.policy, got, reason)
		}
	}
}

// A conversion that is reported as lossless is reversible.
func TestConvertLosesNothing(t *testing.T) {
	types := []schema.Type{schema.Of(schema.Byte), schema.Of(schema.Integer), schema.Of(schema.Long),
		schema.Of(schema.Double), schema.Of(schema.Float),
		schema.DecimalOf(10, 2), schema.DecimalOf(38, 0), schema.DecimalOf(20, 5), schema.Of(schema.Date), schema.Of(schema.Timestamp),
		schema.Of(schema.TimestampNTZ)}

	rapid.Check(t, func(t *rapid.T) {
		from, to := rapid.SampledFrom(types).Draw(t, "from"), rapid.SampledFrom(types).Draw(t, "to")
		var v connectors.Value
		switch from.Kind {
		case schema.Double:
			v = connectors.Float(rapid.OneOf(rapid.Float64(), rapid.Float64Range(-5, 5),
				rapid.Map(rapid.Int32(), func(i int32) float64 { return float64(i) })).Draw(t, "f"))
		case schema.Float:
			v = connectors.Float(float64(rapid.Float32().Draw(t, "f")))
			v.Kind = schema.Float
		case schema.Decimal:
			v = connectors.Dec(string(rapid.SliceOfN(rapid.Byte(), 1, 5).Draw(t, "d")), from.Scale)
			if _, ok := Convert(v, from); !ok {
				t.Skip()
			}
		default:
			v = connectors.Int(from.Kind, rapid.Int64().Draw(t, "i"))
			if from.Kind == schema.Date {
				v.Int >>= 40
			}
			if !columnar.InRange(from.Kind, v.Int) {
				t.Skip()
			}
		}

		w, ok := Convert(v, to)
		if !ok {
			return
		}

		back, ok := Convert(w, from)
		if !ok {
			t.Fatalf("%v → %s: no way back", v, to)
		}
		a, b := string(columnar.AppendJSON(nil, v)), string(columnar.AppendJSON(nil, back))
		if a != b {
			t.Fatalf("%s %s → %s → %s", from, a, to, b)
		}
	})
}

func TestConvertFloatToDoubleShowsAllDigits(t *testing.T) {
	v := connectors.Float(1.00390625)
	v.Kind = schema.Float
	w, ok := Convert(v, schema.Of(schema.Double))
	if got := string(columnar.AppendJSON(nil, w)); !ok || got != "1.00390625" {
		t.Errorf("%s, %v", got, ok)
	}
}

func TestConvertKeepsTheSignOfZero(t *testing.T) {
	for _, to := range []schema.Type{schema.Of(schema.Long), schema.DecimalOf(10, 2)} {
		if w, ok := Convert(connectors.Float(math.Copysign(0, -1)), to); ok {
			t.Errorf("-0 became %s as %s", columnar.AppendJSON(nil, w), to)
		}
	}
}

func TestRescueIsAnObject(t *testing.T) {
	var r Rescue
	r.Put("b", connectors.Dec("\x01\x00", 2), schema.DecimalOf(8, 2))
	r.PutText("a", "infinity")
	if got := r.JSON(); got != `{"a":"infinity","b":2.56}` {
		t.Fatal(got)
	}
	if got := ParseRescue(r.JSON()); got.JSON() != r.JSON() {
		t.Fatal(got)
	}
}

// A decimal with as many digits as an integer column has a larger range, so the column widens instead of rescuing values. This
// happens when bigint.unsigned.handling.mode changes from long to precise.
func TestIntegersGrowToDecimals(t *testing.T) {
	for _, k := range []struct {
		have      schema.Kind
		precision int
		scale     int
		want      string
	}{
		{schema.Byte, 2, 0, "byte"}, {schema.Byte, 3, 0, "decimal(3,0)"}, {schema.Short, 4, 0, "short"}, {schema.Short, 5, 0, "decimal(5,0)"},
		{schema.Integer, 9, 0, "integer"}, {schema.Integer, 10, 0, "decimal(10,0)"}, {schema.Integer, 4, 2, "decimal(12,2)"},
		{schema.Long, 18, 0, "long"}, {schema.Long, 19, 0, "decimal(20,0)"}, {schema.Long, 20, 0, "decimal(20,0)"},
		{schema.Long, 38, 18, "decimal(38,18)"}, {schema.Long, 38, 19, "long"},
	} {
		if got, _ := Unify(schema.Of(k.have), schema.DecimalOf(k.precision, k.scale)); got.String() != k.want {
			t.Errorf("%s and decimal(%d,%d): %s, want %s", k.have, k.precision, k.scale, got, k.want)
		}
	}
}

// A string accepts any value with an exact text form, also inside nested values. The rescued value converts to the same text.
func TestTextsTakeScalars(t *testing.T) {
	str := schema.Of(schema.String)
	float := connectors.Float(0.1)
	float.Kind = schema.Float

	for _, c := range []struct {
		v    connectors.Value
		want string
	}{
		{connectors.Bool(true), "true"}, {connectors.Int(schema.Byte, -5), "-5"},
		{connectors.Int(schema.Long, math.MinInt64), "-9223372036854775808"},
		{connectors.Float(1.5), "1.5"}, {connectors.Float(math.Copysign(0, -1)), "-0"},
		{connectors.Dec("\x04\xe2", 2), "12.50"}, {connectors.Dec("\xff", 3), "-0.001"}, {connectors.Dec("\x07", -2), "700"},
		{connectors.Int(schema.Date, 20443), "2025-12-21"}, {connectors.Int(schema.Timestamp, 1766300000123456), "2025-12-21T06:53:20.123456Z"},
		{connectors.Int(schema.TimestampNTZ, 1766300000000000), "2025-12-21T06:53:20"},
	} {
		got, ok := Convert(c.v, str)
		if !ok || !got.Equal(connectors.Text(c.want)) {
			t.Errorf("%v: %q, %t, want %s", c.v, got.Str, ok, c.want)
		}
		if back, ok := FromJSON(string(columnar.AppendJSON(nil, c.v)), str); !ok || !back.Equal(got) {
			t.Errorf("%s: %q, %t comes back", c.want, back.Str, ok)
		}
	}

	one := connectors.Int(schema.Long, 1)
	list := connectors.Nested(schema.Array, []connectors.Value{connectors.Text("a"), one})
	for _, v := range []connectors.Value{connectors.Bytes("\x00\x01\x02"), list} {
		if got, ok := Convert(v, str); ok {
			t.Errorf("%v became %q", v, got.Str)
		}
		if back, ok := FromJSON(string(columnar.AppendJSON(nil, v)), str); ok {
			t.Errorf("%v came back as %q", v, back.Str)
		}
	}

	if got, ok := Convert(list, schema.ArrayOf(str)); !ok || got.Kids()[1].Str != "1" {
		t.Errorf("%v, %t", got, ok)
	}

	member := func(types ...schema.Type) schema.Type {
		s := schema.Type{Kind: schema.Struct}
		for i, f := range types {
			s.Fields = append(s.Fields, schema.Field{Name: string(rune('a' + i)), Type: f, Nullable: true})
		}
		return s
	}
	if to, change := Unify(member(str), member(schema.Of(schema.Long), str)); change != Wider || !to.Equal(member(str, str)) {
		t.Errorf("a struct whose text gets a number grows to %s", to)
	}
}

func TestTypeOfNamesStructMembersUniquely(t *testing.T) {
	kids := make([]connectors.Value, 12)
	for i := range kids {
		kids[i] = connectors.Int(schema.Long, int64(i))
	}

	var names []string
	for _, f := range TypeOf(connectors.Nested(schema.Struct, kids)).Fields {
		names = append(names, f.Name)
	}
	if got, want := strings.Join(names, " "), "f0 f1 f2 f3 f4 f5 f6 f7 f8 f9 f10 f11"; got != want {
		t.Errorf("member names = %s, want %s", got, want)
	}
}
