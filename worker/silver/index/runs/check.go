package runs

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"uuid"

	"sluice.io/sluice/internal/lake/objstore"
)

// Damage is an object of the key index that is missing, or differs from what was written.
type Damage struct {
	// Run is the ID of the object's run, or empty for the manifest.
	Run string
	// Object is its path below the table.
	Object string
	// Text describes the damage, without a subject.
	Text string
}

// Check returns the damaged objects among the manifest and its runs. If deep is set, it reads all blocks. Otherwise it compares sizes.
func (f Folder) Check(ctx context.Context, deep bool) ([]Damage, error) {
	m, err := f.ReadManifest(ctx)
	if errors.Is(err, ErrDamaged) {
		return []Damage{{Object: f.relative(f.manifestKey()), Text: "cannot be decoded"}}, nil
	}
	if err != nil {
		return nil, err
	}

	var found []Damage
	for _, d := range m.Runs {
		r := f.Open(d) // It gets no local copy, and so need not be closed.
		for i := range r.parts {
			text, err := r.checkPart(ctx, &r.parts[i], deep)
			if err != nil {
				return nil, err
			}
			if text != "" {
				found = append(found, Damage{Run: d.ID, Object: f.relative(r.parts[i].key), Text: text})
			}
		}
	}

	if len(found) == 0 {
		return nil, nil
	}
	m, err = f.ReadManifest(ctx) // The owner may have replaced a run meanwhile, and deleted it.
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(found, func(x Damage) bool { return !m.Lists(x.Run) }), nil
}

func (f Folder) relative(key string) string { return strings.TrimPrefix(key, f.Table+"/") }

// checkPart returns Damage.Text for a part, or "" if it is intact.
func (r *Run) checkPart(ctx context.Context, p *part, deep bool) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTime)
	defer cancel()

	var data []byte
	info, err := r.folder.Bucket.Stat(ctx, p.key)
	if err == nil && deep && info.Size == p.size {
		data, err = r.folder.Bucket.ReadRange(ctx, p.key, 0, p.size)
	}

	switch {
	case errors.Is(err, objstore.ErrNotFound):
		return "does not exist", nil
	case err != nil:
		return "", fmt.Errorf("read %s: %w", p.key, err)
	case info.Size != p.size:
		return fmt.Sprintf("has %d bytes instead of %d", info.Size, p.size), nil
	case deep && !treeIntact(data, p.seed, p.root, levelsAboveLeaves):
		return "has a wrong checksum", nil
	}

	return "", nil
}

const levelsAboveLeaves = 2

// treeIntact reports whether a block of a part and all blocks below it have their checksums. height is 0 for a leaf.
func treeIntact(data []byte, seed uint32, at Extent, height int) bool {
	b := block(data[at.Offset : at.Offset+at.Length])
	if !b.intact(seed, at.Offset) {
		return false
	}
	for i := 0; height > 0 && i < b.count(); i++ {
		if !treeIntact(data, seed, b.child(i), height-1) {
			return false
		}
	}

	return true
}

// DropDamaged removes the runs with some damage from the manifest, so that an owner covers their files again. Vacuum deletes their objects.
func (f Folder) DropDamaged(ctx context.Context, found []Damage) error {
	m, err := f.ReadManifest(ctx)
	if err != nil && !errors.Is(err, ErrDamaged) {
		return err
	}
	m.ID = uuid.New().String()
	m.Runs = slices.DeleteFunc(m.Runs, func(d Descriptor) bool {
		return slices.ContainsFunc(found, func(x Damage) bool { return x.Run == d.ID })
	})
	return f.WriteManifest(ctx, m)
}
