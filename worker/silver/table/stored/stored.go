// Package stored reads rows of a silver table by their positions. All merges use it: for the versions of a history, for omitted values,
// and for the change data feed. Rows come from the copies of package rowcache if there are any, and otherwise from the lake.
package stored

import (
	"context"
	"iter"
	"time"

	"github.com/apache/arrow/go/v17/arrow"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/sys/guard"
	"sluice.io/sluice/internal/sys/memshare"
	"sluice.io/sluice/worker/silver/table"
	"sluice.io/sluice/worker/silver/table/record"
	"sluice.io/sluice/worker/silver/table/rowcache"
)

// concurrentFiles is the number of files that are read at a time. On object storage each takes several round trips.
const concurrentFiles = 8

// retryEvery is how often a piece that waits for memory asks for it again.
const retryEvery = 10 * time.Millisecond

// Reader reads several files at a time, and passes their rows on in order and in pieces.
//
// A piece needs a reservation in Memory, for its rows and for the Parquet pages that contain them. However, a Reader must not depend on
// memory that its merge may hold itself, so it holds about one piece beyond its reservations (D9). That is the piece whose turn it is. If
// the rows are reserved already, there are no turns. A file then waits until its pages fit into Memory or into the Reader's own pool, which
// holds LentBytes plus one row group.
type Reader struct {
	Files *table.Files
	// Schema may have more columns than the table, which are NULL. Columns selects some of them, and nil selects all.
	Schema  schema.Schema
	Columns []string
	Memory  *memshare.Pool
	// IsReserved means that the caller has reserved memory for all the rows. Each file is then one piece, and needs only room for its pages.
	IsReserved bool
	// LentBytes is the memory that such a caller has reserved besides, and does not use yet.
	LentBytes int64

	own *memshare.Pool // for pages, if IsReserved
}

// Wanted names rows of a data file.
type Wanted struct {
	Path string
	Rows iter.Seq[int64] // in ascending order
}

// Piece holds some of the wanted rows of a file.
type Piece struct {
	File   int // the index among the wanted files
	Rows   []int64
	Record arrow.Record

	memory memshare.Grant
}

// fileRead passes the pieces of one file from the goroutine that reads them to the one that uses them.
type fileRead struct {
	source source
	index  int
	rows   iter.Seq[int64]
	// pieces is closed after the last piece, and never after an error.
	pieces chan Piece
	// turn tells a goroutine without memory that its next piece is awaited. It is nil if the rows are reserved.
	turn chan struct{}
}

// Read calls use with each piece on the caller's goroutine. The first error ends all reads.
func (r *Reader) Read(ctx context.Context, wanted []Wanted, use func(Piece) error) error {
	options := columnar.ReadOptions{Columns: r.Columns, Target: &r.Schema, Mapping: r.Files.Mapping()}
	query, err := rowcache.NewQuery(ctx, options)
	if err != nil {
		return err
	}

	reads := make([]*fileRead, len(wanted))
	for i, w := range wanted {
		reads[i] = &fileRead{index: i, rows: w.Rows, pieces: make(chan Piece, 1)}
		reads[i].source = source{files: r.Files, path: w.Path, options: options, query: query}
		if !r.IsReserved {
			reads[i].turn = make(chan struct{})
		}
	}

	if r.IsReserved {
		r.own = memshare.NewPool(r.LentBytes + r.Files.RowGroupBytes)
	}

	ctx, cancel := context.WithCancelCause(ctx)
	background := guard.New()
	defer func() {
		cancel(nil)
		_ = background.Wait() // Its errors have become the cause of ctx.
		for _, read := range reads {
			read.discard()
		}
	}()

	background.Go(func() error {
		r.readFiles(ctx, reads, cancel)
		return nil
	})

	for _, read := range reads {
		if err := read.each(ctx, use); err != nil {
			return err
		}
	}
	return nil
}

// readFiles begins the files in their order, so the one whose turn it is never waits for a later one.
func (r *Reader) readFiles(ctx context.Context, reads []*fileRead, fail context.CancelCauseFunc) {
	guard.Each(reads, concurrentFiles, func(read *fileRead) error {
		if ctx.Err() != nil {
			return nil
		}

		if err := guard.Do(func() error { return r.readFile(ctx, read) }); err != nil {
			fail(err)
			return nil
		}
		close(read.pieces)
		return nil
	})
}

func (r *Reader) readFile(ctx context.Context, read *fileRead) error {
	from := read.source // An open file must not outlive this call.
	err := from.open(ctx)
	if err != nil {
		return err
	}

	for rows, bytes := range r.split(read.rows, from.layout.RowBytes) {
		if r.IsReserved {
			bytes = 0
		}

		piece := Piece{File: read.index, Rows: rows}
		piece.memory, err = r.admit(ctx, read, bytes+from.bufferBytes(rows))
		if err != nil {
			return err
		}

		piece.Record, err = from.read(ctx, rows)
		piece.memory.Shrink(bytes) // The buffers are free for other files, even if this piece must wait.
		if err == nil {
			err = read.send(ctx, piece)
		}
		if err != nil {
			piece.memory.Release()
			return err
		}
	}

	return nil
}

// split returns the rows of each piece, and their estimated size.
func (r *Reader) split(all iter.Seq[int64], sizeOf func(row int64) int64) iter.Seq2[[]int64, int64] {
	return func(yield func([]int64, int64) bool) {
		var rows []int64
		var bytes int64
		for row := range all {
			isFull := len(rows) >= record.MaxRows || bytes >= columnar.BatchBytes
			if isFull && !r.IsReserved {
				if !yield(rows, bytes) {
					return
				}
				rows, bytes = nil, 0
			}

			rows = append(rows, row)
			bytes += sizeOf(row)
		}

		if len(rows) > 0 {
			yield(rows, bytes)
		}
	}
}

// admit reserves memory for the next piece of a file, or else waits until there is some or it is the file's turn.
func (r *Reader) admit(ctx context.Context, read *fileRead, bytes int64) (memshare.Grant, error) {
	for {
		if grant, ok := r.tryReserve(bytes); ok {
			return grant, nil
		}

		select {
		case <-time.After(retryEvery):
		case <-read.turn:
			return memshare.Grant{}, nil
		case <-ctx.Done():
			return memshare.Grant{}, ctx.Err()
		}
	}
}

func (r *Reader) tryReserve(bytes int64) (memshare.Grant, bool) {
	if r.IsReserved {
		if grant, ok := r.own.TryReserve(bytes); ok {
			return grant, true
		}
	}
	return r.Memory.TryReserve(bytes)
}

func (f *fileRead) send(ctx context.Context, piece Piece) error {
	select {
	case f.pieces <- piece:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// each calls use with the pieces of the file as they arrive.
func (f *fileRead) each(ctx context.Context, use func(Piece) error) error {
	useAndRelease := func(piece Piece) error {
		defer piece.memory.Release()
		return use(piece)
	}

	for {
		select {
		case f.turn <- struct{}{}:
		case <-ctx.Done():
			return context.Cause(ctx)
		case piece, ok := <-f.pieces:
			if !ok {
				return nil
			}
			if err := useAndRelease(piece); err != nil {
				return err
			}
		}
	}
}

// discard releases a piece that nobody has taken.
func (f *fileRead) discard() {
	select {
	case piece := <-f.pieces:
		piece.memory.Release()
	default:
	}
}
