package erase

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/privacy/bans"
	"sluice.io/sluice/worker/privacy/scrub"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/merge/gather"
	"sluice.io/sluice/worker/silver/table/record"
)

// reading is how the events of a silver table are read.
type reading struct {
	cfg *config.Sink
	dec connectors.Decoder
}

func (e *Eraser) openKeys(ctx context.Context, s *delta.Snapshot) (*silver.Keys, reading, error) {
	cfg, dec, err := e.Node.Reading(s)
	if err != nil {
		return nil, reading{}, err
	}
	keys, err := silver.OpenKeys(ctx, silver.Options{Bucket: s.Table().Bucket(), Path: s.Table().Path(), Connector: cfg.Name, Config: cfg})
	return keys, reading{cfg, dec}, err
}

// search finds the records of the rows with some keys.
type search struct {
	*job
	reading
	sc    *scope
	own   *delta.Table
	table *silver.Keys

	// sources are the source tables of own, if it shares its topics with other tables and the configuration no longer says how.
	sources []string

	given   map[fold.Hash]bool // the keys of the request
	keys    map[fold.Hash]bool // true once a row or an event was seen
	moved   map[fold.Hash]bool // those whose row went on under a key that is not among them
	found   found
	bans    map[string]*bans.Bans // by topic
	moves   *moves
	history *keyHistory
	// aliases link the given keys to keys, if those differ (shownkeys.go).
	aliases []alias
	// compared counts the rows that were compared with their records' keys, and sawOtherKey reports whether one has differed.
	compared    int
	sawOtherKey bool
	// unproven are the other silver tables that have some of the keys, in rows that none of the found events has produced.
	unproven []string
	// suspects has the IDs of the damaged records that may have the rows (damaged.go).
	suspects []string
	// searched holds the files of bronze that were searched for keys.
	searched map[string]bool
	// last is the record that was taken last, and lastKey its key.
	last    place
	lastKey string

	scratch    []connectors.Change
	keyDecoder scrub.KeyDecoder
}

// place locates a record.
type place struct {
	topic     string
	partition int32
	offset    int64
}

func placeOf(r *connectors.Record) place { return place{r.Topic, r.Partition, r.Offset} }

// maxSearches limits how often bronze is searched for what has arrived meanwhile.
const maxSearches = 3

// search finds what belongs to the keys of the order, and keeps more of it from entering bronze.
func (j *job) search(ctx context.Context, sc *scope) (*found, error) {
	x := &search{job: j, sc: sc, given: setOf(j.order.Keys)}
	x.own = sc.silver[slices.IndexFunc(sc.silver, func(t *delta.Table) bool { return t.Path() == j.receipt.Table })]
	var err error
	x.table, x.reading, err = j.openKeys(ctx, x.own.Cached())
	if err != nil {
		return nil, err
	}
	if err := x.findSources(ctx); err != nil {
		return nil, err
	}

	x.reset()
	for round, banned := 1, 0; ; round++ {
		if err := x.inBronze(ctx); err != nil {
			return nil, err
		}

		if round == 1 {
			if err := x.followAliases(ctx); err != nil {
				return nil, err
			}
			if err := x.underEarlierKeys(ctx); err != nil {
				return nil, err
			}
			if err := x.inLetters(ctx); err != nil {
				return nil, err
			}
		}

		before := banned
		banned = x.banned()

		// A row whose events have expired gets no ban, but a retry that is older than the request may find it in an unreadable letter.
		mayMissRetry := round == 1 && x.found.Unknown > 0 && sc.hasExpiredBronze()
		if banned == before && !mayMissRetry {
			break
		}

		for topic, banned := range x.bans {
			if err := banned.Save(ctx, j.lake, topic, j.id); err != nil {
				return nil, err
			}
		}

		if err := j.restartAppenders(ctx, sc); err != nil {
			return nil, err
		}
		if round == maxSearches { // the source goes on changing the rows: the rest is newer than the erasure
			break
		}
	}

	if err := x.inSilver(ctx); err != nil {
		return nil, err
	}
	if err := x.inSiblings(ctx); err != nil {
		return nil, err
	}
	if err := x.inOtherNames(ctx); err != nil {
		return nil, err
	}
	if err := x.inDamagedLetters(ctx); err != nil {
		return nil, err
	}
	x.inDirect()

	seen := x.foundKeys()
	for h := range x.given {
		if !seen[h] {
			x.found.NotFound++
		}
	}

	for i, h := range j.order.Keys {
		if !seen[h] {
			x.found.NotFoundAt = append(x.found.NotFoundAt, i+1)
		}
	}

	x.found.Moved = len(x.moved)
	for _, h := range slices.Collect(maps.Keys(x.moves.former)) {
		x.moves.former[x.table.Stored(h)] = true
	}
	x.found.Former = slices.SortedFunc(maps.Keys(x.moves.former), fold.ByHash)

	if x.found.NotFound == len(x.given) {
		err = x.noneFound(ctx)
	} else {
		err = x.saveKeys(ctx)
	}

	if err != nil {
		return nil, err
	}

	j.order.Keys = slices.SortedFunc(maps.Keys(x.keys), fold.ByHash)
	return &x.found, nil
}

// reset makes the search begin with the keys of the order, and forgets what it has found.
func (sr *search) reset() {
	sr.found = found{Records: bronze.Records{}, Ends: map[string]map[int32]int64{}}
	sr.bans = map[string]*bans.Bans{}
	sr.searched = map[string]bool{}
	sr.last = place{}

	sr.moves = newMoves()
	sr.moved = map[fold.Hash]bool{}
	sr.history = newKeyHistory()

	sr.keys = map[fold.Hash]bool{}
	for _, h := range sr.order.Keys {
		sr.keys[h] = false
	}
}

func (sr *search) banned() (n int) {
	for _, banned := range sr.bans {
		n += banned.Len()
	}
	return n
}

func (sr *search) bansOf(topic string) *bans.Bans {
	if sr.bans[topic] == nil {
		sr.bans[strings.Clone(topic)] = bans.New()
	}
	return sr.bans[topic]
}

// inBronze searches the files that are new since its last call for the keys, and all files for the keys that the rows had before.
func (sr *search) inBronze(ctx context.Context) error {
	var versions []*delta.Snapshot
	for _, t := range sr.sc.bronze {
		s, err := t.Snapshot(ctx)
		if err != nil {
			return err
		}

		versions = append(versions, s)
		sr.noteEnds(s)
		sr.step("searching %s", t.Path())
		fresh := func(f *delta.Add) bool {
			key := t.Path() + "/" + f.Path
			was := sr.searched[key]
			sr.searched[key] = true
			return !was
		}
		if err := sr.each(ctx, s, fresh, func(h fold.Hash) bool { return has(sr.keys, h) }, sr.takeNamed); err != nil {
			return err
		}
	}

	for sr.moves.next() {
		for _, s := range versions {
			sr.step("searching %s for former keys", s.Table().Path())
			if err := sr.each(ctx, s, func(*delta.Add) bool { return true }, sr.moves.wanted, sr.noteFormer); err != nil {
				return err
			}
		}

		for _, e := range sr.moves.settle() {
			if e.shared {
				return sr.errShared(e.place)
			}
			sr.found.Records.Add(e.topic, e.partition, e.offset)
			if !e.tombstone {
				sr.bansOf(e.topic).BanEvent(e.fingerprint)
			}
		}
	}

	sr.found.Records.Sort()
	return nil
}

// noteEnds records up to which offsets a version of a bronze table has the topics of the scope.
func (sr *search) noteEnds(s *delta.Snapshot) {
	for _, topic := range bronze.Topics(s) {
		if !sr.receipt.byKey() && !slices.Contains(sr.sc.topics, topic) {
			continue
		}
		if sr.found.Ends[topic] == nil {
			sr.found.Ends[topic] = map[int32]int64{}
		}
		for p, next := range bronze.Offsets(s, "", topic) {
			sr.found.Ends[topic][p] = max(sr.found.Ends[topic][p], next)
		}
	}
}

// each calls take with the changes of each record in some files that may have a wanted key. There are none if it cannot be decoded.
func (sr *search) each(ctx context.Context, s *delta.Snapshot, file func(*delta.Add) bool, wanted func(fold.Hash) bool,
	take func(*connectors.Record, []connectors.Change) error) error {
	return sr.eachByKey(ctx, s, file, func(key connectors.Row) bool {
		h := sr.hashKey(key)
		return h.IsZero() || wanted(h) || sr.history.samples(key)
	}, take)
}

// eachByKey is like each, but selects records by their own keys.
func (sr *search) eachByKey(ctx context.Context, s *delta.Snapshot, file func(*delta.Add) bool, wanted func(connectors.Row) bool,
	take func(*connectors.Record, []connectors.Change) error) error {
	done := int64(0)
	o := bronze.SearchOptions{
		Sure:   sr.cfg.Format == "debezium",
		Topics: func(topic string) bool { return slices.Contains(sr.sc.topics, topic) },
		Key:    func(r *connectors.Record) bool { return wanted(sr.keyDecoder.Key(sr.dec, r)) },
		File: func(f *delta.Add) bool {
			sr.progress(done, s.SizeBytes())
			done += f.Size
			return file(f)
		},
	}

	for piece, err := range bronze.Search(ctx, s, sr.dec, o) {
		if err != nil {
			return err
		}

		for left := piece.Changes; len(left) > 0; {
			n := 1
			for n < len(left) && left[n].Record == left[0].Record {
				n++
			}
			if err := take(left[0].Record, left[:n]); err != nil {
				return err
			}
			left = left[n:]
		}

		for _, l := range piece.Letters {
			if l.Stage == connectors.StageTransform { // it is among the changes
				continue
			}
			if err := take(l.Record, nil); err != nil {
				return err
			}
		}
	}

	return nil
}

// recordKey returns the table's key if the key of a record has it, and otherwise the zero Hash.
func (sr *search) recordKey(r *connectors.Record) fold.Hash {
	return sr.hashKey(sr.keyDecoder.Key(sr.dec, r))
}

func (sr *search) hashKey(key connectors.Row) fold.Hash {
	if key.IsZero() {
		return fold.Hash{}
	}
	return sr.table.OfKey(key)
}

// elsewhere reports whether a change is for another table than the erasure's, or does not say for which.
func (sr *search) elsewhere(c *connectors.Change) bool {
	if sr.sc.isFormerTopic(c.Record.Topic) {
		return false
	}
	if sr.sources != nil {
		return !slices.Contains(sr.sources, record.TableKey(c.Source))
	}
	return layout.SharesTopics(sr.cfg) &&
		(c.Source == nil || config.ResolvePath(sr.cfg.SilverPath, c.Topic(), c.Source, sr.cfg.Name) != sr.own.Path())
}

// takeNamed takes a record if it is about a row with one of the keys.
func (sr *search) takeNamed(r *connectors.Record, changes []connectors.Change) error {
	taken := r.Value == nil && sr.last == place{r.Topic, r.Partition, r.Offset - 1} && sr.lastKey == string(r.Key)
	var key fold.Hash
	others := false

	if len(changes) == 0 {
		key = sr.recordKey(r)
		if key.IsZero() {
			key = sr.table.OfText(sr.keyDecoder.Key(sr.dec, r))
		}
		if has(sr.keys, key) {
			taken, sr.keys[key] = true, true
		}
	}

	_, hasIdenticalCopies := sr.cfg.CopiesRows()
	for i := range changes {
		c := &changes[i]
		if hasIdenticalCopies && sr.elsewhere(c) { // The record has the same change for the erasure's table, which decides for both.
			continue
		}

		h, former := sr.table.Of(c)
		sr.noteKey(c, h)
		sr.compareShown(c, h)
		if h.IsZero() && len(sr.cfg.SilverKeys) > 0 {
			h = sr.table.OfText(imageOf(c))
		}
		if h.IsZero() {
			h = sr.table.OfText(c.Key)
		}

		if sr.elsewhere(c) || !has(sr.keys, h) {
			others = true
			continue
		}

		taken, key, sr.keys[h] = true, h, true
		if next := c.NewKey(); !next.IsZero() && !has(sr.keys, sr.table.OfKey(next)) {
			sr.moved[h] = true
		}
		if !former.IsZero() && !has(sr.keys, former) {
			sr.moves.add(former, c)
		}
	}

	if !taken {
		return nil
	}

	if isKeyChange(changes) {
		if to, _ := sr.table.Of(&changes[1]); !has(sr.keys, to) {
			return nil // the row lives on under another key
		}
	} else if r.Value != nil && others {
		return sr.errShared(placeOf(r))
	}

	sr.found.Records.Add(r.Topic, r.Partition, r.Offset)
	sr.last = placeOf(r)
	sr.lastKey = string(r.Key)
	if r.Value != nil {
		sr.ban(r, changes, key)
	}
	return nil
}

// isKeyChange reports whether the changes of a record are the halves of a key change.
func isKeyChange(changes []connectors.Change) bool {
	return len(changes) == 2 && !changes[0].NewKey().IsZero() && !changes[1].OldKey().IsZero()
}

// ban keeps out the repeats of a record and, if its key identifies the row, all other changes from before the erasure.
func (sr *search) ban(r *connectors.Record, changes []connectors.Change, key fold.Hash) {
	banned, until, table := sr.bansOf(r.Topic), sr.receipt.Requested, ""
	var first *connectors.Change

	if len(changes) > 0 {
		first = &changes[0]
		if at := time.UnixMicro(gather.Micros(first)); at.After(until) { // the source's clock may be ahead
			until = at
		}
		if sr.sharesTopics() && first.Source != nil {
			table = strings.Clone(first.Source.Table)
		}
	}

	byKey := sr.recordKey(r) == key && (table != "" || !sr.sharesTopics())
	if byKey {
		banned.BanKey(r.Key, table, until)
	}
	if !byKey || first == nil || first.SourceTsNs == 0 { // without a time of its own a repeat looks new
		banned.BanEvent(bans.Fingerprint(r, first))
	}
}

// noteFormer passes the changes of former keys to moves.
func (sr *search) noteFormer(r *connectors.Record, changes []connectors.Change) error {
	e := event{
		place:     place{strings.Clone(r.Topic), r.Partition, r.Offset},
		tombstone: r.Value == nil,
		shared:    len(changes) > 1 && !isKeyChange(changes),
	}

	if len(changes) == 0 {
		e.fingerprint, e.us = bans.Fingerprint(r, nil), r.TimestampMs*1000
		sr.moves.note(sr.recordKey(r), e)
		return nil
	}

	e.fingerprint = bans.Fingerprint(r, &changes[0])
	for i := range changes {
		c := &changes[i]
		if e.tombstone {
			sr.moves.note(sr.recordKey(r), e)
		} else if !sr.elsewhere(c) {
			key, former := sr.table.Of(c)
			e.position = connectors.Position(strings.Clone(string(c.Position)))
			e.us = gather.Micros(c)
			e.deletes = c.After.IsZero()
			e.from = former
			sr.moves.note(key, e)

			if !former.IsZero() && !c.HasHint() { // one update is both halves of the key change
				e.deletes, e.from, e.foreign = true, fold.Hash{}, true
				sr.moves.note(former, e)
				e.foreign = false
			}
		}
	}

	return nil
}

func (sr *search) errShared(p place) error {
	return refusal{fmt.Errorf("the record %s-%d-%d also contains changes to other rows, which a rebuild would lose without it; nothing was "+
		"erased. Set bronze.retention.ms, and erase the row after the record has expired", p.topic, p.partition, p.offset)}
}
