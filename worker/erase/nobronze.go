package erase

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"regexp"
	"slices"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/worker/deadletter"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/privacy/hiding"
	"sluice.io/sluice/worker/privacy/scrub"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/lifecycle/rebuildlog"
	"sluice.io/sluice/worker/silver/table/record"
)

// A table with bronze.enabled=false is written by the tasks of its partitions. What other erasures learn from bronze must then come from
// its rows, its configuration and the dead letters.
//
// Such a table is called *direct*. An erasure's *own* table is the one that the user has named, and its *scope* has all tables that the
// events may have reached. A *miss* reports a place in which erased rows may remain.

// directTopics returns the topics that a silver table has received without bronze.
func directTopics(t *delta.Table) []string {
	if !isDirect(t) {
		return nil
	}
	return slices.Sorted(maps.Keys(silver.AppendedOffsets(t.Cached())))
}

// isDirect reports whether a silver table has received rows directly from Kafka, without bronze.
func isDirect(t *delta.Table) bool { return silver.WithoutBronze(t.Cached()) }

// direct returns the silver tables of the scope that have rows without records in bronze.
func (sc *scope) direct() []*delta.Table {
	return slices.DeleteFunc(slices.Clone(sc.silver), func(t *delta.Table) bool { return !isDirect(t) })
}

// eachLetter calls f with the records that only the dead letters may have.
func (sr *search) eachLetter(ctx context.Context, f func(r *connectors.Record, wasDecoded bool) error) error {
	if len(sr.sc.direct()) == 0 || sr.searched[deadletter.Path] { // later ones are cleaned all the same
		return nil
	}
	sr.searched[deadletter.Path] = true
	return sr.readLetters(ctx, sr.sc.topics, func(r *connectors.Record) error { return f(r, false) })
}

// readLetters calls f with the record of each dead letter of some topics.
func (sr *search) readLetters(ctx context.Context, topics []string, f func(*connectors.Record) error) error {
	if sr.sc.letters == nil {
		return nil
	}

	sr.step("searching %s", sr.sc.letters.Path())
	s, err := sr.sc.letters.Snapshot(ctx)
	if err != nil {
		return err
	}

	for _, topic := range topics {
		for l, err := range deadletter.Read(ctx, s, topic, 0, math.MaxInt64) {
			if err != nil {
				return err
			}
			if err := f(l.Record); err != nil {
				return err
			}
		}
	}

	return nil
}

// maskPattern matches the values of a masked column.
var maskPattern = regexp.MustCompile(`^[0-9a-f]{64}$`)

// addMasks adds what a table stores in place of the values of an order. Only their hashes are kept, so the search could not compute that.
func (o *order) addMasks(cfg *config.Sink, column *scrub.Column, values []string) {
	for _, value := range values {
		if mask, ok := cfg.MaskOf(value); ok {
			o.Masks[scrub.Hash(mask)] = scrub.Hash(value)
		}
	}

	givesMasks := slices.ContainsFunc(hiding.ListsOf(cfg).Masked, column.Covers) && slices.ContainsFunc(values, maskPattern.MatchString)
	// Values are derived if Sluice has computed them. No record contains them, so they cannot identify one.
	o.Derived = givesMasks || makesColumn(cfg, column)
}

// makesColumn reports whether a connector adds a column to the events, so that their records do not have it.
//
// It recognizes an entry such as "total": in silver.columns.computed, and options of transforms such as InsertField's static.field=total.
// InsertField allows a ? or ! after the name.
func makesColumn(cfg *config.Sink, c *scrub.Column) bool {
	for _, name := range c.Names {
		entry := regexp.MustCompile(`(?i)['"]` + regexp.QuoteMeta(strings.ToValidUTF8(name, "")) + `['"]\s*:`)
		if entry.MatchString(cfg.SilverColumnsComputed) {
			return true
		}
	}

	for _, t := range cfg.Transforms {
		for option, field := range t.Options {
			isTarget := option == "target.field" || (strings.Contains(t.Class, "InsertField") && strings.HasSuffix(option, ".field"))
			if isTarget && c.Covers(strings.TrimRight(field, "?!")) {
				return true
			}
		}
	}
	return false
}

// inDirectRows adds the records of the selected rows in the files that were not searched yet. By those, the events are recognized in tables
// that do not store the column, or mask it with another salt.
func (ws *whereSearch) inDirectRows(ctx context.Context) error {
	selected := ws.found.Records
	if slices.ContainsFunc(ws.readers, func(r reading) bool { return r.cfg.SplitsRecords() }) {
		selected = ws.found.Shared // the rows do not show whether their records have other events
	}

	for _, t := range ws.sc.direct() {
		ws.step("searching %s", t.Path())
		s, err := t.Snapshot(ctx)
		if err != nil {
			return err
		}
		ws.noteDirectEnds(s)

		err = admin.EachOriginIn(ctx, s, ws.unsearched(s), &ws.column, func(o admin.Origin, hashes []string) {
			if _, ok := ws.selected(hashes); !ok {
				return
			}
			ws.newestMs = max(ws.newestMs, o.Us/1000)
			if topic, partition, offset, ok := record.ParseEventID(o.Event); ok {
				selected.Add(topic, partition, offset)
			}
		})
		if err != nil {
			return err
		}
	}

	selected.Sort()
	return nil
}

// unsearched returns the files of a version that no earlier call has returned.
func (sr *search) unsearched(s *delta.Snapshot) (files []*delta.Add) {
	for f := range s.Files() {
		key := s.Table().Path() + "/" + f.Path
		if !sr.searched[key] {
			files = append(files, f)
		}
		sr.searched[key] = true
	}
	return files
}

// noteDirectEnds is like noteEnds for a version of a silver table.
func (sr *search) noteDirectEnds(s *delta.Snapshot) {
	for topic, offsets := range silver.AppendedOffsets(s) {
		ends := sr.found.Ends[topic]
		if ends == nil { // it only shares the table with the topics of the scope
			continue
		}
		for partition, next := range offsets {
			ends[partition] = max(ends[partition], next)
		}
	}
}

// checkStored refuses to select rows by a column that they lack, if no records can tell which rows are meant.
func (ws *whereSearch) checkStored() error {
	if ws.stores(ws.own, ws.cfg) || ws.ownHasRows || !isDirect(ws.own) {
		return nil
	}

	advice := cmp.Or(ws.spellingAdvice(), fmt.Sprintf("Use a column that `sluice table cat %s` prints", ws.own.Path()))
	return refusal{fmt.Errorf("%s does not store %s and has no bronze table, so its rows cannot be selected by that; nothing was erased. %s",
		ws.own.Path(), ws.receipt.Where, advice)}
}

// mayHaveFormerRows reports whether old versions may have selected rows although the search has found none. found.Expired means that bronze
// lacks some records, because of its retention or because a table is direct.
func (ws *whereSearch) mayHaveFormerRows() bool {
	if len(ws.sc.direct()) == 0 || ws.sc.hasExpiredBronze() {
		return ws.found.Expired
	}

	_, hadRetention := rebuildlog.Of(ws.own.Cached()).Retention() // An undo could bring back what a former one has deleted.
	return hadRetention || ws.cfg.SilverRetention > 0 || admin.Rebuilds(ws.own.Cached()) > 0
}

// missDirect notes where selected events may remain or return, because no bronze table shows which records they are.
func (ws *whereSearch) missDirect() {
	if ws.order.Derived {
		ws.miss("dead letters, and records that are sent or read again, because %s has no bronze table that shows from which values %s was "+
			"made: repeat the erasure with the original field and values", ws.own.Path(), ws.receipt.Where)
	}

	for i, t := range ws.sc.silver {
		if t != ws.own && isDirect(t) && !ws.storesLikeOwn(t, ws.readers[i].cfg) && !ws.knowsRecordsOf(t) {
			ws.miss("the rows of %s whose events are not in %s, because it has no bronze table and does not store %s in the same form: "+
				"repeat the erasure there, with a column that it stores", t.Path(), ws.own.Path(), ws.receipt.Where)
		}
	}
}

// missSiblings notes the other tables of a topic that keep the old values of an erased column, although its ban applies to them too.
func (cs *columnSearch) missSiblings() {
	for _, t := range cs.sc.siblings {
		if cs.receipt.Column != "" && admin.HasColumn(t.Cached(), &cs.column) {
			cs.miss("the earlier rows of %s, whose new rows also lose the column: run `%s`", t.Path(), columnCommand(t, cs.receipt.Column))
			cs.noteRemainder(t, cs.receipt.Column)
		}
	}
}

// stores reports whether a table has the column of the erasure, readable or masked.
func (ws *whereSearch) stores(t *delta.Table, cfg *config.Sink) bool {
	return admin.HasColumn(t.Cached(), &ws.column) && !slices.ContainsFunc(hiding.ListsOf(cfg).Excluded, ws.column.Covers)
}

// storesLikeOwn reports whether the selected rows of a table are recognized by their values.
func (ws *whereSearch) storesLikeOwn(t *delta.Table, cfg *config.Sink) bool {
	if writerOf(t) == writerOf(ws.own) && layout.SharesTopics(cfg) { // if it lacks the column, so do its events
		return true
	}

	// Two connectors mask alike if they give the same mask to some value, such as the empty text.
	theirs, _ := cfg.MaskOf("")
	ours, _ := ws.cfg.MaskOf("")
	isMasked := slices.ContainsFunc(hiding.ListsOf(cfg).Masked, ws.column.Covers)
	return ws.stores(t, cfg) && (!isMasked || (theirs == ours && isDirect(ws.own)))
}

// knowsRecordsOf reports whether the search has seen the records of all rows that a table had when it began.
func (ws *whereSearch) knowsRecordsOf(t *delta.Table) bool {
	if len(ws.found.Shared) > 0 {
		return false
	}
	if !isDirect(ws.own) {
		return !ws.sc.hasExpiredBronze()
	}

	// Without bronze, the search knows only the records of the erasure's own table. These stand for all of the topic's if that table
	// neither filters, expires nor routes events, and has at least as many rows as the other one had.
	leavesOut := ws.cfg.SilverFilter != "" || ws.cfg.SilverRetention > 0 || layout.SharesTopics(ws.cfg)
	ours, _ := ws.own.Cached().NumRecords()
	return !leavesOut && ours >= ws.rowsBefore[t]
}

// inDirect notes the tables without bronze that an erasure by key reaches only through the records that it has found in bronze.
func (sr *search) inDirect() {
	for _, t := range sr.sc.direct() {
		if sr.found.Expired || sr.own.Cached().Metadata.CreatedTime > t.Cached().Metadata.CreatedTime {
			sr.miss("the rows of %s, which has no bronze table and may have older events than %s: erase them there with --where", t.Path(),
				sr.own.Path())
		}
	}
}
