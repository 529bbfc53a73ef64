package keyless

import (
	"context"

	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/silver/merge/gather"
	"sluice.io/sluice/worker/silver/table/record"
)

// readStamps reads the stamps of stored rows.
func (m *merge) readStamps(ctx context.Context, rows []*row) error {
	read := func(r *row, from *record.ImageReader, i int) (err error) {
		r.at, err = from.Stamp(i)
		return err
	}
	return gather.ReadEach(ctx, m.Table, []string{lakeformat.ColSequence}, rows, (*row).location, read)
}

// readVersions reads whole rows of a history.
func (m *merge) readVersions(ctx context.Context, rows []*row) error {
	return gather.ReadEach(ctx, m.Table, nil, rows, (*row).location, func(r *row, from *record.ImageReader, i int) error {
		v, err := from.Version(i)
		if err != nil {
			return err
		}
		r.at, r.image, r.fromUs = v.Image.Stamp, v.Image, v.FromUs
		if v.Ended {
			r.was = &ending{v.End, v.EndUs}
		}
		return nil
	})
}

func (r *row) location() (uint32, int64) { return r.entry.File, r.entry.Position() }
