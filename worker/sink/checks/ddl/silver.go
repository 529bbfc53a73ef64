package ddl

import (
	"context"
	"slices"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/privacy/hiding"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/table"
	"sluice.io/sluice/worker/silver/table/record"
)

// silverTable is a version of a silver table, and the source table whose rows a topic may bring to it.
type silverTable struct {
	*delta.Snapshot
	config *config.Sink // of the topic
	topic  string
	source *Table
}

func (s silverTable) has(column string) bool { return s.Schema().Index(column) >= 0 }

// isFedBySource reports whether the table has, or had, rows of the source table.
func (s silverTable) isFedBySource(ctx context.Context) (bool, error) {
	if s.has(lakeformat.ColSource) {
		return s.hasRow(ctx, nil, func(point) bool { return true })
	}

	sources, err := admin.SourceTables(ctx, s.Snapshot)
	return slices.Contains(sources, record.TableKey(&s.source.source)), err
}

// key returns the columns of the table's key that come from the source.
func (s silverTable) key() ([]string, error) {
	text, _ := s.Property(table.PropKeys)
	key, err := table.DecodeKeys(text)
	return slices.DeleteFunc(key, func(name string) bool { return name == lakeformat.ColShard }), err
}

// columnFor returns the name of the column that stores a source column, or "".
func (s silverTable) columnFor(source string) string {
	for _, f := range s.Schema().Fields {
		if strings.EqualFold(columnar.SourceName(&f), source) {
			return f.Name
		}
	}
	return ""
}

// misses reports whether the table has a row that does not reflect a change.
func (s silverTable) misses(ctx context.Context, c change, key []string) (bool, error) {
	cover, _ := hiding.PolicyOf(s.config, s.topic).Cover(c.column, nil)
	if c.column != "" && cover == hiding.Omitted {
		return false, nil
	}

	// With this bound, the statistics rule out most files of a table that was copied since.
	latest := connectors.Int(schema.Timestamp, c.at.us+clockError.Microseconds())
	where := rows.And{rows.Term{Column: lakeformat.ColTimestamp, Op: rows.Le, Value: latest}}

	switch column := s.columnFor(c.column); {
	case (c.kind == added || c.kind == appeared) && column != "":
		return false, nil // A row has shown the change, so the table's task has reported it.
	case c.kind == dropped && column == "":
		return false, nil
	case c.kind == rekeyed && (len(s.config.SilverKeys) > 0 || areSameColumns(key, s.source.Key)):
		return false, nil
	case (c.kind == filled || c.kind == required) && column != "":
		where = append(where, rows.Term{Column: column, Op: rows.IsNull})
	}

	return s.hasRow(ctx, where, func(row point) bool { return row.before(c.at) })
}

// hasRow reports whether a current row of the source table meets a condition, and was written at a place that matches.
func (s silverTable) hasRow(ctx context.Context, where rows.And, matches func(point) bool) (bool, error) {
	if s.NumFiles() == 0 || !s.has(lakeformat.ColSequence) {
		return false, nil
	}

	scan := rows.Options{
		Columns:  []string{lakeformat.ColSequence, lakeformat.ColTimestamp},
		Where:    append(s.currentRows(), where...),
		Parallel: 1,
		Reuse:    true,
	}

	for batch, err := range rows.Scan(ctx, s.Snapshot, scan) {
		if err != nil {
			return false, err
		}

		for i := range int(batch.Record.NumRows()) {
			sequence := columnar.ValueAt(batch.Record.Column(0), schema.Of(schema.Binary), i).Str
			us := columnar.ValueAt(batch.Record.Column(1), schema.Of(schema.Timestamp), i).Int
			if matches(point{position: s.positionIn(sequence), us: us}) {
				return true, nil
			}
		}
	}

	return false, nil
}

// currentRows selects the rows that the source table should still have.
func (s silverTable) currentRows() rows.And {
	where := rows.And{rows.Term{Column: lakeformat.ColEventID, Op: rows.Like, Value: connectors.Text(s.topic + "-%")}}
	if s.has(lakeformat.ColSource) {
		name := record.SourceText(record.TableKey(&s.source.source))
		where = append(where, rows.Term{Column: lakeformat.ColSource, Op: rows.Eq, Value: connectors.Text(name)})
	}
	if s.has(lakeformat.ColEnd) {
		where = append(where, rows.Term{Column: lakeformat.ColEnd, Op: rows.IsNull})
	}
	if s.has(lakeformat.ColDeleted) {
		where = append(where, rows.Term{Column: lakeformat.ColDeleted, Op: rows.Eq, Value: connectors.Bool(false)})
	}

	return where
}

// positionIn returns the position in the sequence of a row, or "" if it cannot be compared with those of statements.
func (s silverTable) positionIn(sequence string) string {
	stamp, err := fold.Parse(sequence)
	if err != nil {
		return ""
	}
	if stamp.Epoch != fold.FirstEpoch || stamp.Lifted || len(s.config.SilverSequenceBy) > 0 {
		return ""
	}
	return stamp.Pos
}
