package bronze

import (
	"context"
	"errors"
	"iter"
	"slices"

	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	deltarows "sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/sys/guard"
)

// This file reads the rows of a Backlog from its files. With memory for it, later row groups are downloaded and decompressed while the
// caller works on an earlier one. The position and the cursor move only when rows are returned, so what was read ahead can be dropped.

const (
	// stretchFiles limits the files of a stretch, whose footers are read at once.
	stretchFiles = 16
	// maxGroupsAhead limits the row groups that are read ahead of the current one.
	maxGroupsAhead = 7
	// waitingBatches is the number of batches that a scan keeps ready for each row group.
	waitingBatches = 6
)

// stretch is what one scan reads: a single span, or consecutive spans of whole files.
type stretch struct {
	spans       []span
	first       int64 // the number of its first row in the backlog
	groupsAhead int
}

// ReadAhead sets the memory that the Backlog may use to read beyond its current row group, which is 0 at first. A lower value frees it at
// once, and a higher one applies from the next file on.
func (b *Backlog) ReadAhead(bytes int64) {
	if bytes < b.aheadBytes {
		b.Pause()
	}
	b.aheadBytes = bytes
}

// batches returns the rows of all files, starting at the value that b.row has when they are iterated.
func (b *Backlog) batches(ctx context.Context) iter.Seq2[deltarows.Batch, error] {
	return func(yield func(deltarows.Batch, error) bool) {
		first := int64(0) // the number of the span's first row
		maxFiles := stretchFiles

		for i, s := range b.spans {
			end := first + s.rows
			for b.row < end && !b.skips(s) {
				next := b.planStretch(ctx, b.spans[i:min(i+maxFiles, len(b.spans))], first)
				more, err := b.readStretch(ctx, next, yield)
				if errors.Is(err, objstore.ErrNotFound) && len(next.spans) > 1 {
					maxFiles = 1 // File must name the one that is missing.
					continue
				}

				if err != nil {
					yield(deltarows.Batch{}, err)
				}
				if !more {
					return
				}
			}

			b.row = max(b.row, end)
			first = end
		}
	}
}

// skips reports whether the reader has all rows of a span already.
func (b *Backlog) skips(s span) bool { return b.cursor != nil && b.cursor.has(s.file) }

// planStretch returns a stretch of the first of some spans, and of as many others as can be read ahead. It ends before a file that is
// unreadable or needs too much memory, which is then read by itself.
func (b *Backlog) planStretch(ctx context.Context, spans []span, first int64) stretch {
	planned := stretch{spans: spans[:1], first: first}
	if b.aheadBytes == 0 {
		return planned
	}

	// A scan starts at the same position in each of its files.
	if b.row > first {
		spans = spans[:1]
	}
	if i := slices.IndexFunc(spans, func(s span) bool { return !s.whole || b.skips(s) }); i >= 0 {
		spans = spans[:max(i, 1)]
	}

	b.measure(ctx, spans)
	largest := int64(1)
	for i, s := range spans {
		needs, isReadable := b.needs[s.file]
		if !isReadable || needs.group > b.aheadBytes {
			break
		}

		largest = max(largest, needs.group)
		planned.spans = spans[:i+1]
		planned.groupsAhead = int(min(b.aheadBytes/largest, maxGroupsAhead))
	}

	return planned
}

// memoryNeeds is about how much memory it takes to read a file: to merge one piece, and to read its largest row group ahead.
type memoryNeeds struct{ piece, group int64 }

// measure makes b.needs describe the files of some spans. It leaves out those that are unreadable.
func (b *Backlog) measure(ctx context.Context, spans []span) {
	known := b.needs
	b.needs = map[*delta.Add]memoryNeeds{}

	opened := make([]*columnar.File, len(spans))
	footers := guard.New()
	for i, s := range spans {
		if needs, ok := known[s.file]; ok {
			b.needs[s.file] = needs
			continue
		}

		footers.Go(func() (err error) {
			opened[i], err = deltarows.OpenFile(ctx, b.upto.Table(), s.file)
			return err
		})
	}

	_ = footers.Wait() // The scan reports the error, after the rows that precede it.

	for i, file := range opened {
		if file != nil {
			b.needs[spans[i].file] = needsOf(file)
		}
	}
}

func needsOf(file *columnar.File) memoryNeeds {
	_, row := decodedSizes(file.Meta())
	batch := min(row*min(file.NumRows(), int64(backlogRows)), max(columnar.BatchBytes, row))
	needs := memoryNeeds{piece: batch + rowCopies*row}

	for _, group := range file.Meta().RowGroups {
		bytes := min(row*group.NumRows, waitingBatches*batch)
		for i := range group.Columns {
			bytes += group.Columns[i].Compressed
		}
		needs.group = max(needs.group, bytes)
	}
	return needs
}

// readStretch yields the rows of a stretch from b.row on, and reports whether to continue.
func (b *Backlog) readStretch(ctx context.Context, rest stretch, yield func(deltarows.Batch, error) bool) (more bool, err error) {
	b.reading = rest.spans[0].file.Path
	for batch, err := range deltarows.Scan(ctx, b.upto, b.scanOptions(rest)) {
		if err != nil {
			return false, err
		}
		for batch.File != rest.spans[0].file {
			b.finishSpan(&rest)
		}

		s := rest.spans[0]
		n, _ := slices.BinarySearch(batch.Positions, s.first+s.rows)
		isBeyond := n < len(batch.Positions)
		if isBeyond {
			batch.Record = batch.Record.NewSlice(0, int64(n))
		}

		if n > 0 {
			b.reading = s.file.Path
			b.row = rest.first + batch.Positions[n-1] - s.first + 1
			if !yield(batch, nil) {
				return false, nil
			}
		}

		if isBeyond {
			b.finishSpan(&rest)
			return true, nil
		}
	}

	for len(rest.spans) > 0 {
		b.finishSpan(&rest)
	}
	return true, nil
}

func (b *Backlog) scanOptions(rest stretch) deltarows.Options {
	o := deltarows.Options{
		Columns:   append(slices.Clone(readColumns), connectorColumn),
		From:      rest.spans[0].first + b.row - rest.first,
		Parallel:  1 + rest.groupsAhead,
		BatchRows: backlogRows,
		Positions: true,
	}
	if b.upto.Schema().Index(keySchemaColumn) >= 0 {
		o.Columns = append(o.Columns, keySchemaColumn)
	}

	for _, s := range rest.spans {
		o.Files = append(o.Files, s.file)
	}
	return o
}

// finishSpan removes the first span of a stretch, all of whose rows were returned.
func (b *Backlog) finishSpan(rest *stretch) {
	s := rest.spans[0]
	if b.cursor != nil && s.whole {
		b.cursor.finished[s.file.Path] = true
	}

	rest.spans = rest.spans[1:]
	rest.first += s.rows
	b.row = rest.first
}
