package bronze

import (
	"github.com/apache/arrow/go/v17/arrow"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/worker/packed"
)

// Piece is some rows of a Backlog that are not decoded yet. It does not depend on the Backlog's state, so any goroutine may decode it.
type Piece struct {
	columns columns
	wanted  []bool
	explain func(error) error
}

// NextPiece is like Next, but leaves the decoding to a PieceDecoder. The cursor moves past the piece, so the caller must not store it
// unless all pieces were decoded.
func (b *Backlog) NextPiece() (piece *Piece, row int64, err error) {
	_, row, err = b.advance(func(rec arrow.Record) error {
		c, err := columnsOf(rec)
		if err != nil {
			return err
		}

		piece = &Piece{columns: c, wanted: make([]bool, rec.NumRows()), explain: b.explain}
		for i := range piece.wanted {
			piece.wanted[i] = b.r.wants(&c, i)
		}
		return nil
	})
	return piece, row, err
}

// PieceDecoder decodes one Piece at a time.
type PieceDecoder struct{ r reader }

// NewPieceDecoder returns a PieceDecoder that recycles all changes of dec.
func NewPieceDecoder(dec connectors.Decoder) *PieceDecoder {
	return &PieceDecoder{mergeReader(dec, nil, nil)}
}

// Pack adds the changes of a piece to a Packer. It returns the records that Backlog.Next would refuse, and the number of those that it
// would report to BacklogOptions.Omitted.
func (d *PieceDecoder) Pack(piece *Piece, to *packed.Packer) (refused []connectors.DeadLetter, omitted int, err error) {
	d.r.omitted = func(rows int) { omitted += rows }
	err = d.r.packRows(&piece.columns, func(i int) bool { return piece.wanted[i] }, to)
	refused, d.r.letters = d.r.letters, nil
	if cap(d.r.slab) >= hugeRecord { // No limit counts this memory between two pieces.
		d.r.slab = nil
	}

	if err != nil {
		return nil, 0, piece.explain(err)
	}
	return refused, omitted, nil
}
