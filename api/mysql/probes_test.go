package mysql

import (
	"context"
	"encoding/json"
	"os"
	"regexp"
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/sql"
)

// probeFile has statements after "> ". Below each is the answer of MariaDB between = and =, with ; between its rows, or the
// word "refused" if the port does not answer it. TestRealMariaDB checks the answers, and writes them with -update.
const probeFile = "testdata/mariadb.probes"

const refused = "refused"

// The table t of the probes. The lake stores w as text, like PostgreSQL's numeric.
const (
	probeColumns = "id long, n integer, m decimal(10,2), f double, s string, b boolean, d date, ts timestamp_ntz, w string"
	probeRows    = `1|7|10.50|2.5|a_b|true|2025-12-29|2025-12-29 13:04:05.678901|9.5
2|-3|-0.05|-1.25|axb|false|2026-01-01|2026-01-01 00:00:00|100
3|NULL|NULL|NULL|NULL|NULL|NULL|NULL|NULL
4|0|99.99|1000000|Änne |true|2023-01-01|2026-01-03 23:59:59.5|-20.25
5|1|3.00|0.5| B|false|2024-12-31|2024-02-29 12:00:00|9.50`
)

// probeClient returns a client of a lake with the table t.
func probeClient(t *testing.T) *client {
	t.Helper()
	sc := fieldsIn(t, probeColumns)
	sc.Fields[sc.Index("w")].Metadata = map[string]json.RawMessage{"sluice.form": json.RawMessage(`"scale:any"`)}

	var values [][]connectors.Value
	for line := range strings.SplitSeq(probeRows, "\n") {
		var row []connectors.Value
		for i, cell := range strings.Split(line, "|") {
			v, ok := connectors.NullValue(), true
			if cell != "NULL" {
				v, ok = rows.ParseValue(cell, sc.Fields[i].Type)
			}
			row = append(row, v)
			if !ok {
				t.Fatalf("%q is no %s", cell, sc.Fields[i].Type)
			}
		}

		values = append(values, row)
	}

	b := mem.New("lake")
	writeTable(t, b, "silver/t", sc, values...)
	return open(t, Options{
		Catalog: sql.Lake{Bucket: b},
		Version: "test",
		Tables:  func(context.Context) ([]string, error) { return []string{"silver/t"}, nil },
	})
}

// These find what the types of the two servers add to equal values: the port sends all times with six digits,
// and w has a fixed scale in MariaDB.
var (
	zerosOfTimes   = regexp.MustCompile(`(\d-\d\d-\d\d \d\d:\d\d:\d\d)(?:\.0+|(\.\d*[1-9])0*)\b`)
	zerosOfNumbers = regexp.MustCompile(`(\d)(?:\.0+|(\.\d*[1-9])0*)\b`)
	readsW         = regexp.MustCompile(`[ (]w\b`)
)

// answerOf returns rows as probeFile has them.
func answerOf(statement string, rows []string) string {
	text := strings.Join(rows, ";")
	switch {
	case readsW.MatchString(statement):
		text = zerosOfNumbers.ReplaceAllString(text, "$1$2")
	case !strings.Contains(statement, "concat(") && !strings.Contains(statement, "AS char"):
		text = zerosOfTimes.ReplaceAllString(text, "$1$2")
	}
	return "= " + text + " ="
}

// probe returns the answer of the port to a probe.
func (c *client) probe(statement string) (string, error) {
	got, err := c.query(statement)
	if err != nil {
		return refused, err
	}
	return answerOf(statement, got[1:]), nil
}

func probeLines(t *testing.T) []string {
	t.Helper()
	text, err := os.ReadFile(probeFile)
	if err != nil {
		t.Fatal(err)
	}
	return strings.Split(strings.TrimSuffix(string(text), "\n"), "\n")
}

// TestProbes compares the answers of the port with those that MariaDB gave.
func TestProbes(t *testing.T) {
	t.Parallel()
	c, lines := probeClient(t), probeLines(t)
	for i, line := range lines[:len(lines)-1] {
		if statement, ok := strings.CutPrefix(line, "> "); ok {
			if got, err := c.probe(statement); got != lines[i+1] {
				t.Errorf("%s\ngot  %s (%v)\nwant %s", statement, got, err, lines[i+1])
			}
		}
	}
}

// TestModes checks that the parts of sql_mode that change a SELECT have their effect, or are refused.
func TestModes(t *testing.T) {
	t.Parallel()
	c := probeClient(t)
	for _, step := range [][2]string{
		{`SELECT 1 || 0, "s" FROM t WHERE id = 1`, "1|s"},
		{"SET autocommit = 1, sql_mode = concat(@@sql_mode, ',PIPES_AS_CONCAT')", ""},
		{`SELECT 1 || 0, "s", @@sql_mode FROM t WHERE id = 1`, "10|s|ONLY_FULL_GROUP_BY,PIPES_AS_CONCAT"},
		{"/*!40101 SET sql_mode = 'ANSI_QUOTES' */", ""},
		{`SELECT 1 || 0, "s" FROM t WHERE id = 1`, "1|a_b"},
		{"SET sql_mode = 'NO_BACKSLASH_ESCAPES'", refused},
		{"SET sql_mode = DEFAULT", ""},
		{`SELECT "s"`, "s"},
		{"SELECT id FROM t ORDER BY n NULLS LAST LIMIT 1", "2"},
		{"SELECT data_type FROM information_schema.columns WHERE column_name COLLATE utf8_general_ci = 'w'", "decimal"},
	} {
		rows, err := c.query(step[0])
		got := strings.Join(rows[min(1, len(rows)):], ";")
		if err != nil {
			got = refused
		}
		if got != step[1] {
			t.Errorf("%s: %q %v, want %q", step[0], got, err, step[1])
		}
	}

	if got := columnsOf(schema.Schema{Fields: []schema.Field{{
		Name:     "w",
		Type:     schema.Of(schema.String),
		Metadata: map[string]json.RawMessage{"sluice.form": json.RawMessage(`"scale:any"`)},
	}}}); got[0].kind != typeNewDecimal {
		t.Errorf("numbers stored as text are sent as type %d", got[0].kind)
	}
}
