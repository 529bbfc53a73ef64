package bronze

import (
	"context"
	"errors"
	"math"
	"slices"
	"strings"

	"github.com/apache/arrow/go/v17/arrow"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	deltarows "sluice.io/sluice/internal/lake/delta/rows"
)

// OffsetsAt returns the Offsets of a version that a reader has merged. If that version has expired, it returns stored, which are the
// offsets that the reader has recorded itself.
func OffsetsAt(ctx context.Context, t *delta.Table, version int64, connector, topic string, stored map[int32]int64) (map[int32]int64,
	error) {
	s, err := t.SnapshotAt(ctx, version)
	if errors.Is(err, delta.ErrVersionNotFound) {
		return stored, nil
	}
	if err != nil {
		return nil, err
	}
	return Offsets(s, connector, topic), nil
}

// TopicPartition names a partition of a topic.
type TopicPartition struct {
	Topic     string
	Partition int32
}

// Cursor is the position of a reader in a bronze table, in a form that outlasts compaction and the expiry of versions. A Backlog moves it
// as it returns rows. The reader stores the exported fields, which never decrease, together with what it has made of those rows.
//
// Files are usually in the order of their offsets, but clocks that disagree or another tool's OPTIMIZE can change that. So Read is not
// trusted until the table turns out to have exactly as many rows between Merged and Read as were counted.
type Cursor struct {
	// Merged has the offsets below which the reader has all records, and Read those after the highest records that it has.
	Merged, Read map[TopicPartition]int64
	// Counted is the number of rows that have ever moved Read. Settled is the value that it had when Merged last moved.
	Counted, Settled int64

	connector string
	topics    []string
	ends      map[string]map[TopicPartition]int64 // by file: the offsets after its highest rows
	finished  map[string]bool                     // the files that were read to their end
	late      refetched                           // records that the reader lacks although they are below its offsets
}

// NewCursor returns the cursor of a reader of some topics that has nothing yet.
func NewCursor(connector string, topics []string) *Cursor {
	return &Cursor{
		connector: connector,
		topics:    topics,
		Merged:    map[TopicPartition]int64{},
		Read:      map[TopicPartition]int64{},
		ends:      map[string]map[TopicPartition]int64{},
		finished:  map[string]bool{},
	}
}

// Reach records that the reader has all records of a version.
func (c *Cursor) Reach(s *delta.Snapshot) {
	for _, topic := range c.topics {
		for partition, next := range Offsets(s, c.connector, topic) {
			c.raise(TopicPartition{topic, partition}, next)
		}
	}
	if !c.ahead() {
		c.Settled = c.Counted
	}
}

func (c *Cursor) raise(p TopicPartition, next int64) {
	if next > c.Merged[p] {
		c.Merged[p] = next
		c.Settled = c.Counted
	}
}

// ahead reports whether the reader has records that Merged does not cover.
func (c *Cursor) ahead() bool { return !c.covers(c.Read) }

// covers reports whether Merged has reached some offsets.
func (c *Cursor) covers(ends map[TopicPartition]int64) bool {
	for p, end := range ends {
		if end > c.Merged[p] {
			return false
		}
	}
	return true
}

// has reports whether the reader is known to have all rows of a file.
func (c *Cursor) has(f *delta.Add) bool {
	ends, surveyed := c.ends[f.Path]
	return c.finished[f.Path] || (surveyed && c.covers(ends))
}

// note records that a row is returned to the reader.
func (c *Cursor) note(p TopicPartition, offset int64) {
	if offset < max(c.Merged[p], c.Read[p]) || c.late.has(p, offset) {
		return
	}
	c.Read[p] = offset + 1
	c.Counted++
}

// survey reads the offsets in some files, so that those without new records can be skipped. It moves Merged to Read if no record below
// Read was passed over. The newest files come first, since they are the next to be compacted.
func (c *Cursor) survey(ctx context.Context, s *delta.Snapshot, files []*delta.Add, o *BacklogOptions) error {
	between := int64(0)
	for _, f := range slices.Backward(files) {
		if ends, surveyed := c.ends[f.Path]; surveyed && c.covers(ends) {
			continue
		}

		ends := map[TopicPartition]int64{}
		err := eachOffset(ctx, s, f, nil, func(p TopicPartition, offset, _ int64) {
			if o.Topics != nil && !o.Topics(p.Topic) {
				return
			}
			if c.late.has(p, offset) {
				ends[p] = math.MaxInt64 // no offset shows that the reader has it
				return
			}

			ends[p] = max(ends[p], offset+1)
			if offset >= c.Merged[p] && offset < c.Read[p] {
				between++
			}
		})
		if err != nil {
			return err
		}

		c.ends[f.Path] = ends
		if o.Moved != nil {
			o.Moved()
		}
	}

	if between == c.Counted-c.Settled {
		for p, next := range c.Read {
			c.raise(p, next)
		}
	}
	return nil
}

// eachOffset calls do for the rows of a file, with their positions in it. If only is not nil, it leaves out the other partitions.
func eachOffset(ctx context.Context, s *delta.Snapshot, f *delta.Add, only *TopicPartition, do func(p TopicPartition, offset, row int64),
) error {
	o := deltarows.Options{
		Columns:   []string{"topic", "partition", "offset"},
		Files:     []*delta.Add{f},
		Parallel:  1,
		Reuse:     true,
		Positions: true,
	}
	if only != nil {
		o.Where = deltarows.Term{Column: "partition", Op: deltarows.Eq, Value: connectors.Int(schema.Integer, int64(only.Partition))}
	}

	var p TopicPartition
	for b, err := range deltarows.Scan(ctx, s, o) {
		if err != nil {
			return err
		}
		at := func(col, row int, kind schema.Kind) connectors.Value {
			return columnar.ValueAt(b.Record.Column(col), schema.Of(kind), row)
		}

		for i := range int(b.Record.NumRows()) {
			if topic := at(0, i, schema.String).Str; topic != p.Topic {
				p.Topic = strings.Clone(topic) // the memory of the batch is reused
			}
			p.Partition = int32(at(1, i, schema.Integer).Int)
			if only == nil || p == *only {
				do(p, at(2, i, schema.Long).Int, b.Positions[i])
			}
		}
	}

	return nil
}

// noteRows records that the rows of a batch are returned to the reader. topics may be nil, for all.
func (c *Cursor) noteRows(rec arrow.Record, topics func(string) bool) error {
	cols, err := columnsOf(rec)
	if err != nil {
		return err
	}

	var p TopicPartition
	for i := range int(rec.NumRows()) {
		if topic := cols.topic.Value(i); topic != p.Topic {
			p.Topic = strings.Clone(topic) // a key must not keep the batch in memory
		}
		if topics == nil || topics(p.Topic) {
			p.Partition = cols.partition.Value(i)
			c.note(p, cols.offset.Value(i))
		}
	}

	return nil
}
