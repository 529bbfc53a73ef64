package checks

import (
	"context"
	"encoding/json"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/silver/index"
	"sluice.io/sluice/worker/silver/merge/decide"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/merge/gather"
	"sluice.io/sluice/worker/silver/table/memo"
	"sluice.io/sluice/worker/silver/table/mergestate"
	"sluice.io/sluice/worker/silver/table/record"
)

// Release 0.10 wrote no _cdc_key_hash, so its rows are known by the keys that they show. If those differ from the keys of their records,
// a later change misses its row. That shows when the index has a row under the key that the change shows, and not only under its own.

// subjectShownKeys is the subject of the kindLostRows finding about such rows.
const subjectShownKeys = "record keys"

func (wt *Watcher) findMissedRows(ctx context.Context, w *decide.Work, mayRead bool) error {
	m := wt.table
	_, isKnown := w.State.Findings.Get(kindLostRows, subjectShownKeys)
	hasOwnValues := len(memo.Subjects(w.State.Findings, memo.OwnValues)) > 0
	if isKnown || !mayRead || !hasOwnValues || memo.Has(w.State.Findings, memo.KeysHashed, "") {
		return nil
	}

	type request struct {
		shown fold.Hash
		entry index.Entry
	}

	var requests []request
	identifier := gather.NewIdentifier(&w.Gatherer)
	for i := range w.Events[:min(len(w.Events), sampleRows)] {
		if w.Events[i].Op == connectors.Insert { // It has no earlier row.
			continue
		}

		shown := identifier.Shown(w.Events[i].Unpack())
		if entry, ok, _ := m.Index.Get(shown); ok && !entry.Gone() && shown != w.Events[i].Hash {
			requests = append(requests, request{shown, entry})
		}
	}

	// The entry may instead be that of a row whose record happens to have this key.
	isFound := false
	var row fold.Image
	locate := func(r request) (uint32, int64) { return r.entry.File, r.entry.Position() }
	err := gather.ReadEach(ctx, m, nil, requests, locate, func(r request, from *record.ImageReader, i int) error {
		err := from.Read(&row, i)
		isFound = isFound || (err == nil && w.ShowsKey(r.shown, &row, -1))
		return err
	})
	if !isFound {
		return err
	}

	erasures, err := wt.erasuresOfRows(ctx)
	if err != nil {
		return err
	}

	text := "Release 0.10 or an earlier one has written rows that differ from the keys of their records, so updates double them and " +
		"deletes miss them."
	if len(erasures) > 0 {
		text += " The rebuild can bring erased rows back, so repeat these erasures after it: " + strings.Join(erasures, ", ") + "."
	}
	note(w, mergestate.Finding{Kind: kindLostRows, Subject: subjectShownKeys, Text: text})
	return nil
}

// erasuresOfRows returns the IDs of the erasures that have named rows of the table.
func (wt *Watcher) erasuresOfRows(ctx context.Context) (ids []string, err error) {
	for info, err := range wt.bucket.List(ctx, lakeformat.ErasureReceipts, "") {
		if err != nil {
			return nil, err
		}
		data, err := wt.bucket.Get(ctx, info.Key)
		if err != nil {
			return nil, err
		}

		var receipt struct {
			ID, Table string
			Keys      int
		}
		if json.Unmarshal(data, &receipt) == nil && receipt.Table == wt.path && receipt.Keys > 0 {
			ids = append(ids, receipt.ID)
		}
	}

	return ids, nil
}
