package record

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/merge/fold"
)

// The member late of _cdc_carried has what only late events need. It is
// binary, because busy tables need it for every new row:
//
//	width | count | that many stamps | the stamp of Floors.Rest | a name and a stamp for each of Floors.Named
//
// The width is the number of source columns that the table had, or 0 if the row has no fold.Floors, which are then left out. The counted
// stamps are those of Image.From that have no position, since only their times order them across partitions. A stamp is a sequence and such
// a time. Numbers are varints, and sequences and names follow their lengths.

// appendLate appends that member for an image, or nothing if it needs none.
func appendLate(b []byte, img *fold.Image) []byte {
	timed := make([]fold.Stamp, 0, 8)
	for _, s := range img.From {
		if s.Pos == "" && s.Ts != 0 && !slices.Contains(timed, s) {
			timed = append(timed, s)
		}
	}
	if img.Floors == nil && len(timed) == 0 {
		return b
	}

	width := 0
	if img.Floors != nil {
		width = len(img.Vals)
	}
	b = binary.AppendVarint(binary.AppendVarint(b, int64(width)), int64(len(timed)))

	slices.SortFunc(timed, func(x, y fold.Stamp) int { return cmp.Or(cmp.Compare(x.Off, y.Off), cmp.Compare(x.Part, y.Part)) })
	for _, s := range timed {
		b = appendStamp(b, s)
	}
	if img.Floors == nil {
		return b
	}

	b = appendStamp(b, img.RestFloor())
	if len(img.Floors.Named) > 0 {
		for _, name := range slices.Sorted(maps.Keys(img.Floors.Named)) {
			b = append(binary.AppendVarint(b, int64(len(name))), name...)
			b = appendStamp(b, img.Floor(name))
		}
	}
	return b
}

func appendStamp(b []byte, s fold.Stamp) []byte {
	if s.Pos != "" {
		s.Ts = 0
	}
	var buf [96]byte
	seq := s.Append(buf[:0])
	return binary.AppendVarint(append(binary.AppendVarint(b, int64(len(seq))), seq...), s.Ts)
}

// lateReader reads what appendLate has written. After an error it returns zero values.
type lateReader struct {
	rest []byte
	err  error
}

var errLate = errors.New("the member late is cut off")

func (r *lateReader) number() int64 {
	v, n := binary.Varint(r.rest)
	if n <= 0 {
		r.rest, r.err = nil, errLate
		return 0
	}
	r.rest = r.rest[n:]
	return v
}

func (r *lateReader) text() string {
	n := r.number()
	if n < 0 || n > int64(len(r.rest)) {
		r.rest, r.err = nil, errLate
		return ""
	}
	text := string(r.rest[:n])
	r.rest = r.rest[n:]
	return text
}

func (r *lateReader) stamp() fold.Stamp {
	s, err := fold.Parse(r.text())
	s.Ts = r.number()
	r.err = cmp.Or(r.err, err)
	return s
}

// readLate completes an image whose From has been read.
func readLate(cols *evolve.Columns, img *fold.Image, late []byte) error {
	if len(late) == 0 {
		return nil
	}

	r := lateReader{rest: late}
	width := r.number()

	for n := r.number(); n > 0 && r.err == nil; n-- {
		timed := r.stamp()
		for col, s := range img.From {
			s.Ts = timed.Ts
			if s == timed {
				img.From[col] = timed
			}
		}
	}

	if width > 0 {
		img.Floors = &fold.Floors{Rest: r.stamp()}
		for len(r.rest) > 0 {
			if img.Floors.Named == nil {
				img.Floors.Named = map[string]fold.Stamp{}
			}
			name := r.text()
			img.Floors.Named[name] = r.stamp()
		}
		carryNewColumns(cols, img, int(width))
	}

	if r.err != nil {
		return fmt.Errorf("%s: %w", lakeformat.ColCarried, r.err)
	}
	return nil
}

// carryNewColumns turns the floors of the columns that the table has got since a row was written into entries of From.
func carryNewColumns(cols *evolve.Columns, img *fold.Image, width int) {
	for col := width; col < len(img.Vals); col++ {
		column := &cols.Source[col]
		floor := img.Floor(column.Source)
		delete(img.Floors.Named, column.Source)

		_, isCarried := img.From[col]
		isUnset := column.Backfill != nil || (img.Vals[col].State == connectors.Null && img.Rescue[col] == "")
		if isUnset && !isCarried && floor.Seq() != img.Stamp.Seq() {
			img.SetFrom(col, floor)
		}
	}
}
