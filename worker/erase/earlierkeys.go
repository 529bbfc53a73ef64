package erase

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/worker/silver/merge/fold"
)

// A migration may rename or replace the key columns, so that earlier events do not have the key that an erasure is given. A row's
// earlier key is found in one of two ways: an event of the row has both keys, or the rows show that the key has kept its values.

// keyLayout is a set of key columns that some events have.
type keyLayout struct {
	// columns is the result of typedNames for the key.
	columns []string
	names   []string
	// lastUs is the time of the newest event that the search has read.
	lastUs int64
	// blind means that some events lack the table's present key.
	blind bool
}

// keyHistory is what a search learns about the keys that the events of a table have had.
type keyHistory struct {
	layouts map[string]*keyLayout
	// sampled counts the keys that were offered with each layout.
	sampled map[string]int
	// images has rows from the events that were taken.
	images map[imageSlot][]digest
	seen   sightings
	// shape and id are the last argument and result of layoutID.
	shape *connectors.Shape
	id    string
}

// imageSlot is the present key of a row, and the id of a layout.
type imageSlot struct {
	key    fold.Hash
	layout string
}

// digest has the hashes of the values of a row, by typedNames. It leaves out NULL.
type digest map[string]fold.Hash

// sampleSize is the number of rows, besides the erased ones, that must show that a key has kept its values.
const sampleSize = 1000

// layoutSamples is the number of keys whose records are read to learn about their layout. Some may have only deletes.
const layoutSamples = 8

func newKeyHistory() *keyHistory {
	seen := sightings{first: map[fold.Hash]likeness{}, last: map[fold.Hash]likeness{}, arrivals: map[string]*arrival{}}
	return &keyHistory{layouts: map[string]*keyLayout{}, sampled: map[string]int{}, images: map[imageSlot][]digest{}, seen: seen}
}

// typedNames returns the columns of a row in a form that also differs if their values cannot be compared.
func typedNames(row connectors.Row) (names []string) {
	if row.IsZero() {
		return nil
	}

	for i, name := range row.Shape.Names {
		kind := schema.Void
		if row.Shape.Types != nil {
			kind = row.Shape.Types[i].Kind
		}
		if kind >= schema.Byte && kind <= schema.Decimal { // equal numbers have equal hashes
			kind = schema.Long
		}
		names = append(names, fmt.Sprintf("%q %d", name, kind))
	}

	return names
}

func digestOf(row connectors.Row) digest {
	d := digest{}
	for i, name := range typedNames(row) {
		if v := &row.Values[i]; v.State == connectors.Present {
			d[name] = fold.Sum(fold.AppendCanonical(nil, v))
		}
	}
	return d
}

// project identifies the values of some columns. It returns "" if one is missing.
func (d digest) project(columns []string) (id string) {
	for _, name := range columns {
		if !has(d, name) {
			return ""
		}
		id += fmt.Sprint(d[name])
	}
	return id
}

// imageOf returns the newest image in a change of a row. It is zero for other changes.
func imageOf(c *connectors.Change) connectors.Row {
	switch {
	case c.Kind != connectors.RowChange:
		return connectors.Row{}
	case c.After.IsZero():
		return c.Before
	}
	return c.After
}

func (k *keyHistory) layoutID(key connectors.Row) string {
	if key.Shape != k.shape {
		k.shape = key.Shape
		k.id = strings.Join(typedNames(key), ",")
	}
	return k.id
}

// samples reports whether the records with a key should be read, because it is among the first with its layout.
func (k *keyHistory) samples(key connectors.Row) bool {
	id := k.layoutID(key)
	k.sampled[id]++
	return k.sampled[id] <= layoutSamples
}

// noteKey records the layout of a change's key. h is its present key, or zero.
func (sr *search) noteKey(c *connectors.Change, h fold.Hash) {
	// Only the keys of Debezium's records for relational tables are known to be columns that identify a row.
	if (sr.cfg.Format != "debezium" && sr.cfg.Format != "auto") || c.Source == nil || c.Source.Connector == "mongodb" {
		return
	}
	if c.Kind != connectors.RowChange || c.After.IsZero() || sr.elsewhere(c) {
		return
	}

	k := sr.history
	id := k.layoutID(c.Key)
	l := k.layouts[id]
	if l == nil {
		l = &keyLayout{columns: typedNames(c.Key)}
		if !c.Key.IsZero() {
			l.names = c.Key.Shape.Names
		}
		k.layouts[id] = l
	}

	l.lastUs = max(l.lastUs, c.SourceTsNs/1000)
	l.blind = l.blind || h.IsZero()

	if has(sr.keys, h) {
		// The first and the last image with each layout are the ones next to a migration.
		at := imageSlot{h, id}
		if len(k.images[at]) == 2 {
			k.images[at] = k.images[at][:1]
		}
		k.images[at] = append(k.images[at], digestOf(c.After))
		sr.noteValues(c, h)
	}
}

// presentLayout returns the id of the newest layout with the table's key columns, or "".
func (sr *search) presentLayout() (present string) {
	layouts := sr.history.layouts
	for _, id := range slices.Sorted(maps.Keys(layouts)) {
		if sr.hasPresentNames(layouts[id]) && (present == "" || layouts[id].lastUs > layouts[present].lastUs) {
			present = id
		}
	}
	return present
}

func (sr *search) hasPresentNames(l *keyLayout) bool {
	return slices.Equal(l.names, sr.table.Columns())
}

// underEarlierKeys takes the records that the rows had under other key columns, and notes those that it cannot attribute, or that
// only have the same values.
func (sr *search) underEarlierKeys(ctx context.Context) error {
	present := sr.presentLayout()
	ids := slices.Sorted(maps.Keys(sr.history.layouts))

	// The newest comes first, since its events may have the key before it.
	slices.SortStableFunc(ids, func(a, b string) int { return cmp.Compare(sr.history.layouts[b].lastUs, sr.history.layouts[a].lastUs) })
	for _, id := range ids {
		l := sr.history.layouts[id]
		if id == present {
			continue
		}
		reached := !l.blind

		// With silver.keys the key of a record need not identify a row.
		if len(l.columns) > 0 && len(sr.cfg.SilverKeys) == 0 && (l.blind || present != "") {
			var err error
			reached, err = sr.underLayout(ctx, id, present)
			if err != nil {
				return err
			}
		}

		if !reached {
			var paths []string
			for _, t := range sr.sc.bronze {
				paths = append(paths, t.Path())
			}
			sr.miss("the events in %s from when the key was (%s), since nothing shows which of them belong to these rows: set "+
				"bronze.retention.ms, and erase the rows again after those events have expired", strings.Join(paths, ", "),
				cmp.Or(strings.Join(l.names, ", "), "none"))
		}
	}

	sr.found.Records.Sort()
	if err := sr.inRenumberedKeys(ctx); err != nil {
		return err
	}
	return sr.inLookalikes(ctx)
}

// underLayout takes the records of the rows whose keys have an earlier layout, and reports whether it could attribute them for all rows.
func (sr *search) underLayout(ctx context.Context, id, present string) (reached bool, err error) {
	l := sr.history.layouts[id]
	earlier, linked := map[string]fold.Hash{}, map[fold.Hash]bool{}
	for at, images := range sr.history.images {
		for _, image := range images {
			if key := image.project(l.columns); key != "" {
				earlier[key] = at.key
				linked[at.key] = true
			}
		}
	}

	reached = len(linked) == len(sr.keys) || (!l.blind && !sr.hasPresentNames(l))
	kept := false
	if !reached && len(l.columns) == len(sr.table.Columns()) {
		kept, err = sr.keptValues(ctx, id, present)
		if err != nil {
			return false, err
		}
	}

	rowOf := func(key connectors.Row) fold.Hash {
		switch {
		case sr.history.layoutID(key) != id:
			return fold.Hash{}
		case kept:
			return sr.asPresentKey(key)
		}
		return earlier[digestOf(key).project(l.columns)]
	}

	wanted := func(key connectors.Row) bool { return has(sr.keys, rowOf(key)) }
	err = sr.eachInBronze(ctx, wanted, func(r *connectors.Record, changes []connectors.Change) error {
		h := rowOf(sr.keyDecoder.Key(sr.dec, r))
		if !has(sr.keys, h) {
			return nil
		}

		for i := range changes {
			c := &changes[i]
			// If only later events link the keys, the row may have taken the earlier one from another row after the migration.
			if sr.elsewhere(c) || (!kept && !has(sr.history.images, imageSlot{h, id}) && sr.isOfOtherRow(c, h)) {
				return nil
			}
			sr.noteKey(c, h)
		}

		sr.keys[h] = true
		sr.found.Records.Add(r.Topic, r.Partition, r.Offset)
		if r.Value != nil {
			sr.ban(r, changes, h)
		}
		return nil
	})
	return reached || kept, err
}

// isOfOtherRow reports whether a change has values in all present key columns, and these are not the key h.
func (sr *search) isOfOtherRow(c *connectors.Change, h fold.Hash) bool {
	if c.After.IsZero() {
		return false
	}
	lacks := func(name string) bool { return c.After.Get(name).State != connectors.Present }
	own, _ := sr.table.Of(c)
	return !own.IsZero() && own != h && !slices.ContainsFunc(sr.table.Columns(), lacks)
}

// asPresentKey returns the table's key with the values of a key that has as many columns.
func (sr *search) asPresentKey(key connectors.Row) fold.Hash {
	shape := &connectors.Shape{Names: sr.table.Columns(), Types: key.Shape.Types, Forms: key.Shape.Forms}
	return sr.table.OfKey(connectors.Row{Shape: shape, Values: key.Values})
}

// keptValues reports whether the key has only changed its names or types. It compares the last event of some rows under the earlier
// layout with the first one that has the same key values under the present layout.
func (sr *search) keptValues(ctx context.Context, id, present string) (bool, error) {
	if present == "" {
		return false, nil
	}

	before := map[fold.Hash]digest{}
	err := sr.eachWithLayout(ctx, id, func(h fold.Hash) bool {
		if !has(before, h) && (len(before) < sampleSize || has(sr.keys, h)) {
			before[h] = nil
		}
		return has(before, h)
	}, func(h fold.Hash, c *connectors.Change) { before[h] = digestOf(c.After) })
	if err != nil {
		return false, err
	}

	agrees, differs := false, false
	err = sr.eachWithLayout(ctx, present, func(h fold.Hash) bool { return has(before, h) }, func(h fold.Hash, c *connectors.Change) {
		was := before[h]
		delete(before, h)
		if c.Op != connectors.Read { // a change is no evidence either way
			return
		}

		for name, value := range digestOf(c.After) {
			if has(was, name) {
				agrees = agrees || was[name] == value
				differs = differs || was[name] != value
			}
		}
	})
	return agrees && !differs, err
}

// eachWithLayout passes on the changes whose keys have a layout, and whose asPresentKey is wanted.
func (sr *search) eachWithLayout(ctx context.Context, id string, wanted func(fold.Hash) bool, f func(fold.Hash, *connectors.Change)) error {
	selects := func(key connectors.Row) bool {
		if sr.history.layoutID(key) != id {
			return false
		}
		h := sr.asPresentKey(key)
		return !h.IsZero() && wanted(h)
	}

	return sr.eachInBronze(ctx, selects, func(_ *connectors.Record, changes []connectors.Change) error {
		for i := range changes {
			if c := &changes[i]; c.Kind == connectors.RowChange && !sr.elsewhere(c) && selects(c.Key) {
				f(sr.asPresentKey(c.Key), c)
			}
		}
		return nil
	})
}

// eachInBronze is eachByKey for all files of the scope's bronze tables.
func (sr *search) eachInBronze(ctx context.Context, wanted func(connectors.Row) bool,
	take func(*connectors.Record, []connectors.Change) error) error {
	for _, t := range sr.sc.bronze {
		sr.step("searching %s for earlier key columns", t.Path())
		if err := sr.eachByKey(ctx, t.Cached(), func(*delta.Add) bool { return true }, wanted, take); err != nil {
			return err
		}
	}
	return nil
}
