// Package verify checks that a bronze table, or a silver table without one, contains every record of its topics exactly once.
package verify

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/worker/bronze"
)

// Partition is the result for a partition.
type Partition struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Next      int64  `json:"next"`
	Rows      int64  `json:"rows"`
	First     int64  `json:"first"`
	// Begin is the offset below which bronze.retention.ms has deleted the rows, or 0.
	Begin int64 `json:"begin,omitempty"`
	// Start is the offset at which silver.continue has taken over from another writer, or 0.
	Start int64 `json:"start,omitempty"`
	// Base is what the table adds to Kafka's offsets since the topic was last recreated, or 0. All offsets of the report are the table's.
	Base int64 `json:"base,omitempty"`
	// Doubled is the number of offsets with more than one row, and Beyond that of rows at or after Next.
	Doubled int64 `json:"doubled"`
	Beyond  int64 `json:"beyond_progress"`
	// Missing are ranges without rows between First and Next. Lost is the number of these offsets for which the broker
	// still has records, or -1 if the broker was not asked.
	Missing []Range `json:"missing"`
	Lost    int64   `json:"lost"`
	// Letters is the number of offsets that have a dead letter in place of a row of silver.
	Letters int64 `json:"dead_letters,omitempty"`
	// Splits reports that a record may have several rows of silver, so that duplicates cannot be recognized.
	Splits bool `json:"splits,omitempty"`
	// Omits names what may leave a record without a row, so that Lost proves nothing.
	Omits string `json:"omits,omitempty"`
}

// beginAt makes the report expect rows from an offset on, and none before it.
func (p *Partition) beginAt(begin int64) {
	missing := []Range{}
	if p.Rows > 0 && begin < p.First {
		missing = append(missing, Range{begin, min(p.First, p.Next)})
	}
	for _, m := range p.Missing {
		if m.To > begin {
			missing = append(missing, Range{max(m.From, begin), m.To})
		}
	}

	p.Missing = missing
}

// skipBases makes the report expect no rows between the last one of a generation and the base of the next.
func (p *Partition) skipBases(generations []bronze.Generation) {
	missing := []Range{}
	for _, m := range p.Missing {
		m.From = max(m.From, bronze.BaseAt(generations, m.To))
		if m.From < m.To {
			missing = append(missing, m)
		}
	}
	p.Missing = missing
	p.Base = bronze.BaseAt(generations, math.MaxInt64)
}

// skipCopies makes the report expect no rows for the copies that were skipped at the start of a mirrored topic. progress is the table that
// has the topic's offsets.
func (p *Partition) skipCopies(progress *delta.Snapshot) {
	end := p.Base + bronze.CopiesEnd(progress, p.Topic, p.Partition)
	for i, m := range p.Missing {
		if m.From >= p.Base {
			p.Missing[i].From = max(m.From, end)
		}
	}
	p.Missing = slices.DeleteFunc(p.Missing, func(m Range) bool { return m.From >= m.To })
}

// Range is a range of offsets.
type Range struct {
	From int64 `json:"from"`
	To   int64 `json:"to"` // not included
}

// Offsets compares the rows of a bronze table with its progress.
func Offsets(ctx context.Context, s *delta.Snapshot, progress func(done, total int64)) ([]*Partition, error) {
	offsets := offsetSets{}
	err := eachRow(ctx, s, progress, func(r row) { offsets.of(r.Topic, r.Partition).add(r.Offset) })
	if err != nil {
		return nil, err
	}

	next := map[partitionKey]int64{}
	for x := range s.Txns() {
		// sluice/<connector>/<topic>/<partition>
		parts := strings.Split(x.AppID, "/")
		if len(parts) != 4 || parts[0] != "sluice" {
			continue
		}

		p, err := strconv.ParseInt(parts[3], 10, 32)
		if err != nil {
			continue
		}
		k := partitionKey{parts[2], int32(p)}
		next[k] = max(next[k], x.Version)
		offsets.of(k.topic, k.partition)
	}

	var out []*Partition
	for k, set := range offsets {
		p := set.report(next[k])
		begin, hasExpired := bronze.Begins(s, k.topic)[k.partition]
		start, isContinued := bronze.Start(s, k.topic, k.partition)
		if hasExpired || isContinued {
			p.Begin = begin
			p.Start = start
			p.beginAt(max(begin, start))
		}

		p.skipBases(bronze.Generations(s, k.topic))
		p.Topic, p.Partition = k.topic, k.partition
		p.skipCopies(s)
		out = append(out, &p)
	}

	sortPartitions(out)
	return out, nil
}

func sortPartitions(report []*Partition) {
	slices.SortFunc(report, func(a, b *Partition) int {
		if c := strings.Compare(a.Topic, b.Topic); c != 0 {
			return c
		}
		return int(a.Partition - b.Partition)
	})
}

// row identifies the record that a row of bronze stores.
type row struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Offset    int64  `json:"offset"`
}

// eachRow reads a table. The total that progress gets is 0 if it is not known.
func eachRow(ctx context.Context, s *delta.Snapshot, progress func(done, total int64), visit func(row)) error {
	o := rows.Options{Columns: []string{"topic", "partition", "offset"}, Reuse: true}
	columns, err := o.Schema(s)
	if err != nil {
		return err
	}
	total, exact := s.NumRecords()
	if !exact {
		total = 0
	}

	var done int64
	var line []byte
	for batch, err := range rows.Scan(ctx, s, o) {
		if err != nil {
			return s.ExplainExpiry(ctx, err)
		}

		for i := range int(batch.Record.NumRows()) {
			line, err = columnar.AppendCanonicalJSON(line[:0], batch.Record, columns, i)
			if err != nil {
				return err
			}

			var r row
			if err := json.Unmarshal(line, &r); err != nil {
				return err
			}
			if r.Offset < 0 {
				return fmt.Errorf("a row of %s-%d has the offset %d", r.Topic, r.Partition, r.Offset)
			}
			visit(r)
		}

		done += batch.Record.NumRows()
		progress(done, total)
	}

	return ctx.Err()
}
