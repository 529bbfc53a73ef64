package runs

import (
	"context"
	"errors"
	"path"
	"slices"
	"time"
	"uuid"

	"sluice.io/sluice/internal/sys/guard"
	"sluice.io/sluice/internal/sys/memshare"
)

// copiedAtOnce is the most parts that Inherit holds in memory.
const copiedAtOnce = 4

// Inherit copies the runs of the table in a subdirectory, whose files are about to become those of f's table, and lists only them. tableID
// is the ID of f's table, and inTable reports whether the other table has a source. DeleteUnlisted removes the previous runs.
//
// Entries refer to sources by number, and checksums do not depend on the directory, so only the manifest has to be translated.
func (f Folder) Inherit(ctx context.Context, subdirectory, tableID string, inTable func(SourceID) bool) error {
	from := Folder{Bucket: f.Bucket, Table: path.Join(f.Table, subdirectory)}
	theirs, err := from.ReadManifest(ctx)
	if err != nil {
		return err
	}

	m := &Manifest{ID: uuid.New().String(), Definition: theirs.Definition}
	m.Definition.Table = tableID
	for _, name := range theirs.Unchecked {
		m.Unchecked = append(m.Unchecked, subdirectory+"/"+name)
	}

	isLiveFile := func(s Source) bool { return !s.Segment && inTable(s.SourceID) }
	for _, d := range theirs.Runs {
		if !slices.ContainsFunc(d.Sources, isLiveFile) {
			continue
		}
		if err := f.copyParts(ctx, from.Open(d)); errors.Is(err, ErrDamaged) {
			continue // The owner covers its files again.
		} else if err != nil {
			return err
		}

		for i := range d.Sources {
			s := &d.Sources[i]
			s.Name = subdirectory + "/" + s.Name
			// Tombstones move to new segments, so these are lost. They are listed as lost files, because an erasure spares all segments.
			s.Segment = false
		}
		m.Runs = append(m.Runs, d)
	}

	return f.WriteManifest(ctx, m)
}

// copyParts copies the objects of another table's run. It makes no local copy, so r need not be closed.
func (f Folder) copyParts(ctx context.Context, r *Run) error {
	parts, release := memshare.ReserveUploads(copiedAtOnce, PartBytes)
	defer release()

	g, ctx := guard.WithContext(ctx)
	g.SetLimit(parts)

	for i := range r.parts {
		g.Go(func() error {
			data, err := r.fetch(ctx, &r.parts[i], Extent{Length: r.parts[i].size})
			if err != nil {
				return err
			}
			return f.put(ctx, f.prefix()+partName(r.ID, i), data)
		})
	}

	return g.Wait()
}

// DeleteUnlisted deletes all objects that the manifest does not refer to. No owner may be writing runs.
func (f Folder) DeleteUnlisted(ctx context.Context) error {
	m, err := f.ReadManifest(ctx)
	if err != nil && !errors.Is(err, ErrDamaged) {
		return err
	}
	_, err = f.sweep(ctx, m, func(time.Time) bool { return true })
	return err
}
