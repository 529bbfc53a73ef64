package expr

import (
	"context"
	"errors"
	"os"
	"strings"
	"testing"
	"unsafe"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/sql/vec"
)

// Each line of the file has an expression and the answer of DuckDB, except that numbers in JSON keep their digits.
func TestFunctionsAnswerAsDuckDB(t *testing.T) {
	t.Parallel()
	file, err := os.ReadFile("testdata/functions.txt")
	if err != nil {
		t.Fatal(err)
	}

	for line := range strings.Lines(string(file)) {
		text, want, _ := strings.Cut(line, " =>")
		kind, got, _ := strings.Cut(value(t, text), " ")
		if got == "null" && !strings.HasPrefix(text, `json_extract('{"a":null}'`) { // there it is JSON
			got = "NULL"
		}
		want = strings.TrimSpace(want)
		if got != want {
			t.Errorf("%s: %s %s, want %s", text, kind, got, want)
		}
	}
}

func TestFunctionsRefuse(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		`json_extract('nope', 'a')`:                                     `"nope" is not JSON`,
		`json_extract('{}', '$["a"]')`:                                  "is not valid at",
		`regexp_matches('a', '(')`:                                      "missing closing )",
		`regexp_matches('a', 'a', 'g')`:                                 "has no option g",
		`regexp_matches('a', '` + strings.Repeat("a{999}", 11) + `')`:   "may have 10000 characters",
		`regexp_replace('a', 'a', '\1')`:                                "the number of a group",
		`regexp_extract('a', 'a', -1)`:                                  "the number of a group",
		`stdev(1)`:                                                      "there is stddev_pop, stddev_samp",
		`lpad('a', 3, '')`:                                              "with an empty one",
		`time_bucket(INTERVAL 0 DAY, DATE '2026-01-01')`:                "a width above zero",
		`time_bucket(INTERVAL 1 DAY, DATE '2026-01-01', 'Mars/Crater')`: "unknown time zone",
		`strftime(DATE '2026-01-01', '%Q')`:                             "%Q, which is not supported",
	} {
		if got := value(t, text); !strings.HasPrefix(got, "error") || !strings.Contains(got, want) {
			t.Errorf("%.60s: %s", text, got)
		}
	}
}

func TestFunctionsOfMySQL(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"round(log(100), 3)":      "double 4.605",
		"concat_ws('-', TRUE, 2)": "string 1-2",
		"ascii('é')":              "long 195",
	} {
		if got := valueIn(t, text, true); got != want {
			t.Errorf("%s: %s, want %s", text, got, want)
		}
	}
}

// endsLater is a context that ends after it was asked some times.
type endsLater struct {
	context.Context
	left int
}

func (c *endsLater) Err() error {
	c.left--
	if c.left < 0 {
		return context.Canceled
	}
	return nil
}

// A match in a long text has the same groups as in a short one, and ends with its context.
func TestLongMatch(t *testing.T) {
	t.Parallel()
	p, _, err := newPattern("regexp_extract", textConstant(`x{500}|(\w)$`), nil)
	if err != nil {
		t.Fatal(err)
	}

	r := &row{s: []string{strings.Repeat("ä", 5000) + "b", p.text}}
	got := ""
	found := func(at []int) error { got, _ = group(r.s[0], at, 1); return nil }
	if err := p.each(r, found); err != nil || got != "b" {
		t.Errorf("%q, %v", got, err)
	}

	r.meter = &Meter{ctx: &endsLater{t.Context(), 100}}
	if err := p.each(r, found); !errors.Is(err, context.Canceled) {
		t.Errorf("after the end of its context: %v", err)
	}
}

func TestNestedValuesAsJSON(t *testing.T) {
	t.Parallel()
	ty := schema.StructOf(schema.Field{Name: "a", Type: schema.MapOf(long, textList)}, schema.Field{Name: "b", Type: double})
	x := connectors.Nested(schema.Struct, []connectors.Value{
		connectors.Nested(schema.Map, []connectors.Value{connectors.Int(schema.Long, 7),
			connectors.Nested(schema.Array, []connectors.Value{connectors.Text(`"`), connectors.NullValue()})}),
		connectors.Float(2)})
	if got, err := appendJSON(nil, x, ty); err != nil || string(got) != `{"a":{"7":["\"",null]},"b":2.0}` {
		t.Errorf("%s, %v", got, err)
	}
}

// Scans reuse the memory of their texts, so a pattern or a path that is kept for the next row must be a copy.
func TestPatternsOutliveTheirBatch(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]string{"regexp_extract": "ab", "json_extract_string": "12"} {
		e, err := functions[name].bind([]*Expr{textConstant(`{"a":1,"b":2}`), ColumnOf(0, "", text)})
		if err != nil {
			t.Fatal(err)
		}

		var memory byte
		got := ""
		for _, memory = range []byte("ab") {
			v, err := e.Eval(&Batch{N: 1, Cols: []*vec.Vec{{Type: text, Strs: []string{unsafe.String(&memory, 1)}}}})
			if err != nil {
				t.Fatal(err)
			}
			got += v.Strs[0]
		}

		if got != want {
			t.Errorf("%s: %s, want %s", name, got, want)
		}
	}
}
