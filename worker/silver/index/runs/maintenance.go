package runs

import (
	"context"
	"errors"
	"slices"
	"time"
	"uuid"
)

// Grace is the age below which an object that the manifest does not refer to may be about to be listed in it.
const Grace = time.Hour

// Vacuum deletes the objects that the manifest does not refer to, except recent ones, whose number it returns. A node that still reads one
// of them finds the run that has replaced it in the manifest.
func (f Folder) Vacuum(ctx context.Context, now time.Time) (spared int, err error) {
	m, err := f.ReadManifest(ctx)
	if err != nil && !errors.Is(err, ErrDamaged) {
		return 0, err
	}
	return f.sweep(ctx, m, func(written time.Time) bool { return now.Sub(written) >= Grace })
}

// Delete deletes the objects of some runs. The manifest must not list them.
func (f Folder) Delete(ctx context.Context, list []Descriptor) error {
	for _, d := range list {
		for i := range d.Parts {
			if err := f.delete(ctx, f.prefix()+partName(d.ID, i)); err != nil {
				return err
			}
		}
	}
	return nil
}

// StaleAfter is the age from which an owner rewrites a run if the table has lost any of its sources. It bounds how long the hashes of
// erased keys stay if the erasure was made by a release that does not know runs.
const StaleAfter = 24 * time.Hour

// DropIfAbandoned deletes the manifest if no run has been written for twice StaleAfter, although the table has lost most of their sources.
// inTable reports whether it has one.
func (f Folder) DropIfAbandoned(ctx context.Context, inTable func(SourceID) bool, now time.Time) error {
	m, err := f.ReadManifest(ctx)
	if err != nil && !errors.Is(err, ErrDamaged) {
		return err
	}

	var kept, lost int64
	for _, d := range m.Runs {
		if now.Sub(time.UnixMilli(d.WrittenMs)) < 2*StaleAfter {
			return nil
		}

		for _, s := range d.Sources {
			if inTable(s.SourceID) {
				kept += s.Count
			} else {
				lost += s.Count
			}
		}
	}

	if lost <= kept {
		return nil
	}
	return f.WriteManifest(ctx, &Manifest{})
}

// Purge leaves no entry of a source that keep rejects. It rewrites the runs that have any, and then deletes all objects that the manifest
// does not refer to.
func (f Folder) Purge(ctx context.Context, keep func(SourceID) bool) error {
	m, err := f.ReadManifest(ctx)
	if err != nil && !errors.Is(err, ErrDamaged) {
		return err
	}

	if len(m.Runs) > 0 {
		var list []Descriptor
		for _, d := range m.Runs {
			switch purged, err := f.purgeRun(ctx, d, keep); {
			case errors.Is(err, ErrDamaged) || errors.Is(err, ErrDisk): // The owner covers its files again.
			case err != nil:
				return err
			case len(purged.Sources) > 0:
				list = append(list, purged)
			}
		}

		m.ID, m.Runs = uuid.New().String(), list
		if err := f.WriteManifest(ctx, m); err != nil {
			return err
		}
	}

	_, err = f.sweep(ctx, m, func(time.Time) bool { return true })
	return err
}

// purgeRun returns a run with only those sources of d that keep accepts. If that is none, nothing is written.
func (f Folder) purgeRun(ctx context.Context, d Descriptor, keep func(SourceID) bool) (Descriptor, error) {
	kept := slices.DeleteFunc(slices.Clone(d.Sources), func(s Source) bool { return !keep(s.SourceID) })
	if len(kept) == len(d.Sources) {
		return d, nil
	}
	if len(kept) == 0 {
		return Descriptor{}, nil
	}
	old := f.Open(d)
	defer old.Close()

	r, err := f.Join(ctx, []*Run{old}, keep)
	if err != nil {
		return Descriptor{}, err
	}
	defer r.Close()
	r.WrittenMs = d.WrittenMs
	return r.Descriptor, r.Upload(ctx)
}
