package takeover

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/apache/arrow/go/v17/arrow"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/iceberg/foreign"
	"sluice.io/sluice/internal/lake/objstore/file"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/testkit/expect"
)

// writeGenerated writes the table generated with the columns at and g. Its first row has no time, and its second the one that is given.
func (f *fixture) writeGenerated(g schema.Field, at, value string, isPartition bool) {
	options := delta.CreateOptions{Schema: schema.Schema{Fields: []schema.Field{column("at", schema.Timestamp), g}}}
	stored := options.Schema
	var write rows.WriteOptions
	if isPartition {
		options.PartitionColumns = []string{g.Name}
		stored.Fields = stored.Fields[:1]
		write.Partition = delta.NewPartition(delta.PartitionValue{Name: g.Name, Value: value, Null: value == ""})
	}

	b := columnar.NewBuilder(stored)
	for _, row := range [][]string{{"", value}, {at, value}} {
		for i, field := range stored.Fields {
			v, err := rows.ParsePartitionValue(row[i], field.Type, nil)
			f.must(err)
			f.must(b.Append(i, v))
		}
	}

	bucket, err := file.Open(f.dir)
	f.must(err)
	table, err := delta.Create(f.Context(), bucket, "generated", options)
	f.must(err)
	records := func(yield func(arrow.Record, error) bool) { yield(b.NewRecord(), nil) }
	add, err := rows.WriteFile(f.Context(), table.Cached(), "f.parquet", stored, records, write)
	f.must(err)

	c := table.NewCommit(table.Cached())
	c.Append(add)
	f.must(c.Do(f.Context()).Err)

	// Sluice does not write to tables with generated columns, so the expression has been a comment.
	path := f.dir + "/generated/_delta_log/00000000000000000000.json"
	text, err := os.ReadFile(path)
	f.must(err)
	f.must(os.WriteFile(path, []byte(strings.Replace(string(text), "comment", generationKey, 1)), 0o600))
}

func TestOldGeneratedValuesMustAgreeWithNewOnes(t *testing.T) {
	const at, byDay = "2026-12-31T01:59:00Z", "silver.partition.by=day(at)"
	for _, c := range []struct {
		expression                   string
		kind                         schema.Kind
		at, value, settings, refusal string
	}{
		{"HOUR(at)", schema.Integer, at, "1", "", ""},
		{"HOUR(at)", schema.Integer, at, "20", "", "at_day has another value than a new row with the same at would get."},
		{"HOUR(at)", schema.Integer, at, "20", "silver.columns.computed={'at_day':20}", ""},
		{"HOUR(at)", schema.Integer, at, "", "", ""},
		{"YEAR(at)", schema.Long, "1499-12-30T00:00:00Z", "1500", "", ""},
		{"DATE_FORMAT(at, 'yyyyMMdd')", schema.String, at, "20261231", "", ""},
		{"DATE_FORMAT(at, 'yyyyMMdd')", schema.String, at, "20261230", "", "compute at_day in that zone"},
		{"CAST(at AS DATE)", schema.Date, "1969-12-31T23:59:59Z", "1969-12-31", "", ""},
		{"CAST(at AS DATE)", schema.Date, at, "2026-12-30", "", "another time zone"},
		{"CAST(at AS DATE)", schema.Date, at, "2026-12-31", byDay, ""},
		{"CAST(at AS DATE)", schema.String, at, "2026-12-31", byDay, ""},
		{"CAST(at AS DATE)", schema.Date, at, "2026-12-30", byDay, "remove silver.partition.by"},
		{"CAST(at AS DATE)", schema.Date, at, "2026-12-30", "silver.partition.by=at,day(at)", "compute at_day in that zone"},
		{"date_trunc('DAY', at)", schema.Timestamp, at, "2026-12-31 00:00:00", "", ""},
		{"date_trunc('DAY', at)", schema.Timestamp, at, "2026-12-31 00:00:00", byDay, ""},
		{"date_trunc('DAY', at)", schema.Timestamp, at, "2026-12-30 00:00:00", "", "another time zone"},
		{"date_trunc('HOUR', at)", schema.Timestamp, at, "2026-12-31T01:30:00Z", "", "another time zone"},
	} {
		for _, isPartition := range []bool{true, false} {
			t.Run(fmt.Sprint(c.expression, c.value, isPartition), func(t *testing.T) {
				f := newFixture(t, false)
				f.writeGenerated(generatedAs(c.expression, c.kind), c.at, c.value, isPartition)
				wantRefusal(t, f.copyGenerated(strings.Fields(c.settings)...), c.refusal)
			})
		}
	}
}

func TestHourlyPartitionInLocalSpellingIsAccepted(t *testing.T) {
	f := newFixture(t, false)
	f.writeGenerated(generatedAs("date_trunc('HOUR', at)", schema.Timestamp), "2026-12-31T01:59:00Z", "2026-12-30 20:00:00", true)
	f.must(f.copyGenerated())
}

func generatedAs(expression string, kind schema.Kind) schema.Field {
	g := column("at_day", kind)
	g.Metadata = map[string]json.RawMessage{"comment": []byte(strconv.Quote(expression))}
	return g
}

func (f *fixture) copyGenerated(settings ...string) error {
	h, old := f.handover(append(settings, "silver.continue="+f.dir+"/generated")...), &oldTable{path: "silver/t"}
	_, err := h.readDelta(f.Context(), old)
	f.must(err)
	f.must(errors.Join(old.inherit(h.cfg)...))

	c, err := h.newCopier(f.Context())
	f.must(err)
	_, err = c.copyAll(f.Context(), old, func() {})
	return err
}

func TestManualComputesColumnsInAnotherTimeZone(t *testing.T) {
	f := newFixture(t, false)
	page, err := os.ReadFile("../../docs/migrating.md")
	f.must(err)
	computed := regexp.MustCompile("(?s)```cel\n(.*?)```").FindStringSubmatch(string(page))[1]

	cfg := f.handover("silver.columns.types=at:timestamp", "silver.columns.computed="+computed).cfg
	for name, want := range map[string]string{"year": "2026", "month": "2", "day": "28", "hour": "23", "date": `"2026-02-28"`} {
		if got := transformed(t, cfg, name); got != want || !computes(cfg, name) {
			t.Errorf("%s is %s, want %s", name, got, want)
		}
	}
}

func TestEachGeneratedColumnIsCompared(t *testing.T) {
	columns := schema.Schema{Fields: []schema.Field{column("at", schema.Timestamp), column("y", schema.Long), column("h", schema.Long)}}
	b := columnar.NewBuilder(columns)
	for i, value := range []int64{0, 1970, 19} {
		b.AppendInt(i, value)
	}

	old := &oldTable{columns: columns, delta: &delta.Snapshot{}}
	old.origin.Inherited.Generated = []lakeformat.GeneratedColumn{
		{Column: "y", Source: "at", Layout: "2006", Type: "long"}, {Column: "h", Source: "at", Layout: "15", Type: "long"},
	}

	checks := expect.Must(old.generatedChecks(newFixture(t, false).handover().cfg))
	wantRefusal(t, checks.compare(columnar.Batch{Record: b.NewRecord()}, &foreign.File{}), "the generated column h has another value")
	expect.Equal(t, strings.Contains(checks.advice(), "silver.partition.by"), false)
}
