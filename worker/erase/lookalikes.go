package erase

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/privacy/succession"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/merge/gather"
)

// Some changes leave no record that links a row to its past: a migration that renumbers a key column, and a rename of a table that no
// source has tracked. Only the row's other values show them. That is too weak to erase by, so it makes the erasure incomplete.

const (
	// handoverSlack is how long the old name of a renamed table may still get records after the new one has got its first.
	handoverSlack = 10 * time.Minute
	// maxNamedEvents limits the events that a receipt names.
	maxNamedEvents = 10
)

// likeness contains the hashes of a row's values besides its key, by column.
type likeness struct {
	all digest
	// telling are the texts, or all values if there are none. Numbers may be foreign keys that were renumbered too.
	telling digest
}

func (sr *search) likenessOf(row connectors.Row) likeness {
	l := likeness{all: digest{}, telling: digest{}}
	for i := range row.Values {
		name, v := row.Shape.Names[i], &row.Values[i]
		if v.State != connectors.Present || slices.Contains(sr.table.Columns(), name) {
			continue
		}
		l.all[name] = fold.Sum(fold.AppendCanonical(nil, v))
		if v.Kind == schema.String {
			l.telling[name] = l.all[name]
		}
	}

	if len(l.telling) == 0 {
		l.telling = l.all
	}
	return l
}

// resembles reports whether two rows agree in the telling values that both have, and in at least half of all that both have.
func (l likeness) resembles(other likeness) bool {
	common, equal, telling := 0, 0, 0
	for name, value := range l.all {
		if !has(other.all, name) {
			continue
		}
		common++
		if other.all[name] == value {
			equal++
		}

		if has(l.telling, name) {
			if other.all[name] != value {
				return false
			}
			telling++
		}
	}

	return telling > 0 && 2*equal >= common
}

// arrival is an erased row in a snapshot, with values that no earlier event of its key explains.
type arrival struct {
	likeness
	us, offset int64
	// snapshot counts the snapshots that have ended before this one. It is -1 until that is known.
	snapshot int
}

// sightings is what the events of the erased rows show.
type sightings struct {
	first, last map[fold.Hash]likeness
	arrivals    map[string]*arrival // by event id
}

// noteValues records the values in an event of the erased row h.
func (sr *search) noteValues(c *connectors.Change, h fold.Hash) {
	s, now := &sr.history.seen, sr.likenessOf(c.After)
	if c.Snapshot.InitialSnapshot() && !now.resembles(s.last[h]) {
		s.arrivals[c.Record.EventID()] = &arrival{likeness: now, us: gather.Micros(c), offset: c.Record.Offset, snapshot: -1}
	}
	if !has(s.first, h) {
		s.first[h] = now
	}
	s.last[h] = now
}

// arrivalIndex finds arrivals by a column and its value.
type arrivalIndex map[string]map[fold.Hash][]*arrival

func indexArrivals(arrivals map[string]*arrival) arrivalIndex {
	index := arrivalIndex{}
	for _, id := range slices.Sorted(maps.Keys(arrivals)) {
		for name, value := range arrivals[id].telling {
			if index[name] == nil {
				index[name] = map[fold.Hash][]*arrival{}
			}
			index[name][value] = append(index[name][value], arrivals[id])
		}
	}

	return index
}

// findArrival returns an arrival that resembles a row, or nil. Nearly all rows fail at their first telling value.
func (s *twinSearch) findArrival(row connectors.Row) *arrival {
	var fewest []*arrival
	for i := range row.Values {
		byValue := s.index[row.Shape.Names[i]]
		if byValue == nil || row.Values[i].State != connectors.Present {
			continue
		}

		s.buffer = fold.AppendCanonical(s.buffer[:0], &row.Values[i])
		same := byValue[fold.Sum(s.buffer)]
		if len(same) == 0 {
			return nil
		}
		if fewest == nil || len(same) < len(fewest) {
			fewest = same
		}
	}

	values := s.likenessOf(row)
	for _, a := range fewest {
		if a.resembles(values) {
			return a
		}
	}
	return nil
}

// twin is the last event of another key that has the values of an arrival.
type twin struct {
	of       *arrival
	event    string
	us       int64
	snapshot int
	copied   bool
	// displaced means that a snapshot has given the key other values, so that its later events are of another row.
	displaced bool
}

// vanished reports whether the snapshot of the arrival did not contain the twin, although no event had changed or deleted it.
func (t *twin) vanished() bool {
	return t.snapshot < t.of.snapshot || (t.snapshot == t.of.snapshot && !t.copied && t.us < t.of.us)
}

// twinSearch follows the events of one bronze table in their order.
type twinSearch struct {
	*search
	index  arrivalIndex
	twins  map[fold.Hash]*twin
	buffer []byte
	// snapshots counts those that have ended, and awaited the arrivals that are still to come.
	snapshots, awaited int
	// needsCopies means that the rows of snapshots matter: there has been a twin, or an arrival in another snapshot than the first.
	needsCopies bool
}

// inRenumberedKeys notes the rows that have vanished in the snapshot in which an erased row with their values has arrived.
func (sr *search) inRenumberedKeys(ctx context.Context) error {
	offsets := map[int64]bool{}
	for _, a := range sr.history.seen.arrivals {
		offsets[a.offset] = true
	}
	if len(offsets) == 0 {
		return nil
	}

	for _, t := range sr.sc.bronze {
		sr.step("searching %s for renumbered keys", t.Path())

		// No row vanishes in the snapshot that has copied it, so the rows of a first copy are usually not decoded.
		s, err := sr.findTwins(ctx, t.Cached(), func(offset int64) bool { return offsets[offset] })
		if err == nil && s.needsCopies {
			s, err = sr.findTwins(ctx, t.Cached(), nil)
		}
		if err != nil {
			return err
		}

		var events []string
		for _, found := range s.twins {
			if found.vanished() && !sr.found.hasEvent(found.event) {
				events = append(events, found.event)
			}
		}

		if len(events) > 0 {
			slices.Sort(events)
			sr.miss("the events in %s from before the key was renumbered, which have the same values under other keys (%d in all; see event_id "+
				"%s): erase those keys too, unless other rows have them now. In that case, set bronze.retention.ms, and erase the rows again "+
				"after those events have expired", t.Path(), len(events), strings.Join(events[:min(len(events), maxNamedEvents)], ", "))
		}
	}

	return nil
}

// findTwins reads a bronze table up to the end of the last snapshot with an arrival. With copied, which is as in bronze.SearchOptions, it
// stops as soon as it needs the rows that this leaves out.
func (sr *search) findTwins(ctx context.Context, table *delta.Snapshot, copied func(offset int64) bool) (*twinSearch, error) {
	arrivals := sr.history.seen.arrivals
	for _, a := range arrivals {
		a.snapshot = -1
	}
	s := &twinSearch{search: sr, index: indexArrivals(arrivals), twins: map[fold.Hash]*twin{}, awaited: len(arrivals)}

	o := bronze.SearchOptions{Topics: func(topic string) bool { return slices.Contains(s.sc.topics, topic) }, Copied: copied}
	for piece, err := range bronze.Search(ctx, table, s.dec, o) {
		if err != nil {
			return nil, err
		}

		for i := range piece.Changes {
			c := &piece.Changes[i]
			if c.Kind != connectors.RowChange || s.elsewhere(c) {
				continue
			}
			s.follow(c)
			if copied != nil && s.needsCopies {
				return s, nil
			}

			if c.Snapshot == connectors.SnapshotLast || c.Snapshot == connectors.SnapshotLastInCollection {
				if s.awaited <= 0 {
					return s, nil
				}
				s.snapshots++
			}
		}
	}

	return s, nil
}

func (s *twinSearch) follow(c *connectors.Change) {
	key, _ := s.table.Of(c)
	if has(s.keys, key) {
		if a := s.history.seen.arrivals[c.Record.EventID()]; a != nil {
			a.snapshot = s.snapshots
			s.awaited--
			s.needsCopies = s.needsCopies || s.snapshots > 0
		}
		return
	}

	known, copied := s.twins[key], c.Op == connectors.Read
	if key.IsZero() || (known != nil && known.displaced) {
		return
	}

	switch a := s.findArrival(c.After); {
	case known != nil && copied && (a == nil || !a.resembles(known.of.likeness)):
		known.displaced = true
	case a != nil:
		s.twins[key] = &twin{of: a, event: c.Record.EventID(), us: gather.Micros(c), snapshot: s.snapshots, copied: copied}
		s.needsCopies = true
	default:
		delete(s.twins, key)
	}
}

// findLookalikes returns the silver tables outside the scope that may be own under an untracked name: they have its key and most of its
// columns, and one of the two has had no records since the other one began.
func (sc *scope) findLookalikes(all map[string]*delta.Table, own *delta.Table) (names []otherName) {
	for _, path := range slices.Sorted(maps.Keys(all)) {
		t := all[path]
		for _, input := range inputsOf(t) {
			theirs := all[input]
			recorded := slices.ContainsFunc(sc.otherNames, func(n otherName) bool { return n.bronze == theirs })
			if theirs == nil || recorded || slices.Contains(sc.bronze, theirs) || !similarTables(own.Cached(), t.Cached()) {
				continue
			}
			if slices.ContainsFunc(sc.bronze, func(ours *delta.Table) bool { return precedes(ours, theirs) || precedes(theirs, ours) }) {
				names = append(names, otherName{bronze: theirs, silver: []*delta.Table{t}})
			}
		}
	}

	return names
}

func similarTables(a, b *delta.Snapshot) bool {
	columns := func(s *delta.Snapshot) (t succession.Table) {
		for _, f := range s.Schema().Fields {
			if !evolve.IsOwn(f) {
				t.Columns = append(t.Columns, succession.Column{Name: f.Name})
			}
		}
		return t
	}

	// Either table may be the older one.
	likelihood := max(succession.SameTable(columns(a), columns(b)), succession.SameTable(columns(b), columns(a)))
	return admin.KeyDefinition(a) == admin.KeyDefinition(b) && likelihood >= succession.MostColumns
}

// precedes reports whether a bronze table got its last records before a newer one was created. It may have got some shortly afterwards,
// provided that it has been silent for longer since. Otherwise any two busy tables of a young lake would qualify.
func precedes(older, newer *delta.Table) bool {
	created := time.UnixMilli(newer.Cached().Metadata.CreatedTime)
	for f := range older.Cached().Files() {
		last := lastRecordTime(f)
		if last.Sub(created) > max(0, min(handoverSlack, time.Since(last))) {
			return false
		}
	}
	return older.Cached().Metadata.CreatedTime < created.UnixMilli()
}

// lastRecordTime returns a time after which no record of a bronze file was sent. The file is newer if its task lagged, or if it was
// rewritten.
func lastRecordTime(f *delta.Add) time.Time {
	written := time.UnixMilli(f.ModificationTime)
	var stats struct {
		MaxValues struct {
			Sent time.Time `json:"kafka_timestamp"`
		}
	}

	err := json.Unmarshal([]byte(f.Stats), &stats)
	if sent := stats.MaxValues.Sent; err == nil && !sent.IsZero() && sent.Before(written) {
		return sent
	}
	return written
}

// inLookalikes adds the lookalikes that have one of the rows to the other names of the table.
func (sr *search) inLookalikes(ctx context.Context) error {
	for _, name := range sr.sc.lookalikes {
		sr.step("searching %s", name.bronze.Path())
		same, err := sr.hasSameRow(ctx, name.bronze.Cached())
		if err != nil {
			return err
		}
		// Once the events have expired, nothing but the columns can tell the tables apart.
		unknown := bronze.DescribeBegins(name.bronze.Cached()) != "" && name.silver[0].Cached().Schema().Equal(sr.own.Cached().Schema())
		if same || unknown {
			sr.sc.otherNames = append(sr.sc.otherNames, name)
		}
	}

	return nil
}

// hasSameRow reports whether a bronze table has an event with the key of an erased row, and with its first or last values.
func (sr *search) hasSameRow(ctx context.Context, table *delta.Snapshot) (bool, error) {
	seen := sr.history.seen
	o := bronze.SearchOptions{Key: func(r *connectors.Record) bool { return has(sr.keys, sr.recordKey(r)) }}
	for piece, err := range bronze.Search(ctx, table, sr.dec, o) {
		if err != nil {
			return false, err
		}
		for i := range piece.Changes {
			h, _ := sr.table.Of(&piece.Changes[i])
			if row := sr.likenessOf(imageOf(&piece.Changes[i])); row.resembles(seen.first[h]) || row.resembles(seen.last[h]) {
				return true, nil
			}
		}
	}

	return false, nil
}
