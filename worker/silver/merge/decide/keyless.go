package decide

import (
	"context"

	"sluice.io/sluice/worker/silver/index"
	"sluice.io/sluice/worker/silver/merge/keyless"
)

// decideKeyless decides the events of a keyless table with package keyless.
func (w *Work) decideKeyless(ctx context.Context) error {
	w.truncated.Row = w.isTruncated
	out, err := keyless.Decide(ctx, &w.Gatherer, &w.truncated)
	if err != nil {
		return err
	}
	for _, e := range out.Gone {
		w.removeRow(e)
	}
	w.TruncatedEntries = append(w.TruncatedEntries, out.Gone...)

	for i := range out.Rows {
		r := &out.Rows[i]
		winner := Winner{Hash: r.Hash, Event: -1, Image: r.Image, Stamp: r.Image.Stamp}
		if w.Table.History() {
			winner.Life = &lifetime{FromUs: r.FromUs, EndUs: r.EndUs, End: r.End, Ended: r.Ended}
		}

		if r.Replaces {
			spot := index.SpotAt(winner.Stamp, r.Old.File, r.Old.Position())
			winner.Life.storedRow = &rowRef{h: r.Hash, ended: r.HadEnded, entry: r.Old, spot: spot}
			w.removeVersion(*winner.Life.storedRow)
		}

		w.Winners = append(w.Winners, winner)
	}

	for _, r := range out.Removals {
		w.Dels = append(w.Dels, Deletion{Hash: r.Hash, Tombstone: r.Tombstone, old: r.Old, hasOld: r.Replaces})
	}
	return nil
}

// AddTombstone adds the tombstone of a deletion to the index.
func (w *Work) AddTombstone(d *Deletion) {
	addTombstone := (*index.Index).AddTombstone
	if !w.Table.Keyed() {
		addTombstone = keyless.AddTombstone
	}
	w.Table.PutEntry(addTombstone(w.Table.Index, d.Hash, d.Tombstone), d.old, d.hasOld)
}
