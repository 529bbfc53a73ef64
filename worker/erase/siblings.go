package erase

import (
	"context"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/silver/admin"
)

// describeSiblings names the tables that get other events of the same topics and have the column of an erasure by value, such as those
// for other types of events. They may be about the same person. The erasure was not ordered for them, so it is complete without them.
func (j *job) describeSiblings(sc *scope, f *found) {
	if f.Selection == nil {
		return
	}

	for _, t := range sc.siblings {
		if admin.HasColumn(t.Cached(), &f.Selection.Column) {
			command := notice.Command("sluice", "table", "erase", t.Path(), "--where", j.receipt.Where+"=VALUE", "--yes")
			j.cannotReach("%s, which has other events of the same topic, and may have the same values in %s. Unless you have erased them "+
				"there already, replace VALUE and run: %s", t.Path(), j.receipt.Where, command)
		}
	}
}

// inSiblings notes the tables outside the scope to which the connector has routed the same records. While bronze still has such a record,
// the search refuses the erasure instead.
func (sr *search) inSiblings(ctx context.Context) error {
	if copies, _ := sr.cfg.CopiesRows(); !copies || !sr.found.Expired {
		return nil
	}

	for _, t := range sr.sc.siblings {
		sr.step("searching %s", t.Path())
		s, err := t.Snapshot(ctx)
		if err != nil {
			return err
		}

		hasCopy := false
		err = admin.EachOrigin(ctx, s, nil, func(_ *delta.Add, _ int64, o admin.Origin) { hasCopy = hasCopy || sr.found.hasEvent(o.Event) })
		if err != nil {
			return err
		}
		if hasCopy {
			sr.miss("%s, which has rows from the same records: erase them there, too", t.Path())
		}
	}

	return nil
}
