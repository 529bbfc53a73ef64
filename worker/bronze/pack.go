package bronze

import (
	"context"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/parquet"
	"sluice.io/sluice/internal/sys/guard"
	"sluice.io/sluice/worker/packed"
)

// PackOptions configure PackVersion.
type PackOptions struct {
	ReadOptions
	// Slots allows row groups to be decoded concurrently. Each further goroutine takes a free place in it, and a decoder from
	// NewDecoder. nil: one after the other.
	Slots      chan struct{}
	NewDecoder func() (connectors.Decoder, error)
}

// laneRows is the number of rows that is worth another goroutine and its decoder.
const laneRows = 4096

// PackVersion adds to a Packer the changes that a version of a bronze table has added, as they were when their records were decoded. They
// are ordered by partition and offset within each file. It recycles all changes of dec. The error is objstore.ErrNotFound or
// delta.ErrVersionNotFound if the version cannot be read by itself any more; then use a Backlog.
//
// Rows that could not be decoded originally are tried again, since the format or a setting may have been corrected. Those that still cannot
// be decoded are omitted, as they are dead letters. Records that could be decoded originally and cannot any more, and those that the
// transforms refuse, are returned as letters, without the connector's name: format and transforms may have changed since the append.
func PackVersion(ctx context.Context, t *delta.Table, version int64, dec connectors.Decoder, to *packed.Packer,
	o PackOptions) (letters []connectors.DeadLetter, err error) {
	err = readVersion(ctx, t, version, o.ReadOptions, func(f *columnar.File) error {
		lanes, err := o.packFile(ctx, f, dec, to)
		if err != nil {
			return err
		}

		for _, l := range lanes {
			to.Join(l.packer)
			letters = append(letters, l.letters...)
			if l.omitted > 0 && o.Omitted != nil {
				o.Omitted(l.omitted)
			}
		}

		return nil
	})
	return letters, err
}

// lane is some consecutive row groups of a file, and what one goroutine has made of them.
type lane struct {
	groups  []int
	packer  *packed.Packer
	letters []connectors.DeadLetter
	omitted int
}

// packFile returns the lanes of a file in their order, with packers that are configured like the given one.
func (o *PackOptions) packFile(ctx context.Context, f *columnar.File, dec connectors.Decoder, like *packed.Packer) ([]lane, error) {
	groups := len(f.Meta().RowGroups)
	further := o.takeSlots(min(groups, int(f.NumRows()/laneRows)) - 1)
	defer func() {
		for range further {
			<-o.Slots
		}
	}()

	decoders := []connectors.Decoder{dec}
	for range further {
		d, err := o.NewDecoder()
		if err != nil {
			return nil, err
		}
		decoders = append(decoders, d)
	}

	lanes := make([]lane, len(decoders))
	for g := range groups {
		l := &lanes[g*len(lanes)/groups]
		l.groups = append(l.groups, g)
	}

	work, ctx := guard.WithContext(ctx)
	for i := range lanes {
		lanes[i].packer = &packed.Packer{Strip: like.Strip, Unpacked: like.Unpacked}
		work.Go(func() error { return lanes[i].pack(ctx, f, decoders[i], o.Topics) })
	}
	return lanes, work.Wait()
}

// takeSlots takes up to n places that are free now, and returns their number.
func (o *PackOptions) takeSlots(n int) (taken int) {
	for ; taken < n; taken++ {
		select {
		case o.Slots <- struct{}{}:
		default:
			return taken
		}
	}
	return taken
}

func (l *lane) pack(ctx context.Context, f *columnar.File, dec connectors.Decoder, topics func(string) bool) error {
	r := mergeReader(dec, topics, func(rows int) { l.omitted += rows })
	read := restoringOptions()
	read.RowGroups = l.groups
	read.Pool = new(parquet.Pool)

	for b, err := range f.Read(ctx, read) {
		if err != nil {
			return err
		}
		if err := r.pack(b.Record, l.packer); err != nil {
			return err
		}
		b.Done()
	}

	l.letters = r.letters
	return nil
}
