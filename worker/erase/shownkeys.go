package erase

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/merge/gather"
	"sluice.io/sluice/worker/silver/table/record"
)

// Users give the key that a row shows, but the key of its records identifies it, and the two may differ. So a given key stands for all rows
// that show it. Only if none has ever done so is it taken for a record key.

// alias says that the row with the record key Key has shown a given key.
type alias struct {
	Shown fold.Hash `json:"shown"`
	Key   fold.Hash `json:"key"`
	// IsSalted means that Shown is a record key which rows hide, and that Key is its hash with the salt of that time.
	IsSalted bool `json:"salted,omitempty"`
}

// aliasSearch finds the rows that have shown the given keys.
type aliasSearch struct {
	given   map[fold.Hash]bool
	aliases map[alias]bool
	// newest has the newest known version of each of these rows.
	newest map[fold.Hash]rowVersion
	// wasSalted has the given keys that an earlier erasure has taken for hidden record keys.
	wasSalted map[fold.Hash]bool
}

type rowVersion struct {
	us, offset int64
	shown      fold.Hash
}

func (s *aliasSearch) note(key fold.Hash, v rowVersion) {
	last, isKnown := s.newest[key]
	if key.IsZero() || v.shown.IsZero() || (!isKnown && !s.given[v.shown]) {
		return
	}

	if s.given[v.shown] {
		s.aliases[alias{Shown: v.shown, Key: key}] = true
	}
	if !isKnown || cmp.Or(cmp.Compare(v.us, last.us), cmp.Compare(v.offset, last.offset)) >= 0 {
		s.newest[key] = v
	}
}

// compareShown notes whether the row of a change shows its key h. It examines the wanted changes, and the first of the others.
func (sr *search) compareShown(c *connectors.Change, h fold.Hash) {
	if c.After.IsZero() || (sr.compared >= sampleSize && !has(sr.keys, h)) || sr.elsewhere(c) {
		return
	}

	sr.compared++
	if shown := sr.table.Shown(c); !shown.IsZero() && shown != h {
		sr.sawOtherKey = true
		if has(sr.keys, h) {
			sr.moves.former[shown] = true // Release 0.10 has stored the row under this key.
		}
	}
}

// mayHaveAliases reports whether the search by record keys is not enough.
func (sr *search) mayHaveAliases(ctx context.Context) (may bool, err error) {
	switch {
	case len(sr.cfg.SilverKeys) > 0:
		return false, nil
	case sr.sawOtherKey, sr.own.Cached().Schema().Index(lakeformat.ColKeyHash) >= 0:
		return true, nil
	case !slices.Contains(slices.Collect(maps.Values(sr.keys)), false):
		return false, nil
	}

	// A table of release 0.10 lacks the column. It has an alias if the search has missed a row whose event has not expired.
	err = admin.EachOrigin(ctx, sr.own.Cached(), nil, func(_ *delta.Add, _ int64, o admin.Origin) {
		if !may && sr.given[o.Key] && !sr.keys[o.Key] {
			topic, partition, offset, ok := record.ParseEventID(o.Event)
			hasExpired := func(t *delta.Table) bool { return offset < bronze.Begins(t.Cached(), topic)[partition] }
			may = ok && !slices.ContainsFunc(sr.sc.bronze, hasExpired)
		}
	})
	return may, err
}

// followAliases repeats the first search of bronze with the record keys of the rows, if those differ from the given keys.
func (sr *search) followAliases(ctx context.Context) error {
	may, err := sr.mayHaveAliases(ctx)
	if err != nil {
		return err
	}
	if !may {
		return nil
	}

	s := &aliasSearch{given: sr.given, aliases: map[alias]bool{}, newest: map[fold.Hash]rowVersion{}, wasSalted: map[fold.Hash]bool{}}
	for _, find := range []func(context.Context, *aliasSearch) error{sr.erasedAliases, sr.aliasesInBronze, sr.aliasesInSilver} {
		if err := find(ctx, s); err != nil {
			return err
		}
	}

	sr.addSalted(s)
	aliases := slices.Collect(maps.Keys(s.aliases))
	if !slices.ContainsFunc(aliases, func(a alias) bool { return a.Key != a.Shown }) {
		return nil
	}

	sr.reset()
	for _, a := range aliases {
		delete(sr.keys, a.Shown)
	}

	for _, a := range aliases {
		if s.given[s.newest[a.Key].shown] {
			sr.keys[a.Key] = false
			sr.aliases = append(sr.aliases, a)
		}
	}

	if len(sr.aliases) < len(aliases) {
		sr.miss("the earlier events of rows that had one of the keys, but have another now: if they are about the same person, erase them by "+
			"the keys that %s shows", sr.own.Path())
	}
	return sr.inBronze(ctx)
}

// addSalted adds the given keys that no row has shown, as record keys. Events have their usual hashes, and rows may have salted ones. It
// also adds those that are known to be record keys, since an earlier erasure may have had a salt that the table lacks.
func (sr *search) addSalted(s *aliasSearch) {
	unshown := maps.Clone(sr.given)
	for a := range s.aliases {
		if !s.aliases[alias{Shown: a.Shown, Key: a.Shown}] {
			delete(unshown, a.Shown)
		}
	}

	for h := range unshown {
		if salted := sr.table.Stored(h); salted != h || s.wasSalted[h] {
			for _, key := range []fold.Hash{h, salted} {
				s.aliases[alias{Shown: h, Key: key, IsSalted: key != h}] = true
				s.newest[key] = rowVersion{shown: h} // whatever the row shows in place of the hidden key
			}
		}
	}
}

// erasedAliases adds those of earlier erasures. Otherwise a repeated request could be taken for the record key of another row.
func (sr *search) erasedAliases(ctx context.Context, s *aliasSearch) error {
	receipts, err := Receipts(ctx, sr.lake)
	if err != nil {
		return err
	}

	for _, r := range receipts {
		if !r.byKey() || r.Table != sr.own.Path() {
			continue
		}

		stored, err := get[erasedKeys](ctx, sr.lake, keysFolder, r.ID)
		if errors.Is(err, objstore.ErrNotFound) {
			continue
		}
		if err != nil {
			return err
		}

		for _, a := range stored.Aliases {
			if s.given[a.Shown] {
				s.note(a.Key, rowVersion{shown: a.Shown})
				s.wasSalted[a.Shown] = s.wasSalted[a.Shown] || a.IsSalted
			}
		}
	}

	return nil
}

// aliasesInBronze decodes all events, since silver may have nothing left of a deleted row.
func (sr *search) aliasesInBronze(ctx context.Context, s *aliasSearch) error {
	take := func(r *connectors.Record, changes []connectors.Change) error {
		for i := range changes {
			c := &changes[i]
			shown := sr.table.Shown(c)
			mayBePlaceholder := c.After.IsZero() && !s.given[shown]
			if !mayBePlaceholder && !sr.elsewhere(c) {
				key, _ := sr.table.Of(c)
				s.note(key, rowVersion{gather.Micros(c), r.Offset, shown})
			}
		}

		return nil
	}

	for _, t := range sr.sc.bronze {
		sr.step("searching the rows in %s", t.Path())
		err := sr.eachByKey(ctx, t.Cached(), func(*delta.Add) bool { return true }, func(connectors.Row) bool { return true }, take)
		if err != nil {
			return err
		}
	}
	return nil
}

// aliasesInSilver reads the table twice, because the newest version of a row may come before the one that shows a given key.
func (sr *search) aliasesInSilver(ctx context.Context, s *aliasSearch) error {
	for range 2 {
		err := admin.EachOrigin(ctx, sr.own.Cached(), nil, func(_ *delta.Add, _ int64, o admin.Origin) {
			_, _, offset, _ := record.ParseEventID(o.Event)
			s.note(o.Key, rowVersion{o.Us, offset, o.Shown})
		})
		if err != nil {
			return err
		}
	}

	return nil
}

// foundKeys returns the given keys for which a row or an event was seen.
func (sr *search) foundKeys() map[fold.Hash]bool {
	seen := maps.Clone(sr.keys)
	for _, a := range sr.aliases {
		seen[a.Shown] = seen[a.Shown] || sr.keys[a.Key]
	}
	return seen
}
