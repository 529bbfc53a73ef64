package expr

import (
	"testing"
	"time"

	"sluice.io/sluice/internal/sql/syntax"
)

// nothing is a Scope without columns.
type nothing struct{}

func (nothing) Column(n *syntax.Name) (*Expr, error) { return nil, syntax.Errorf("", 0, "no %s", n) }
func (nothing) Replace(syntax.Node) (*Expr, error)   { return nil, nil }

// value computes an expression without columns.
func value(t *testing.T, text string) string {
	t.Helper()
	return valueIn(t, text, false)
}

// valueIn is value, as the MySQL port computes it if mysql is set.
func valueIn(t *testing.T, text string, mysql bool) string {
	t.Helper()
	s, err := syntax.Parse("SELECT " + text)
	if err != nil {
		t.Fatal(err)
	}

	b := &Binder{Text: text, Scope: nothing{}, Now: time.Unix(0, 0), MySQL: mysql}
	e, err := b.Bind(s.Items[0].X)
	if err != nil {
		return "error: " + err.Error()
	}

	v, err := e.Eval(&Batch{N: 1})
	if err != nil {
		return "error: " + err.Error()
	}
	if v.IsNull(0) {
		return e.Type.Kind.String() + " null"
	}
	return e.Type.Kind.String() + " " + Format(v, 0)
}

// TestCalendar parses times with formats, and adds intervals whose number is a column.
func TestCalendar(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"date_format(TIMESTAMP '2026-03-04 15:06:07.5', '%Y-%m-%d %H:%i:%s.%f %y %c %e %j %h %l %p %T %M %b %W %a %D %u %w " +
			"100%%')": "string 2026-03-04 15:06:07.500000 26 3 4 063 03 3 PM 15:06:07 March Mar Wednesday Wed 4th 10 3 100%",
		"date_format(DATE '2026-03-12', '%D')":                         "string 12th",
		"date_parse('2026-03-04', '%Y-%m-%d')":                         "date 2026-03-04",
		"date_parse('2026-4-01', '%Y-%m-%d')":                          "date 2026-04-01",
		"date_parse('2026-02-30', '%Y-%m-%d')":                         "date null",
		"date_parse('', '%Y-%m-%d')":                                   "date null",
		"date_parse('2026-03-04 15', '%Y-%m-%d %H')":                   "timestamp_ntz 2026-03-04 15:00:00",
		"date_parse('2026-03-04 15:06:07.25', '%Y-%m-%d %H:%i:%s.%f')": "timestamp_ntz 2026-03-04 15:06:07.25",
		"date_parse('2026-03-04 15:06:07', '%Y-%m-%d %H:%i:%s.%f')":    "timestamp_ntz 2026-03-04 15:06:07",
		"date_parse('March 4, 2026 12:30 am', '%M %e, %Y %h:%i %p')":   "timestamp_ntz 2026-03-04 00:30:00",
		"date_parse('x', '%Y')":                                        "date null",
		"date_parse('2026-03-04 1:02:03', '%Y-%m-%d %T')":              "timestamp_ntz 2026-03-04 01:02:03",
		"from_unixtime(1767225600)":                                    "timestamp 2026-01-01 00:00:00Z",
		"from_unixtime(0.5)":                                           "timestamp 1970-01-01 00:00:00.5Z",
		"date_add('day', 1 + 1, DATE '2026-02-27')":                    "date 2026-03-01",
		"date_add('month', 1, DATE '2026-01-31')":                      "date 2026-02-28",
		"date_add('hour', -1, TIMESTAMP '2026-01-01 00:00:00')":        "timestamp 2025-12-31 23:00:00Z",
		"date_add('week', 1, TIMESTAMP '2026-01-01 00:00:00')":         "timestamp 2026-01-08 00:00:00Z",
		"date_add('hour', 1, DATE '2026-01-01')":                       "timestamp_ntz 2026-01-01 01:00:00",
		"date_add('day', NULL, DATE '2026-01-01')":                     "date null",
	} {
		if got := value(t, text); got != want {
			t.Errorf("%s: %s, want %s", text, got, want)
		}
	}

	for _, text := range []string{"date_add('age', 1, now())", "date_add('day', 9223372036854775807, now())",
		"date_add('day', 1.5, now())", "date_add('year', 9000000000000, now())", "date_add('year', 400000, now())",
		"date_format(now(), '%Q')", "date_parse(5, '%Y')", "date_parse('x', '%j')", "from_unixtime('x')"} {
		if got := value(t, text); len(got) < 6 || got[:6] != "error:" {
			t.Errorf("%s returns %s", text, got)
		}
	}
}
