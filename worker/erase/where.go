package erase

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/text/spelling"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/privacy/bans"
	"sluice.io/sluice/worker/privacy/hiding"
	"sluice.io/sluice/worker/privacy/scrub"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/evolve"
)

// RequestWhere stores the order to erase the events of a silver table in which a column has one of some values. It is like Request.
func (e *Eraser) RequestWhere(ctx context.Context, s *delta.Snapshot, column string, values []string, by string) (*Receipt, error) {
	if evolve.Reserved(column) && column != lakeformat.ColEventID {
		return nil, class.Invalidf("%s is maintained by Sluice and is not part of the events: select them by a column of the source", column)
	}
	writer, _, err := silver.MergedVersions(s)
	if err != nil {
		return nil, err
	}

	o := &order{Masks: map[string]string{}}
	for _, value := range values {
		o.Values = append(o.Values, scrub.Hash(value))
		o.addTime(value)
	}

	if isDirect(s.Table()) {
		cfg, _, err := e.Node.Reading(s)
		if err != nil {
			return nil, err
		}
		o.addMasks(cfg, &scrub.Column{Names: []string{column}}, values)
	}

	distinct := len(slices.Compact(slices.Sorted(slices.Values(o.Values))))
	o.Receipt = Receipt{Table: s.Table().Path(), Connector: writer, By: by, Where: column, Keys: distinct}
	if err := o.place(ctx, s.Table().Bucket()); err != nil {
		return nil, err
	}
	e.Wake()
	return &o.Receipt, nil
}

// whereSearch finds the records with the events that have some values. It decodes the records without the connector's transforms, as the
// bans must, and follows a value through those to learn its other forms, such as its mask.
type whereSearch struct {
	*columnSearch
	// selection selects the values at any time.
	selection scrub.Selection
	// given has, for the hash of each form of a value, that of the order's value. seen has those of the order that were found.
	given map[string]string
	seen  map[string]bool
	// readers are those of the scope's silver tables.
	readers []reading
	// newestMs is the time of the newest selected event, or that of the request.
	newestMs int64
	// rebuild has the tables in which the selected events cannot be told from the others of their records.
	rebuild map[string]bool
	// ownHasRows reports whether a row of the erasure's table has one of the values.
	ownHasRows bool
	// rowsBefore has the number of rows that each silver table had when the search began.
	rowsBefore map[*delta.Table]int64
	// converted has the order's value for the ID of each record that seemed to lack it, although its row has it (converted.go).
	converted map[string]string
	// spellings has the hashes that were learned from those, and unexplained the IDs of those whose spelling remains unknown.
	spellings   map[string]bool
	unexplained []string
	// unmatched has, for the ID of each record that also has other events, the number of selected events whose rows have not been seen yet.
	unmatched map[string]int
}

// searchWhere finds the events of an order by value, and keeps more of them from entering bronze.
func (j *job) searchWhere(ctx context.Context, sc *scope) (*found, error) {
	base, err := j.openColumnSearch(ctx, sc)
	if err != nil {
		return nil, err
	}
	x := &whereSearch{columnSearch: base, given: map[string]string{}, seen: map[string]bool{}, newestMs: j.receipt.Requested.UnixMilli()}
	x.selection.UntilMs = map[string]int64{}

	for _, hash := range j.order.Values {
		x.learn(hash, hash)
	}
	for mask, hash := range j.order.Masks {
		x.learn(mask, hash)
	}

	if j.receipt.Where == lakeformat.ColEventID {
		return x.searchIDs(ctx)
	}

	x.rowsBefore = map[*delta.Table]int64{}
	for _, t := range sc.silver {
		x.rowsBefore[t], _ = t.Cached().NumRecords()
		cfg, dec, err := j.Node.Reading(t.Cached())
		if err != nil {
			return nil, err
		}
		x.readers = append(x.readers, reading{cfg, dec})
	}

	x.converted = map[string]string{}
	x.spellings = map[string]bool{}
	doubtful, err := x.inTables(ctx)
	if err == nil && len(x.converted) > 0 {
		doubtful, err = x.inTables(ctx)
	}
	if err != nil {
		return nil, err
	}

	if err := x.checkPossible(ctx); err != nil {
		return nil, err
	}
	if err := x.ban(ctx); err != nil {
		return nil, err
	}

	x.noteNotFound()
	x.missDirect()
	x.reportMisread()
	x.reportUnexplained()
	if len(x.suspects) > 0 {
		x.miss("%s", x.describeSuspects())
	}

	for _, name := range doubtful {
		x.miss("the events in which the column may have had the name %s: if so, repeat the erasure with that name", name)
	}

	for _, other := range sc.otherNames {
		if !other.followed {
			x.miss("%s and its silver tables, %s: if so, repeat the erasure there", other.bronze.Path(), other.relation())
		}
	}

	x.found.Selection = &x.selection
	x.found.Rebuild = slices.Sorted(maps.Keys(x.rebuild))
	x.found.Edited = x.found.Shared.Len()
	x.found.Unknown = x.opaque
	return &x.found, nil
}

// learn adds a form of a value.
func (ws *whereSearch) learn(hash, given string) {
	if !has(ws.given, hash) {
		ws.given[hash] = given
		ws.selection.UntilMs[hash] = math.MaxInt64
	}
}

// selected returns the order's value that one of some hashes is a form of, and notes that it was found.
func (ws *whereSearch) selected(hashes []string) (given string, ok bool) {
	for _, hash := range hashes {
		if value, isSelected := ws.given[hash]; isSelected {
			given, ok = value, true
			ws.seen[value] = true
		}
	}
	return given, ok
}

// inTables searches the records and the rows. It returns the names that are in doubt.
func (ws *whereSearch) inTables(ctx context.Context) (doubtful []string, err error) {
	doubtful, err = ws.inBronze(ctx)
	if err != nil {
		return nil, err
	}
	if err := ws.inDirectRows(ctx); err != nil {
		return nil, err
	}
	return doubtful, ws.inSilver(ctx)
}

// inBronze searches all records, and again if that has shown further names, tables or values. It returns the names that are in doubt.
func (ws *whereSearch) inBronze(ctx context.Context) (doubtful []string, err error) {
	for first, values := true, 0; ; first = false {
		ws.column.Names, doubtful = ws.names.resolve(ws.receipt.Where)
		ws.column.Names = ws.envelopes.Paths(ws.column.Names)
		same := slices.Equal(ws.column.Names, ws.selection.Names) && slices.Equal(ws.column.Tables, ws.selection.Tables)
		if !first && same && values == len(ws.given) {
			return doubtful, nil
		}

		ws.selection.Column, values = ws.column, len(ws.given)
		ws.trial = trial{}
		ws.suspects = nil
		ws.unexplained = nil
		ws.unmatched = map[string]int{}
		ws.rebuild = map[string]bool{}
		ws.found.Records, ws.found.Shared = bronze.Records{}, bronze.Records{}
		clear(ws.searched)
		if err := ws.inNewFiles(ctx); err != nil {
			return nil, err
		}
		if err := ws.selectTables(ctx); err != nil {
			return nil, err
		}
	}
}

func (ws *whereSearch) inNewFiles(ctx context.Context) error {
	err := ws.eachRecord(ctx, ws.scrubber, ws.take)
	ws.found.Records.Sort()
	ws.found.Shared.Sort()
	return err
}

// take notes a record if it has selected events.
func (ws *whereSearch) take(r *connectors.Record, wasDecoded bool) error {
	if r.Value == nil || ws.isElsewhere(r) {
		return nil
	}
	connectors.Recycle(ws.scrubber.Decoder())
	changes, err := ws.scrubber.Decode(r)
	if err != nil {
		return err
	}

	switch {
	case len(changes) > 0:
	case wasDecoded:
		ws.refuse(errUnreadable(r, ws.own.Path()))
	case scrub.IsOpaque(r):
		ws.opaque++
	default:
		ws.selected(ws.column.HashesInText(string(r.Value)))
	}

	indexes := ws.selectChanges(r, changes)
	if len(changes) > 0 && len(indexes) == 0 {
		ws.learnConverted(r, changes)
		return ws.checkUnselected(r)
	}

	isShared := len(indexes) < len(changes)
	if isShared {
		ws.unmatched[r.EventID()] = len(indexes)
	}
	for i := range ws.readers {
		ws.follow(i, r, changes, indexes, isShared)
	}

	ws.newestMs = max(ws.newestMs, ws.timeOf(changes, indexes))
	rest, err := ws.scrubber.WithoutEvents(r, &ws.selection)
	switch {
	case errors.Is(err, scrub.ErrShared):
		ws.refuse(ws.errShared(placeOf(r)))
		ws.found.Shared.Add(r.Topic, r.Partition, r.Offset)
	case err != nil:
		return err
	case rest == nil:
		ws.found.Records.Add(r.Topic, r.Partition, r.Offset)
	case rest != r:
		ws.found.Shared.Add(r.Topic, r.Partition, r.Offset)
	case len(changes) == 0:
		ws.noteSuspect(r)
		return ws.checkUnselected(r)
	}

	return nil
}

// timeOf returns the newest time of some changes of a record, or 0 if there are none.
func (ws *whereSearch) timeOf(changes []connectors.Change, indexes []int) (ms int64) {
	for _, i := range indexes {
		ms = max(ms, scrub.TimeOf(&changes[i]))
		ws.selection.BySourceTime = ws.selection.BySourceTime || changes[i].SourceTsNs != 0
	}
	return ms
}

// selectChanges returns the indexes of the selected changes of a record, given those before the transforms.
func (ws *whereSearch) selectChanges(r *connectors.Record, changes []connectors.Change) (indexes []int) {
	transformed, _ := ws.transformed(r)
	if len(transformed) != len(changes) {
		transformed = changes
	}

	for i := range changes {
		c := &changes[i]
		if c.Kind != connectors.RowChange || ws.elsewhere(&transformed[i]) {
			continue
		}

		ws.note(c)
		hashes := ws.column.HashesIn(imageOf(c))
		if given, ok := ws.selected(ws.column.HashesIn(imageOf(&transformed[i]))); ok && !ws.selection.Selects(hashes, 0) {
			hash, isSole := ws.column.SoleHashIn(imageOf(c))
			if !isSole {
				ws.refuse(fmt.Errorf("%s is not a field of the records, but is made by the connector %s; nothing was erased. Select the events "+
					"by the field from which it is made", ws.receipt.Where, ws.cfg.Name))
				continue
			}
			ws.learn(hash, given)
		}

		_, inAfter := ws.selected(ws.column.HashesIn(c.After))
		_, inBefore := ws.selected(ws.column.HashesIn(c.Before))
		if inAfter != inBefore && !c.After.IsZero() && !c.Before.IsZero() {
			ws.refuse(fmt.Errorf("the update %s changes %s, so a rebuild would have a wrong row without it; nothing was erased. Select the rows "+
				"by a column that does not change, or set silver.keys, rebuild the table and use --key", r.EventID(), ws.receipt.Where))
		}
		if inAfter || inBefore {
			indexes = append(indexes, i)
		}
	}

	return indexes
}

// follow finds out whether the rows of the selected changes can be recognized in the n'th silver table. That matters if their record has
// other events, which have the same _event_id.
func (ws *whereSearch) follow(n int, r *connectors.Record, changes []connectors.Change, indexes []int, isShared bool) {
	reader, t := ws.readers[n], ws.sc.silver[n]
	connectors.Recycle(reader.dec)
	rows, _ := reader.dec.Decode(nil, r)
	if len(rows) != len(changes) { // another format has other events
		if isShared && len(rows) > 0 {
			ws.rebuild[t.Path()] = true
		}
		return
	}

	lists := func(names []string) bool { return slices.ContainsFunc(names, ws.column.Covers) }
	for _, i := range indexes {
		hashes := ws.column.HashesIn(imageOf(&rows[i]))
		if mask, isSole := ws.column.SoleHashIn(imageOf(&rows[i])); isSole && lists(hiding.ListsOf(reader.cfg).Masked) {
			given, _ := ws.selected(ws.column.HashesIn(imageOf(&changes[i])))
			ws.learn(mask, given)
		}
		isStored := admin.HasColumn(t.Cached(), &ws.column) && !lists(hiding.ListsOf(reader.cfg).Excluded)
		if isShared && rows[i].Kind == connectors.RowChange && !(isStored && ws.selection.Selects(hashes, 0)) {
			ws.rebuild[t.Path()] = true
		}
	}
}

// inSilver notes the values that rows have, whose events may have expired.
func (ws *whereSearch) inSilver(ctx context.Context) error {
	for _, t := range ws.sc.silver {
		ws.step("searching %s", t.Path())
		s, err := t.Snapshot(ctx)
		if err != nil {
			return err
		}

		found := false
		err = admin.EachOriginWith(ctx, s, &ws.column, func(o admin.Origin, hashes []string) {
			given, ok := ws.selected(hashes)
			found = found || ok
			if ok && t == ws.own {
				ws.ownHasRows = true
				ws.noteConverted(o.Event, given, hashes)
			}
		})
		if err != nil {
			return err
		}

		if ws.sc.hasExpiredBronze() && !found && t != ws.own && !isDirect(t) {
			ws.miss("%s, in which no row has the values, and whose events have partly expired: if it stores the column in another form, repeat "+
				"the erasure there", t.Path())
		}
	}

	return nil
}

// checkPossible returns a refusal if the erasure would leave wrong rows, or is probably mistyped.
func (ws *whereSearch) checkPossible(ctx context.Context) error {
	if err := ws.checkStored(); err != nil {
		return err
	}

	own := ws.own.Cached()
	isChanged := ws.removals || (ws.events == 0 && !own.PropertyIs(lakeformat.PropAppend))
	switch keys := keysOf(own); {
	case len(keys) > 0 && isChanged:
		return refusal{fmt.Errorf("the rows of %s are updated, so their earlier events may have other values; nothing was erased. Erase them by "+
			"their key (%s) with --key", ws.own.Path(), strings.Join(keys, ", "))}
	case ws.problem != nil:
		return refusal{ws.problem}
	case len(ws.rebuild) > 0 && ws.found.Expired:
		return refusal{fmt.Errorf("%s does not store %s, so only a rebuild can remove some events of a record from it, but bronze has lost "+
			"old records; nothing was erased. Select the events by a column that it stores", slices.Min(slices.Collect(maps.Keys(ws.rebuild))),
			ws.receipt.Where)}
	}

	repeats := false
	for _, topic := range ws.sc.topics {
		banned, err := bans.Load(ctx, ws.lake, topic)
		if err != nil {
			return err
		}
		repeats = repeats || slices.ContainsFunc(slices.Collect(maps.Keys(ws.given)), banned.HasValue)
	}

	if len(ws.seen) > 0 || repeats || (ws.mayHaveFormerRows() && admin.HasColumn(own, &ws.column)) {
		return nil
	}

	advice := fmt.Sprintf("Write the column and the value as `sluice table cat %s` prints them", ws.own.Path())
	if isDirect(ws.own) && slices.ContainsFunc(hiding.ListsOf(ws.cfg).Masked, ws.column.Covers) {
		advice = "Write the value as the events have it, and not its mask"
	}
	if len(ws.suspects) > 0 {
		advice = "There are " + ws.describeSuspects()
	}
	return refusal{fmt.Errorf("neither %s nor its events have any of the values in %s, so nothing was erased and the history is kept. %s",
		ws.own.Path(), ws.receipt.Where, cmp.Or(ws.spellingAdvice(), advice))}
}

// noteNotFound notes the values of the order that the search has not seen.
func (ws *whereSearch) noteNotFound() {
	for i, hash := range ws.order.Values {
		if !ws.seen[hash] {
			ws.found.NotFoundAt = append(ws.found.NotFoundAt, i+1)
		}
	}
	ws.found.NotFound = ws.receipt.Keys - len(ws.seen)
}

// spellingAdvice returns a question about the column that was probably meant, or "".
func (ws *whereSearch) spellingAdvice() string {
	meant := spelling.Nearest(ws.receipt.Where, ws.names.known(), 2)
	if meant == "" || meant == ws.column.Names[0] {
		return ""
	}
	return "Did you mean the column " + meant + "?"
}

// ban keeps the selected events up to now out of bronze, and then searches what has arrived meanwhile.
func (ws *whereSearch) ban(ctx context.Context) error {
	bannedMs := ws.newestMs
	if err := ws.storeBan(ctx); err != nil {
		return err
	}

	ws.Crash("erase-banned")
	if err := ws.restartAppenders(ctx, ws.sc); err != nil {
		return err
	}
	if err := ws.inNewFiles(ctx); err != nil {
		return err
	}
	if err := ws.inDirectRows(ctx); err != nil {
		return err
	}
	if ws.problem != nil {
		ws.miss("the records that have arrived during the erasure: repeat it to learn why")
	}

	// The events that have arrived meanwhile are erased too. Without bronze, only the ban keeps a reset of the offsets from restoring them.
	if ws.newestMs > bannedMs && len(ws.sc.direct()) > 0 {
		return ws.storeBan(ctx)
	}
	return nil
}

// storeBan bans the selected events up to the newest one that was found.
func (ws *whereSearch) storeBan(ctx context.Context) error {
	ban := ws.selection
	ban.UntilMs = map[string]int64{}
	for hash := range ws.given {
		ban.UntilMs[hash] = ws.newestMs
	}

	for _, topic := range ws.sc.topics {
		if err := bans.BanSelection(ctx, ws.lake, topic, ws.id, &ban); err != nil {
			return err
		}
	}
	return nil
}

// withoutEvents returns the edit that removes the selected events from the records that the search has found.
func (j *job) withoutEvents(s *scrub.Scrubber) bronze.RecordEdit {
	f, edit := j.order.Found, j.letterWithoutEvents(s)
	return func(r *connectors.Record, wasDecoded bool) (*connectors.Record, error) {
		if f.Records.Has(r.Topic, r.Partition, r.Offset) || f.Shared.Has(r.Topic, r.Partition, r.Offset) {
			return edit(r, wasDecoded)
		}
		return r, nil
	}
}

// letterWithoutEvents is withoutEvents for dead letters, which may have records that bronze does not.
func (j *job) letterWithoutEvents(s *scrub.Scrubber) bronze.RecordEdit {
	f := j.order.Found
	return func(r *connectors.Record, _ bool) (*connectors.Record, error) {
		if f.Records.Has(r.Topic, r.Partition, r.Offset) {
			return nil, nil
		}

		rest, err := s.WithoutEvents(r, f.Selection)
		if errors.Is(err, scrub.ErrShared) {
			return r, nil // the receipt reports it
		}
		if rest == r && scrub.IsOpaque(r) && f.Shared.Has(r.Topic, r.Partition, r.Offset) {
			return nil, nil // its schema is only in bronze, which keeps the other events
		}
		return rest, err
	}
}

// selectedIn reports whether a row of a silver table is erased, given the hashes of its values in the column.
func (j *job) selectedIn(o admin.Origin, hashes []string) bool {
	hasValue := j.receipt.Where != lakeformat.ColEventID && j.order.Found.Selection.Selects(hashes, 0)
	return j.order.Found.hasEvent(o.Event) || (hasValue && !j.isNewer(o))
}
