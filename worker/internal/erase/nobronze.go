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
	"sluice.io/sluice/connectors/delta"
	"sluice.io/sluice/worker/deadletter"
	"sluice.io/sluice/worker/internal/privacy/hiding"
	"sluice.io/sluice/worker/internal/privacy/scrub"
	"sluice.io/sluice/worker/internal/sink/layout"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/record"
)

// A table with bronze.enabled=false is written by the tasks of its partitions. What other erasures learn from bronze must then come from
// its rows, its configuration and the dead letters.

// directTopics returns the topics that a silver table has received without bronze.
func directTopics(t *delta.Table) []string {
	if !isDirect(t) {
		return nil
	}
	return slices.Sorted(maps.Keys(silver.AppendedOffsets(t.Cached())))
}

func isDirect(t *delta.Table) bool { return silver.WithoutBronze(t.Cached()) }

// direct returns the silver tables of the scope that have rows without records in bronze.
func (sc *scope) direct() []*delta.Table {
	return slices.DeleteFunc(slices.Clone(sc.silver), func(t *delta.Table) bool { return !isDirect(t) })
}

// eachLetter calls f with the records that only the dead letters may have.
func (x *search) eachLetter(ctx context.Context, f func(r *connectors.Record, wasDecoded bool) error) error {
	if x.sc.letters == nil || len(x.sc.direct()) == 0 || x.searched[deadletter.Path] { // later ones are cleaned all the same
		return nil
	}
	x.searched[deadletter.Path] = true
	x.step("searching %s", x.sc.letters.Path())
	s, err := x.sc.letters.Snapshot(ctx)
	if err != nil {
		return err
	}

	for _, topic := range x.sc.topics {
		for l, err := range deadletter.Read(ctx, s, topic, 0, math.MaxInt64) {
			if err != nil {
				return err
			}
			if err := f(l.Record, false); err != nil {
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
	o.Masks = map[string]string{}
	for _, value := range values {
		if mask, ok := cfg.MaskOf(value); ok {
			o.Masks[scrub.Hash(mask)] = scrub.Hash(value)
		}
	}

	givesMasks := slices.ContainsFunc(hiding.ListsOf(cfg).Masked, column.Covers) && slices.ContainsFunc(values, maskPattern.MatchString)
	o.Derived = givesMasks || makesColumn(cfg, column)
}

// makesColumn reports whether a connector adds a column to the events, so that their records do not have it.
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
func (x *whereSearch) inDirectRows(ctx context.Context) error {
	selected := x.found.Records
	if slices.ContainsFunc(x.readers, func(r reading) bool { return r.cfg.SplitsRecords() }) {
		selected = x.found.Shared // the rows do not show whether their records have other events
	}

	for _, t := range x.sc.direct() {
		x.step("searching %s", t.Path())
		s, err := t.Snapshot(ctx)
		if err != nil {
			return err
		}
		x.noteDirectEnds(s)

		err = admin.EachOriginIn(ctx, s, x.unsearched(s), &x.column, func(o admin.Origin, hashes []string) {
			if _, ok := x.selected(hashes); !ok {
				return
			}
			x.newestMs = max(x.newestMs, o.Us/1000)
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
func (x *search) unsearched(s *delta.Snapshot) (files []*delta.Add) {
	for f := range s.Files() {
		key := s.Table().Path() + "/" + f.Path
		if !x.searched[key] {
			files = append(files, f)
		}
		x.searched[key] = true
	}
	return files
}

// noteDirectEnds is like noteEnds for a version of a silver table.
func (x *search) noteDirectEnds(s *delta.Snapshot) {
	for topic, offsets := range silver.AppendedOffsets(s) {
		ends := x.found.Ends[topic]
		if ends == nil { // it only shares the table with the topics of the scope
			continue
		}
		for partition, next := range offsets {
			ends[partition] = max(ends[partition], next)
		}
	}
}

// checkStored refuses to select rows by a column that they lack, if no records can tell which rows are meant.
func (x *whereSearch) checkStored() error {
	if x.stores(x.own, x.cfg) || x.ownHasRows || !isDirect(x.own) {
		return nil
	}

	advice := cmp.Or(x.spellingAdvice(), fmt.Sprintf("Use a column that `sluice table cat %s` prints", x.own.Path()))
	return refusal{fmt.Errorf("%s does not store %s and has no bronze table, so its rows cannot be selected by that; nothing was erased. %s",
		x.own.Path(), x.receipt.Where, advice)}
}

// mayHaveFormerRows reports whether old versions may have selected rows although the search has found none.
func (x *whereSearch) mayHaveFormerRows() bool {
	if len(x.sc.direct()) == 0 || x.sc.hasExpiredBronze() {
		return x.found.Expired
	}
	return x.cfg.SilverRetention > 0 || admin.Rebuilds(x.own.Cached()) > 0
}

// missDirect notes where selected events may remain or return, because no bronze table shows which records they are.
func (x *whereSearch) missDirect() {
	if x.order.Derived {
		x.miss("dead letters, and records that are sent or read again, because %s has no bronze table that shows from which values %s was "+
			"made: repeat the erasure with the original member and values", x.own.Path(), x.receipt.Where)
	}

	for i, t := range x.sc.silver {
		if t != x.own && isDirect(t) && !x.storesLikeOwn(t, x.readers[i].cfg) && !x.knowsRecordsOf(t) {
			x.miss("the rows of %s whose events are not in %s, because it has no bronze table and does not store %s in the same form: "+
				"repeat the erasure there, with a column that it stores", t.Path(), x.own.Path(), x.receipt.Where)
		}
	}
}

// missSiblings notes the other tables of a topic that keep the old values of an erased column, although its ban applies to them too.
func (x *columnSearch) missSiblings() {
	for _, t := range x.sc.siblings {
		if x.receipt.Column != "" && admin.HasColumn(t.Cached(), &x.column) {
			x.miss("the earlier rows of %s, whose new rows also lose the column: run `%s`", t.Path(), columnCommand(t, x.receipt.Column))
			x.noteRemainder(t, x.receipt.Column)
		}
	}
}

// stores reports whether a table has the column of the erasure, readable or masked.
func (x *whereSearch) stores(t *delta.Table, cfg *config.Sink) bool {
	return admin.HasColumn(t.Cached(), &x.column) && !slices.ContainsFunc(hiding.ListsOf(cfg).Excluded, x.column.Covers)
}

// storesLikeOwn reports whether the selected rows of a table are recognized by their values.
func (x *whereSearch) storesLikeOwn(t *delta.Table, cfg *config.Sink) bool {
	if writerOf(t) == writerOf(x.own) && layout.SharesTopics(cfg) { // if it lacks the column, so do its events
		return true
	}

	theirs, _ := cfg.MaskOf("")
	ours, _ := x.cfg.MaskOf("")
	isMasked := slices.ContainsFunc(hiding.ListsOf(cfg).Masked, x.column.Covers)
	return x.stores(t, cfg) && (!isMasked || (theirs == ours && isDirect(x.own)))
}

// knowsRecordsOf reports whether the search has seen the records of all rows that a table had when it began.
func (x *whereSearch) knowsRecordsOf(t *delta.Table) bool {
	if len(x.found.Shared) > 0 {
		return false
	}
	if !isDirect(x.own) {
		return !x.sc.hasExpiredBronze()
	}

	leavesOut := x.cfg.SilverFilter != "" || x.cfg.SilverRetention > 0 || layout.SharesTopics(x.cfg)
	ours, _ := x.own.Cached().NumRecords()
	return !leavesOut && ours >= x.rowsBefore[t]
}

// inDirect notes the tables without bronze that an erasure by key reaches only through the records that it has found in bronze.
func (x *search) inDirect() {
	for _, t := range x.sc.direct() {
		if x.found.Expired || x.own.Cached().Metadata.CreatedTime > t.Cached().Metadata.CreatedTime {
			x.miss("the rows of %s, which has no bronze table and may have older events than %s: erase them there with --where", t.Path(),
				x.own.Path())
		}
	}
}
