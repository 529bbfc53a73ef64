package storedrows

import (
	"context"
	"reflect"
	"slices"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/lakeformat/period"
	"sluice.io/sluice/internal/text/spelling"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/merge/bulk"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/table/progress"
)

// Most rebuilds change few columns, so the copy has a shortcut. The steps of the configuration get only the columns that they may touch,
// and a bulk.Writer joins the results with the other columns, which *pass* as they are stored. The shortcut has no conversions of its own.
// It leaves each row that is in any way unusual to the merge.

// firstRows ends the first piece early. Its merge creates the new table, whose columns the shortcut must know.
const firstRows = 10_000

// metadataColumns are those of Sluice's own columns that a copied row keeps.
var metadataColumns = []string{lakeformat.ColOperation, lakeformat.ColTimestamp, lakeformat.ColEventID, lakeformat.ColSequence}

// shortcut has the rows of a piece that need no merge. A piece is one commit to the new table, and merged returns the named counters
// (progress keys) that this table has stored so far.
type shortcut struct {
	*bulk.Writer
	// layout has the columns that do not pass.
	layout *rowMapping
	merged func(progressKey string) int64
	// offsets has the Kafka partitions that the piece has met, and last is that of the previous row.
	offsets map[fold.PartKey]*nextOffset
	last    *nextOffset
}

// nextOffset follows the highest offset that the shortcut has taken from a Kafka partition.
type nextOffset struct {
	fold.PartKey
	offset int64
}

// mayTakeShortcut is false for a table with a key, since each row must then go into the key index.
func (r *Reader) mayTakeShortcut() bool {
	isMissing := func(name string) bool { return r.Table.Schema().Index(name) < 0 }
	return r.Layout != nil && len(r.Config.SilverKeys) == 0 && !slices.ContainsFunc(metadataColumns, isMissing)
}

// newShortcut returns nil unless the new table can take rows without a merge at the moment.
func (r *Reader) newShortcut(merged func(progressKey string) int64) *shortcut {
	var target *silver.Layout
	for i := 0; i < len(r.Topics) && target == nil; i++ {
		target = r.Layout(r.Topics[i])
	}
	if target == nil {
		return nil
	}

	isConverted := slices.Repeat([]bool{true}, len(r.layout.at))
	isTouched := r.touchedColumns()

	// For each column of the new table, the function returns the index of the stored column that passes into it, or -1.
	writer := target.NewBulk(func(column *schema.Field) int {
		if slices.Contains(metadataColumns, column.Name) {
			return slices.Index(r.columns, column.Name)
		}

		i := r.layout.shape.Index(columnar.SourceName(column))
		if i < 0 || evolve.IsOwn(*column) || isTouched[i] || !hasSameType(&r.Table.Schema().Fields[r.layout.at[i]], column) {
			return -1
		}
		isConverted[i] = false
		return r.inBatch[r.layout.at[i]]
	})

	return &shortcut{Writer: writer, layout: r.layout.only(isConverted), merged: merged, offsets: map[fold.PartKey]*nextOffset{}}
}

// hasSameType also compares what a nested column has learnt. A list that has only been empty in the new table, for example, must see its
// first element in a merge, even if the type that was guessed is right.
func hasSameType(old, next *schema.Field) bool {
	return old.Type.Equal(next.Type) && (old.Type.Kind < schema.Array || evolve.DescribeNested(old) == evolve.DescribeNested(next))
}

// touchedColumns reports, for each column of the layout, whether a step may read or change it. A wrong yes only costs time, so it suffices
// that the column's name is a part of one in the properties: day(user.created) touches user, but also a column named eat.
func (r *Reader) touchedColumns() []bool {
	// Both the new transform config and those of the stored rows count.
	now := r.Config.TransformConfig()
	named := []string{r.Config.SilverRetentionColumn}
	touchesAll := false
	for _, transforms := range append(r.transformConfigsOfRows(), now) {
		names, isComplete := namedColumns(transforms)
		named = append(named, names...)
		touchesAll = touchesAll || !isComplete || transforms.Metadata != now.Metadata
	}

	text := spelling.Fold(strings.Join(slices.Concat(named, r.Config.SilverPartitionBy), "\n"))
	isNamed := func(name string) bool { return strings.Contains(text, spelling.Fold(name)) }

	var isTouched []bool
	for _, column := range r.layout.columns.Source {
		names := append([]string{column.Source, column.Name}, column.Names...)
		isTouched = append(isTouched, touchesAll || slices.ContainsFunc(names, isNamed))
	}
	return isTouched
}

// namedColumns returns the columns and paths in the types and partitions of a transform config. isComplete is false if it has other steps,
// such as a mask or an expression, which may reach any column.
func namedColumns(transforms smt.TransformConfig) (names []string, isComplete bool) {
	names = slices.Concat(transforms.Lifted, period.Columns(transforms.Partitions))
	types, _ := smt.ParseTypes(transforms.Types) // It was valid when it was recorded.
	for _, entry := range append(types, smt.UnionEntries(transforms.Types)...) {
		names = append(names, entry.Column)
	}

	// This lists what is harmless, so that a future kind of step counts as one that reaches any column.
	harmless := smt.TransformConfig{
		Decoding:   transforms.Decoding,
		Metadata:   transforms.Metadata,
		Types:      transforms.Types,
		Partitions: transforms.Partitions,
		Lifted:     transforms.Lifted,
		Structs:    transforms.Structs,
		Unsure:     transforms.Unsure,
	}
	return names, reflect.DeepEqual(transforms, harmless) && len(smt.TypeMapOf(transforms.Types)) == 0
}

// takeShortcut copies or counts a row if it needs no merge, and reports whether it has.
func (r *Reader) takeShortcut(p *piece, row *storedRow) (bool, error) {
	s := p.shortcut
	if s == nil || !r.keepsMetadata(row) {
		return false, nil
	}

	change, err := r.convert(p, row, s.layout)
	if err != nil {
		return false, err
	}
	if change == nil {
		return true, nil
	}
	if !s.knowsPartition(row.event) {
		return false, nil
	}

	isTaken, err := s.Add(change, row.index)
	if isTaken {
		s.last.offset = max(s.last.offset, row.event.Offset+1)
	}
	return isTaken, err
}

// keepsMetadata reports whether a merge would store Sluice's own columns of a row as they are. An imported row usually has none of them.
func (r *Reader) keepsMetadata(row *storedRow) bool {
	l := r.layout
	if row.has(l.rescued) {
		return false
	}
	if row.event.Offset < 0 {
		return !slices.ContainsFunc([]int{l.operation, l.timestamp, l.eventID, l.sequence}, row.has)
	}
	return row.text(l.operation) == "c" && row.time.State == connectors.Present && row.has(l.sequence)
}

// knowsPartition sets s.last. It reports false for the first row of a Kafka partition, from which a merge must learn of that partition.
func (s *shortcut) knowsPartition(e admin.Event) bool {
	key := fold.PartKey{Topic: e.Topic, Partition: e.Partition}
	if s.last == nil || s.last.PartKey != key {
		s.last = s.offsets[key]
	}
	if s.last != nil {
		return true
	}

	key.Topic = strings.Clone(key.Topic) // The memory of the batch is reused.
	s.last = &nextOffset{PartKey: key, offset: s.merged(progress.AppendedKey(key.Topic, key.Partition))}
	s.offsets[key] = s.last
	return s.last.offset >= 0
}

// batches returns the files for a position of the copy, and moves the new table's offsets as a merge of their rows would. s may be nil.
func (s *shortcut) batches(ctx context.Context, position int64) ([]silver.Batch, error) {
	if s == nil {
		return nil, nil
	}

	files, err := s.Finish(ctx)
	if err != nil {
		return nil, err
	}

	batches := []silver.Batch{{ProgressKey: progress.CopyPositionKey, Version: position, Bulk: files}}
	for key, next := range s.offsets {
		batches = append(batches, silver.Batch{ProgressKey: progress.AppendedKey(key.Topic, key.Partition), Version: next.offset})
	}
	return batches, nil
}
