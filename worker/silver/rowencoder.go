package silver

import (
	"maps"
	"math"
	"slices"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/merge/gather"
	"sluice.io/sluice/worker/silver/table"
	"sluice.io/sluice/worker/silver/table/mergestate"
	"sluice.io/sluice/worker/silver/table/record"
)

// Without bronze, most rows need no merge: if each value has a column of its type, the partition reader that has decoded a record can
// encode its row at once. It does so with a RowEncoder, by the Layout that the table had a moment ago. Encode joins the rows of the
// encoders of a node to files, and Merger.Append commits those together with the remaining changes, if they still fit the table.

// Layout is what a partition reader must know of an appended table to encode rows for it. It never changes.
type Layout struct {
	// frozen is a Merger that stays at one version and is only read.
	frozen *Merger
	topic  string
	// offsets are the table's offsets of the topic. A record below them may have its row already.
	offsets map[int32]int64
}

// Layout returns the layout of the loaded version for the rows of a topic, or nil if all of them need a merge.
func (m *Merger) Layout(topic string) *Layout {
	isPending := func(c evolve.Column) bool { return c.Backfill != nil && c.Backfill.Pending }
	isTopic := func(t mergestate.Topic) bool { return t.Name == topic }
	// The table must be loaded, be known to have no key (Decided, Unindexed), and have merged this topic before.
	if !m.ready || !m.sameSchema() || !m.Decided || !m.Unindexed() || !slices.ContainsFunc(m.State.Topics, isTopic) {
		return nil
	}
	// Only a merge can hold columns for an operator's decision, or fill a new column's default into older rows (Backfill).
	if m.Held != nil || slices.ContainsFunc(m.Columns.Source, isPending) {
		return nil
	}

	frozen := newMerger(m.options)
	frozen.Snap, frozen.State, frozen.Decided = m.Snap, m.State.Clone(), true
	frozen.Owner.StreamFrom = math.MaxInt // the rows are in memory anyway, and a partition reader must not wait for the store
	frozen.Writer.LoadedMs = m.nextLoadTime()
	return &Layout{frozen: frozen, topic: topic, offsets: m.progress.Appended()[topic]}
}

// sharesFilesWith reports whether rows of two layouts can be in one file.
func (l *Layout) sharesFilesWith(other *Layout) bool {
	a, b := l.frozen.Snap.Metadata, other.frozen.Snap.Metadata
	return a.ID == b.ID && a.SchemaString == b.SchemaString && maps.Equal(a.Configuration, b.Configuration) &&
		slices.Equal(a.PartitionColumns, b.PartitionColumns)
}

// stamp returns the stamp of a partition's records, without their offsets. A stamp is a row's place in the order of the table's events.
func (l *Layout) stamp(partition int32) fold.Stamp {
	st := l.frozen.State
	number := slices.IndexFunc(st.Topics, func(t mergestate.Topic) bool { return t.Name == l.topic })
	// The epoch rises when the source's log starts over. Part packs the topic, its generation and the partition into one number.
	return fold.Stamp{
		Epoch: max(fold.FirstEpoch, st.Lineages.Epoch(l.topic, partition)),
		Part:  st.Topics[number].Generation<<fold.PartitionBits | fold.Stream(number, partition),
	}
}

const (
	// A section begins to encode when it has firstBlockRows, and then does so every blockRows, while they are in the processor's cache.
	// Fewer rows wait for Encode, which puts those of all partitions into one row group, since small row groups compress badly.
	firstBlockRows, blockRows = 4096, 512
	// blockBytes ends either block sooner.
	blockBytes = 1 << 20
	// A section measures its size once in measureRows, and after each record with measureBytes.
	measureRows, measureBytes = 16, 4 << 10
	// maxSections limits the partitions of the table for which a RowEncoder takes rows, and so bounds its memory (D9).
	maxSections = 16
)

// RowEncoder encodes the ordinary rows of one Kafka partition: those that a merge would store without changing the columns, rescuing a
// value or dropping the event. It belongs to one goroutine at a time.
type RowEncoder struct {
	layout    *Layout
	partition int32
	check     *gather.FastPathCheck
	writer    *record.RowWriter
	stamp     fold.Stamp

	partitionColumns []int // indexes in evolve.Columns.Source
	sections         []*section
	last             *section // of the previous row

	// floor is the lowest offset that the encoder takes, and first the lowest that it has, or -1.
	floor, first int64
	// samples are the offsets of the records that are also given to the merge.
	samples []int64
	times   []TimeRun
	bytes   int64

	// hasConverted reports whether a sample has shown the merge a row with converted values, such as a number in a column of text.
	hasConverted bool

	// rows and targets describe the changes of one record.
	rows    []record.Row
	targets []*section
}

// TimeRun says how many consecutive rows have one Kafka timestamp.
type TimeRun struct{ Ms, Rows int64 }

// section has the rows of an encoder for one partition of the table. If that is partitioned by day, an encoder with events from before and
// after midnight has two sections, since a data file belongs to one partition.
type section struct {
	values    []connectors.Value
	partition delta.Partition
	builder   *columnar.Builder
	group     *table.Group // the earlier rows, or nil
	rows      int64
	// builderBytes and groupBytes are what the two count in RowEncoder.Bytes.
	builderBytes, groupBytes int64
}

// NewRowEncoder returns an empty encoder for a Kafka partition.
func (l *Layout) NewRowEncoder(partition int32) *RowEncoder {
	frozen := l.frozen
	own := frozen.Table
	own.Columns = evolve.New(frozen.Snap.Schema(), frozen.policy())
	own.Columns.Sealed()
	own.Writer = &record.Writer{Now: frozen.now}

	// The encoder checks the values of partition columns itself, once for each section and not for each row.
	settings := *own.Config
	settings.SilverPartitionBy = nil
	own.Config = &settings

	s := &RowEncoder{
		layout:    l,
		partition: partition,
		check:     gather.NewFastPathCheck(&own, frozen.now().UnixMilli()),
		writer:    record.NewRowWriter(own.RowWriter()),
		stamp:     l.stamp(partition),
		floor:     l.offsets[partition],
		first:     -1,
	}

	for _, name := range frozen.Snap.Metadata.PartitionColumns {
		s.partitionColumns = append(s.partitionColumns, own.Columns.Named(name))
	}
	return s
}

// Bytes returns about how much memory the encoder takes.
func (e *RowEncoder) Bytes() int64 { return e.bytes }

// Times returns the Kafka timestamps of the rows that are not also given to the merge.
func (e *RowEncoder) Times() []TimeRun { return e.times }

// Add takes the changes of one record if all of them are ordinary, and keeps no reference to them. It reports whether the caller must
// give them to the merge.
//
// That is also so for the first record with each list of columns, although the encoder has its rows. The merge looks at such a sample as at
// any change, for a renamed column or a new version of a schema for example, but does not store it again.
func (e *RowEncoder) Add(changes []connectors.Change) (needsMerge bool, err error) {
	defer func() { clear(e.rows) }()
	from := changes[0].Record
	if from.Offset < e.floor {
		return true, nil
	}

	// Check all changes before adding any. The merge gets whole records, so it would store a second time what the encoder had taken.
	e.rows = slices.Grow(e.rows[:0], len(changes))[:len(changes)]
	e.targets = e.targets[:0]
	isSample := false
	for i := range changes {
		isOrdinary, isNovel := e.check.Row(&changes[i], &e.rows[i])
		if !isOrdinary || !e.findSection(&e.rows[i]) {
			return true, nil
		}
		e.targets = append(e.targets, e.last)

		isFirstConverted := e.rows[i].Image != nil && !e.hasConverted
		e.hasConverted = e.hasConverted || isFirstConverted
		isSample = isSample || isNovel || isFirstConverted
	}

	e.stamp.Off = from.Offset
	for i, target := range e.targets {
		e.rows[i].Stamp = &e.stamp
		if err := e.appendRow(target, e.rows[i:], from); err != nil {
			return false, err
		}
	}

	e.note(from, int64(len(changes)), isSample)
	return isSample, nil
}

// note records that the encoder has the rows of a record.
func (e *RowEncoder) note(from *connectors.Record, rows int64, isSample bool) {
	if e.first < 0 {
		e.first = from.Offset
	}

	switch last := len(e.times) - 1; {
	case isSample:
		e.samples = append(e.samples, from.Offset)
	case last >= 0 && e.times[last].Ms == from.TimestampMs:
		e.times[last].Rows += rows
	default:
		const runBytes = 16
		e.times = append(e.times, TimeRun{from.TimestampMs, rows})
		e.bytes += runBytes
	}
}

// findSection sets s.last to the section of a row. It reports false if there is none, and leaves a row without a value for a partition
// column to the merge, which reports times that cannot be read.
func (e *RowEncoder) findSection(r *record.Row) bool {
	if e.last != nil && e.belongsTo(r, e.last) {
		return true
	}
	if i := slices.IndexFunc(e.sections, func(sec *section) bool { return e.belongsTo(r, sec) }); i >= 0 {
		e.last = e.sections[i]
		return true
	}
	if len(e.sections) == maxSections {
		return false
	}

	columns := e.writer.Columns
	var cells []connectors.Value
	var values []delta.PartitionValue
	for _, at := range e.partitionColumns {
		cell, column := *e.writer.Cell(r, at), &columns.Source[at]
		text, isNull, err := rows.FormatPartitionValue(cell, column.Type)
		if err != nil {
			return false // the merge rescues the value
		}
		if isNull {
			return false
		}

		cell.Str = strings.Clone(cell.Str)
		cells = append(cells, cell)
		name := columnar.PhysicalName(&columns.Schema.Fields[column.At], e.layout.frozen.Files().Mapping())
		values = append(values, delta.PartitionValue{Name: name, Value: strings.Clone(text)})
	}

	e.last = &section{values: cells, builder: columnar.NewBuilder(columns.Schema)}
	if len(values) > 0 {
		e.last.partition = delta.NewPartition(values...)
	}
	e.sections = append(e.sections, e.last)
	return true
}

func (e *RowEncoder) belongsTo(r *record.Row, sec *section) bool {
	for i, at := range e.partitionColumns {
		if !e.writer.Cell(r, at).Equal(sec.values[i]) {
			return false
		}
	}
	return true
}

// appendRow appends rows[0] to a section, and encodes the rows of that if they are enough.
func (e *RowEncoder) appendRow(sec *section, rows []record.Row, from *connectors.Record) error {
	if err := e.writer.Append(sec.builder, rows, from); err != nil {
		return err
	}
	sec.rows++
	if sec.rows%measureRows != 1 && len(from.Value) < measureBytes {
		return nil
	}

	before := sec.builderBytes + sec.groupBytes
	sec.builderBytes = sec.builder.Bytes()
	waiting := sec.builder.Len()
	if waiting >= firstBlockRows || (sec.group != nil && waiting >= blockRows) || sec.builderBytes >= blockBytes {
		if err := sec.encode(e.layout); err != nil {
			return err
		}
	}

	e.bytes += sec.builderBytes + sec.groupBytes - before
	return nil
}

// encode moves the rows in the builder to the group.
func (s *section) encode(l *Layout) (err error) {
	if s.group == nil {
		s.group, err = l.frozen.Files().NewGroup(s.builder.Schema())
		if err != nil {
			return err
		}
	}

	err = s.group.Append(s.builder.View())
	if s.builderBytes >= blockBytes { // a large row may have grown the builder
		s.builder.Release()
	} else {
		s.builder.Reset()
	}
	s.builderBytes, s.groupBytes = 0, s.group.Bytes()
	return err
}
