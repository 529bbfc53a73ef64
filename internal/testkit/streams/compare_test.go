package streams

import (
	"strings"
	"testing"
)

func TestCompareReportsDifferences(t *testing.T) {
	t.Parallel()
	table := &Table{
		Database:   "postgresql",
		PrimaryKey: []string{"id"},
		Columns: []Column{{"id", "integer"}, {"at", "timestamp with time zone"}, {"n", "numeric(10,2)"}, {"day", "date"}, {"raw", "bytea"},
			{"tags", "text[]"}},
		Rows: []map[string]*string{
			{
				"id":   new("1"),
				"at":   new("2026-01-31 23:59:59.5+00"),
				"n":    new("1.50"),
				"day":  new("2026-01-31"),
				"raw":  new("00ff"),
				"tags": new(`{a,NULL,"b,c"}`),
			},
			{"id": new("2"), "at": new("infinity"), "n": nil, "day": nil, "raw": nil, "tags": nil},
		},
	}

	good := []string{
		`{"id":2,"at":null,"n":null,"day":null,"raw":null,"tags":null,"_rescued_data":"{\"at\":\"infinity\"}"}`,
		`{"id":1,"at":"2026-01-31T23:59:59.500000Z","n":"1.5","day":20484,"raw":"AP8=","tags":["a",null,"b,c"],"_cdc_operation":"c"}`,
	}
	if d := table.Compare(good); len(d) > 0 {
		t.Errorf("equal rows differ: %v", d)
	}

	for what, rows := range map[string][]string{
		"missing":  good[:1],
		"too much": append([]string{strings.Replace(good[0], `"id":2`, `"id":3`, 1)}, good...),
		"tags":     {good[0], strings.Replace(good[1], `"b,c"`, `"b"`, 1)},
		"day":      {good[0], strings.Replace(good[1], `20484`, `20485`, 1)},
		"at":       {strings.Replace(good[0], `infinity`, `-infinity`, 1), good[1]},
	} {
		d := strings.Join(table.Compare(rows), "\n")
		if !strings.Contains(d, what) {
			t.Errorf("%s: not reported in %q", what, d)
		}
	}
}

func TestCompareWithoutKeyIsAMultiset(t *testing.T) {
	t.Parallel()
	table := &Table{
		Database: "mariadb",
		Columns:  []Column{{"a", "int(11)"}, {"b", "varchar(20)"}},
		Rows:     []map[string]*string{{"a": new("1"), "b": new("x")}, {"a": new("1"), "b": new("x")}},
	}
	if d := table.Compare([]string{`{"a":1,"b":"x"}`, `{"a":1,"b":"x"}`}); len(d) > 0 {
		t.Error(d)
	}
	if d := table.Compare([]string{`{"a":1,"b":"x"}`, `{"a":1,"b":"y"}`}); len(d) != 2 {
		t.Errorf("%q, want one missing and one too much", d)
	}
}
