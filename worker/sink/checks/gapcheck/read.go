package gapcheck

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/optimize"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/worker/bronze"
)

// clockSkew is how much the clock of the node that wrote a file may be behind that of the node that found a gap.
const clockSkew = time.Hour

// Read adds the records that a bronze table has received since the last call. It reads a few narrow columns of each new file, and
// decodes only the records that can matter.
func (s *Search) Read(ctx context.Context, table *delta.Snapshot, dec connectors.Decoder) error {
	sinceMs := s.oldestFileMs()
	var files []*delta.Add
	for f := range table.Files() {
		if f.ModificationTime >= sinceMs && !s.hasRead(f) {
			files = append(files, f)
		}
	}

	slices.SortFunc(files, optimize.Age)
	for _, f := range files {
		if err := s.readFile(ctx, table, f, dec); err != nil {
			clear(s.named)
			return fmt.Errorf("look for a snapshot in %s: %w", table.Table().URL(), err)
		}
	}
	s.read = table
	return nil
}

func (s *Search) hasRead(f *delta.Add) bool {
	if s.read == nil {
		return false
	}
	_, ok := s.read.File(f.Path)
	return ok
}

// oldestFileMs returns the time before which no file of interest was written. The records after a gap reach bronze after it is found,
// unless they are what retention has left.
func (s *Search) oldestFileMs() int64 {
	if s.o.ManyTables || s.gaps[0].Table != "" {
		return 0
	}
	ms := s.foundMs
	for _, g := range s.gaps {
		ms = min(ms, g.FoundMs)
	}
	return ms - clockSkew.Milliseconds()
}

func (s *Search) readFile(ctx context.Context, table *delta.Snapshot, f *delta.Add, dec connectors.Decoder) error {
	wanted, err := s.choose(ctx, table, f)
	if err != nil || len(wanted) == 0 {
		return err
	}

	pick := bronze.PickOptions{
		Topic: s.gaps[0].Topic,
		To:    math.MaxInt64,
		Files: []*delta.Add{f},
		Want:  func(partition int32, offset int64) bool { return wanted[recordID{partition, offset}] },
	}

	for found, err := range bronze.Pick(ctx, table, dec, pick) {
		if err != nil {
			return err
		}
		for i := range found.Changes {
			s.Add(&found.Changes[i])
		}
	}

	return nil
}

type recordID struct {
	partition int32
	offset    int64
}

// choose returns the records of a file that can matter: rows of snapshots, truncates, the first change after each gap, and one record of
// each source table.
func (s *Search) choose(ctx context.Context, table *delta.Snapshot, f *delta.Add) (map[recordID]bool, error) {
	const topic, partition, offset, operation, db, schema, name = 0, 1, 2, 3, 4, 5, 6
	o := rows.Options{
		Columns:  []string{"topic", "partition", "offset", "operation", "source_db", "source_schema", "source_table"},
		Files:    []*delta.Add{f},
		Parallel: 1,
		Reuse:    true,
	}

	columns, err := o.Schema(table)
	if err != nil {
		return nil, err
	}
	firstChanges := map[int32]int64{}
	for p, boundary := range s.boundaries {
		firstChanges[p] = boundary.offset
	}

	wanted := map[recordID]bool{}
	for b, err := range rows.Scan(ctx, table, o) {
		if err != nil {
			return nil, err
		}

		for row := range int(b.Record.NumRows()) {
			value := func(col int) connectors.Value {
				return columnar.ValueAt(b.Record.Column(col), columns.Fields[col].Type, row)
			}
			op := value(operation).Str
			change := op == "c" || op == "u" || op == "d"
			if (!change && op != "r" && op != "t") || value(topic).Str != s.gaps[0].Topic {
				continue
			}

			id := recordID{int32(value(partition).Int), value(offset).Int}
			if source := (sourceTable{value(db).Str, value(schema).Str, value(name).Str}); !s.named[source] {
				s.named[source.clone()] = true
				wanted[id] = true
			}

			first, known := firstChanges[id.partition]
			switch {
			case id.offset < s.ends[id.partition]:
			case !change:
				wanted[id] = true
			case !known || id.offset < first:
				firstChanges[id.partition] = id.offset
				wanted[id] = true
			}
		}
	}

	return wanted, nil
}
