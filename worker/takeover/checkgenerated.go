package takeover

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/iceberg/foreign"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/lakeformat/period"
)

// A Delta table does not record the time zone of its generated columns, so only their values show it. For 01:59 in UTC, Spark in New York
// has stored 20 as HOUR(at), while a new row would get 1.

// firstComparable is the start of 1900. Spark may have shifted earlier times to the Julian calendar.
var firstComparable = time.Date(1900, time.January, 1, 0, 0, 0, 0, time.UTC).UnixMicro()

// generatedCheck compares the old values of a generated column with those of new rows. It is owned by one goroutine.
type generatedCheck struct {
	columns        schema.Schema
	column, source int
	// layout is that of lakeformat.GeneratedColumn. It is empty if the column is a period of silver.partition.by.
	layout string
	// compute returns the value that a new row gets for a value of the source.
	compute func(connectors.Value) (connectors.Value, error)
}

type generatedChecks []generatedCheck

// generatedChecks returns a check for each generated column that Sluice computes in UTC. Those of silver.columns.computed have none, so
// that the user can always decide what new rows get.
func (t *oldTable) generatedChecks(cfg *config.Sink) (checks generatedChecks, _ error) {
	if t.delta == nil {
		return nil, nil
	}

	// The new table inherits these columns from the old one. Each is a part of a time, described by a layout such as 2006-01.
	for _, g := range t.origin.Inherited.Generated {
		compute, err := generatorOf(g)
		if err != nil {
			return nil, err
		}
		checks = append(checks, generatedCheck{t.columns, t.columns.Index(g.Column), t.columns.Index(g.Source), g.Layout, compute})
	}

	// An entry such as day(at) may fill a generated column too. The period of an entry that only names a column is Void.
	for _, entry := range cfg.PartitionEntries() {
		name, periodType := period.Source(entry)
		column, source := t.columns.IndexFold(period.Columns([]string{entry})[0]), t.columns.IndexFold(name)
		if periodType.Kind == schema.Void || column < 0 || source < 0 || t.delta.Schema().Fields[column].Metadata[generationKey] == nil {
			continue
		}

		compute := func(v connectors.Value) (connectors.Value, error) {
			value := smt.Period(entry, v)
			if converted, fits := (smt.ColumnType{Type: t.columns.Fields[column].Type}).Convert(value); fits {
				return converted, nil
			}
			return value, nil
		}
		checks = append(checks, generatedCheck{t.columns, column, source, "", compute})
	}

	return checks, nil
}

// generatorOf returns a function that runs the same transform as new rows do.
func generatorOf(g lakeformat.GeneratedColumn) (func(connectors.Value) (connectors.Value, error), error) {
	text, _ := json.Marshal([]lakeformat.GeneratedColumn{g}) // It cannot fail for texts.
	chain, err := smt.New(map[string]string{lakeformat.GeneratedColumnsKey: string(text)})
	if err != nil {
		return nil, err
	}

	shape := &connectors.Shape{Names: []string{g.Source}}
	change := &connectors.Change{Kind: connectors.RowChange, Op: connectors.Insert, Record: &connectors.Record{}}
	return func(v connectors.Value) (connectors.Value, error) {
		change.After = connectors.Row{Shape: shape, Values: []connectors.Value{v}}
		_, err := chain.Apply(change)
		return change.After.Get(g.Column), err
	}, nil
}

// compare refuses a batch from the copy of a file if one of its generated values differs.
func (checks generatedChecks) compare(b columnar.Batch, f *foreign.File) error {
	for _, c := range checks {
		difference, err := c.firstDifference(b, f)
		if err != nil {
			return err
		}
		if difference != "" {
			return refusef("in %s, %s. The old writer has probably used another time zone than UTC: %s", f.URL, difference, checks.advice())
		}
	}

	return nil
}

// advice names all columns, since a year of another time zone differs only around New Year.
func (checks generatedChecks) advice() string {
	var names []string
	for _, c := range checks {
		names = append(names, c.columns.Fields[c.column].Name)
	}

	advice := "compute " + strings.Join(names, ", ") + " in that zone with silver.columns.computed, as " +
		"docs/migrating.md#generated-columns-in-another-time-zone shows"
	if slices.ContainsFunc(checks, func(c generatedCheck) bool { return c.layout == "" }) {
		advice += ", and remove silver.partition.by"
	}
	return advice
}

// firstDifference describes the first row that a new one would contradict, or returns "". A NULL on either side contradicts nothing.
func (c generatedCheck) firstDifference(b columnar.Batch, f *foreign.File) (string, error) {
	if c.isLocalHour(f) {
		return "", nil
	}

	sources, olds := c.valuesOf(c.source, b, f), c.valuesOf(c.column, b, f)
	for row := range int(b.Record.NumRows()) {
		source, old := sources(row), olds(row)
		us, isTime := smt.TimeOf(source)
		if !isTime || us < firstComparable || old.State != connectors.Present {
			continue
		}

		computed, err := c.compute(source)
		if err != nil {
			return "", err
		}
		if computed.State == connectors.Present && !sameValue(computed, old) {
			// The text names no values, because it becomes the task's trace, which no erasure reaches.
			return fmt.Sprintf("the generated column %s has another value than a new row with the same %s would get",
				c.columns.Fields[c.column].Name, c.columns.Fields[c.source].Name), nil
		}
	}

	return "", nil
}

// isLocalHour reports whether the column is the start of an hour that the log spells without a zone. Spark in New York writes the
// partition 01:00 UTC as 20:00, which looks different but is the same instant.
func (c generatedCheck) isLocalHour(f *foreign.File) bool {
	column := &c.columns.Fields[c.column]
	text, _, isPartition := f.Partition.Get(columnar.PhysicalName(column, columnar.MapName))
	return isPartition && column.Type.Kind == schema.Timestamp && c.layout == truncLayouts["hour"] && !strings.HasSuffix(text, "Z")
}

// valuesOf returns the values of a column by row. Those of a partition column come from the log.
func (c generatedCheck) valuesOf(column int, b columnar.Batch, f *foreign.File) func(row int) connectors.Value {
	field := &c.columns.Fields[column]
	text, _, isPartition := f.Partition.Get(columnar.PhysicalName(field, columnar.MapName))
	if !isPartition {
		return func(row int) connectors.Value { return columnar.ValueAt(b.Record.Column(column), field.Type, row) }
	}

	v, err := rows.ParsePartitionValue(text, field.Type, nil)
	if err != nil { // It says nothing about the time zone.
		v = connectors.NullValue()
	}
	return func(int) connectors.Value { return v }
}

// sameValue reports whether two values are stored alike. A date in a text column is stored as its text.
func sameValue(a, b connectors.Value) bool {
	if a.Kind != b.Kind {
		return textOf(a) == textOf(b)
	}
	return a.Int == b.Int && a.Str == b.Str
}

func textOf(v connectors.Value) string { return columnar.FormatValue(v, schema.Of(v.Kind)) }
