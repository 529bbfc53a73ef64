package delta

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"sluice.io/sluice/internal/lake/delta/dv"
)

// conflicts returns an error if the commit cannot follow winner (DESIGN.md, Conflicts). next is the snapshot that
// includes winner. If both changed the deletion vector of a file, the vectors are merged here.
func (c *Commit) conflicts(ctx context.Context, winner *Actions, next *Snapshot) error {
	if winner.Protocol != nil {
		if c.metadata != nil || len(c.features) > 0 {
			return ErrProtocolChanged
		}

		check := next.CheckWritable
		if c.rearrange {
			check = next.CheckMaintainable
		}
		if err := check(); err != nil {
			return fmt.Errorf("%w: %w", ErrProtocolChanged, err)
		}
	}

	if winner.Metadata != nil {
		return ErrMetadataChanged
	}

	for _, d := range winner.Domains {
		for _, o := range c.domains {
			if d.Domain == o.Domain {
				return fmt.Errorf("%w: %s", ErrDomainChanged, d.Domain)
			}
		}
	}

	// build checks D2 on every base. This check only returns earlier, before files are examined.
	for _, p := range c.progress {
		if got, ok := next.Txn(p.appID); ok && got != p.from {
			return fmt.Errorf("%w: %s is at %d, not at %d", ErrProgress, p.appID, got, p.from)
		}
	}
	if err := c.appendConflict(winner); err != nil {
		return err
	}
	return c.removeConflict(ctx, winner, next)
}

func (c *Commit) appendConflict(winner *Actions) error {
	changesColumns := c.metadata != nil && c.metadata.SchemaString != c.base.Metadata.SchemaString // the winner's files have the old ones
	if (!c.readsAll && c.metadata == nil) || (c.rearrange && !changesColumns) {
		return nil
	}
	blind := winner.CommitInfo != nil && winner.CommitInfo.IsBlindAppend != nil && *winner.CommitInfo.IsBlindAppend
	if blind && c.isolation == WriteSerializable && c.metadata == nil {
		return nil
	}

	for _, a := range winner.Adds {
		if a.DataChange {
			return fmt.Errorf("%w: %s", ErrConcurrentAppend, a.Path)
		}
	}

	return nil
}

func (c *Commit) removeConflict(ctx context.Context, winner *Actions, next *Snapshot) error {
	if len(winner.Removes) == 0 {
		return nil
	}

	removed := make(map[string]*Remove, len(winner.Removes))
	for _, r := range winner.Removes {
		removed[keyPath(r.Path)] = r
		if c.readsAll && r.DataChange && !c.rearrange {
			return fmt.Errorf("%w: %s, and this commit has read the whole table", ErrConcurrentRemove, r.Path)
		}
	}

	for _, f := range c.removes {
		if removed[keyPath(f.Path)] != nil {
			return fmt.Errorf("%w: %s, which this commit removes", ErrConcurrentRemove, f.Path)
		}
	}

	for _, d := range c.vectorChanges {
		if removed[keyPath(d.base.Path)] == nil {
			continue
		}

		now, ok := next.File(d.base.Path)
		if !ok {
			return fmt.Errorf("%w: %s, of which this commit deletes rows", ErrConcurrentRemove, d.base.Path)
		}
		if err := c.mergeDV(ctx, d, now); err != nil {
			return err
		}
	}

	return nil
}

// mergeDV rebases a deletion of rows on a deletion of other rows in the same file. Positions in an immutable file do
// not change, so disjoint deletions commute.
func (c *Commit) mergeDV(ctx context.Context, d *vectorChange, now *Add) error {
	if now.DVID() == d.base.DVID() {
		d.base = now // only statistics or tags changed
		return nil
	}

	read := func(x *dv.Descriptor) (*roaring64.Bitmap, error) {
		if x == nil {
			return roaring64.New(), nil
		}
		return dv.Read(ctx, c.table.bucket, c.table.path, *x)
	}

	base, err := read(d.origin.DeletionVector)
	if err != nil {
		return err
	}
	ours, err := read(&d.ours)
	if err != nil {
		return err
	}

	theirs, err := read(now.DeletionVector)
	if err != nil {
		return err
	}
	mine := roaring64.AndNot(ours, base)
	if mine.Intersects(roaring64.AndNot(theirs, base)) {
		return fmt.Errorf("%w: rows of %s that this commit deletes were deleted", ErrConcurrentRemove, d.base.Path)
	}

	merged := roaring64.Or(theirs, mine) // not ours: rows that the winner restored must not be deleted again
	records, _ := now.NumRecords()
	if int64(merged.GetCardinality()) == records && len(c.cdc) == 0 && c.base.PropertyIs(PropEnableCDF) {
		// The commit would remove a file with a vector, and needs change files for that (see cdf.Complete).
		return fmt.Errorf("%w: all other rows of %s were deleted", ErrConcurrentRemove, d.base.Path)
	}

	ds, _, err := dv.Write(ctx, c.table.bucket, c.table.path, []*roaring64.Bitmap{merged})
	if err != nil {
		return err
	}
	d.base, d.next = now, ds[0]
	return nil
}

// tracksRows reports whether a table promises that its rows keep their IDs.
func tracksRows(p *Protocol, m *Metadata) bool {
	return p.Has(FeatureRowTracking) && strings.EqualFold(m.Configuration[PropEnableRowTracking], "true")
}

// losesRowIDs reports whether a new file may have updated or copied rows without their IDs.
func (c *Commit) losesRowIDs(a *Actions) bool {
	lacksIDs := func(f *Add) bool { return f.BaseRowID == nil && (f.Written == nil || !f.Written.RowIDs) }
	return len(a.Removes) > 0 && slices.ContainsFunc(c.adds, lacksIDs)
}

// assignRowIDs assigns row ids to new files if the table tracks rows. It runs again on every base, since other commits
// may have used the same ids.
func (c *Commit) assignRowIDs(a *Actions, p *Protocol, m *Metadata) error {
	if !p.Has(FeatureRowTracking) || strings.EqualFold(m.Configuration[PropRowTrackingSuspended], "true") {
		return nil // while row tracking is suspended, new files must have none
	}

	if c.rearrange && tracksRows(p, m) && c.losesRowIDs(a) {
		return &UnsupportedError{Write: true, Reason: "row tracking is enabled, and rows that only move would lose their row IDs"}
	}

	mark := int64(-1)
	if conf, ok := c.base.Domain(domainRowTracking); ok {
		var d struct {
			RowIDHighWaterMark *int64 `json:"rowIdHighWaterMark"`
		}
		if err := json.Unmarshal([]byte(conf), &d); err != nil || d.RowIDHighWaterMark == nil {
			return invalid("row tracking", "the domain %s of the table is invalid: %s", domainRowTracking, conf)
		}
		mark = *d.RowIDHighWaterMark
	}

	version := c.base.Version + 1
	before := mark

	for _, x := range a.Adds {
		if x.BaseRowID != nil {
			continue
		}

		n, ok := x.NumRecords()
		if !ok {
			return invalid("row tracking", "%s has no numRecords in its statistics", x.Path)
		}
		first := mark + 1
		x.BaseRowID, x.DefaultRowCommitVersion = &first, &version
		mark += n
	}

	if mark != before {
		a.Domains = append(a.Domains, &DomainMetadata{
			Domain:        domainRowTracking,
			Configuration: `{"rowIdHighWaterMark":` + strconv.FormatInt(mark, 10) + `}`,
		})
	}
	return nil
}
