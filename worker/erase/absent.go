package erase

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/table/progress"
)

// erasedKeys lists the keys that an erasure has found. It outlives the order, so that a repeated request can be told from a mistyped one.
type erasedKeys struct {
	Version int         `json:"version"`
	Keys    []fold.Hash `json:"keys"`
	// Former has the keys that the rows had earlier. Earlier releases did not store them.
	Former []formerKey `json:"former,omitempty"`
	// Aliases has the keys that were given, if the rows showed other keys than their records had.
	Aliases []alias `json:"aliases,omitempty"`
}

// formerKey is a key that an erased row has left at a time.
type formerKey struct {
	Key     fold.Hash `json:"key"`
	UntilUs int64     `json:"until_us"`
}

// saveKeys stores the keys that the search has found.
func (sr *search) saveKeys(ctx context.Context) error {
	stored := erasedKeys{Version: formatVersion, Aliases: sr.aliases}
	for h, seen := range sr.keys {
		if seen {
			stored.Keys = append(stored.Keys, h)
		}
	}

	slices.SortFunc(stored.Keys, fold.ByHash)
	leftUs := map[fold.Hash]int64{}
	for d := range sr.moves.seen {
		leftUs[d.key] = max(leftUs[d.key], d.us)
	}
	for _, h := range sr.found.Former {
		stored.Former = append(stored.Former, formerKey{h, leftUs[h]})
	}
	return put(ctx, sr.lake, keysFolder, sr.id, stored)
}

// noneFound decides about an erasure whose search has found none of its keys. It returns a refusal if they were never in the table.
func (sr *search) noneFound(ctx context.Context) error {
	if sr.found.Expired || !sr.hasOriginalBronze() {
		// Old versions may contain the rows, although no event shows that any more.
		never, err := sr.neverHadKeys(ctx)
		if err != nil {
			return err
		}
		if !never {
			return nil
		}
	}

	earlier, err := sr.earlierErasures(ctx)
	if err != nil {
		return err
	}

	if len(earlier) == 0 {
		sr.update(func(r *Receipt) {
			r.NotFound = sr.found.NotFound
			r.NotFoundAt = sr.found.NotFoundAt
		})

		if len(sr.found.Missed) > 0 {
			return refusal{fmt.Errorf("none of the keys was found in %s, so nothing was erased. The rows may be in %s", sr.own.Path(),
				strings.Join(sr.found.Missed, "; and in "))}
		}
		return refusal{fmt.Errorf("neither %s nor its events contain any of the keys, so nothing was erased and the history is kept: "+
			"write each key exactly as `sluice table cat %[1]s` prints it", sr.own.Path())}
	}

	sr.found.Doubtful = sr.unproven
	sr.found.Repeat = !slices.ContainsFunc(earlier, func(r *Receipt) bool { return !sr.sc.cleanedBy(r) })
	return nil
}

// hasOriginalBronze reports whether all bronze tables from which the table was ever merged still exist.
func (sr *search) hasOriginalBronze() bool {
	own := sr.own.Cached()
	_, inputs, _ := silver.MergedVersions(own)
	for input := range inputs {
		i := slices.IndexFunc(sr.sc.bronze, func(t *delta.Table) bool { return t.Path() == input })
		if i < 0 {
			return false
		}
		// The progress numbers the tables that have been at the path of a bronze table, from 1.
		id := sr.sc.bronze[i].Cached().Metadata.ID
		if !silver.Follows(own, input, id) || progress.Of(own, "").Merged[input+lakeformat.ProgressFrom+id] > 1 {
			return false
		}
	}

	return true
}

// earlierErasures returns the erasures that have removed some of the keys from the table. Those of earlier releases have not recorded
// their keys, so each of them counts.
func (sr *search) earlierErasures(ctx context.Context) (earlier []*Receipt, err error) {
	all, err := Receipts(ctx, sr.lake)
	if err != nil {
		return nil, err
	}

	for _, r := range all {
		foundKeys := r.byKey() && r.Keys > r.NotFound && (r.Records > 0 || len(r.Tables) > 0)
		if !foundKeys || (r.Table != sr.own.Path() && !r.finished(sr.own.Path())) {
			continue
		}

		stored, err := get[erasedKeys](ctx, sr.lake, keysFolder, r.ID)
		switch {
		case errors.Is(err, objstore.ErrNotFound):
			earlier = append(earlier, r)
		case err != nil:
			return nil, err
		case slices.ContainsFunc(stored.Keys, func(h fold.Hash) bool { return has(sr.keys, h) }):
			earlier = append(earlier, r)
		}
	}

	return earlier, nil
}

// cleanedBy reports whether an erasure is done, and has cleaned each table of the scope that existed then.
func (sc *scope) cleanedBy(r *Receipt) bool {
	left := func(t *delta.Table) bool {
		return t != nil && !r.finished(t.Path()) && t.Cached().Metadata.CreatedTime < r.Updated.UnixMilli()
	}
	return r.State == Done && !slices.ContainsFunc(slices.Concat(sc.bronze, sc.silver, sc.gold, []*delta.Table{sc.letters}), left)
}
