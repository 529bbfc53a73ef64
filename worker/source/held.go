package source

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/config/approval"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/text/spelling"
	"sluice.io/sluice/worker/privacy/hiding"
)

// A table's *ancestry* has the names that it and its columns have had before. Some are facts from the database's catalog, and others are
// *guesses*, as when email vanishes and mail appears.
//
// A Guessed column may be an excluded one under a new name. A table's former name is Certain if the database has identified the table, and
// a Lookalike if only similar columns suggest it. Once that name is Released, the table no longer needs the masks that it had under it.

// A doubt about a column does not stop its table. If the column may be one that the source excludes, or that was erased, the source leaves
// it out, and copies the table again once the sinks have approved it. If a sink hides it in a table that this one resembles, the records
// ask that sink to hold it (hiding.HeaderHeld). If the column is part of the key, the table waits.

const kindColumnHeld = "column-held"

// holds is what the last poll of the catalog has decided about the doubtful columns of a table.
type holds struct {
	// goesOn means that the table does not wait for them.
	goesOn bool
	// inSinks has the holds that sinks need, by their names.
	inSinks map[string][]hiding.Hold
}

// readersOf returns the sinks that read a topic.
func (r *session) readersOf(topic string) []*config.Sink {
	return slices.DeleteFunc(slices.Clone(r.sinks), func(sink *config.Sink) bool { return !sink.Reads(topic) })
}

// allReaders reports whether a topic has sinks, and something is true for all of them.
func (r *session) allReaders(topic string, isTrue func(approval.Decisions) bool) bool {
	readers := r.readersOf(topic)
	return len(readers) > 0 && !slices.ContainsFunc(readers, func(sink *config.Sink) bool { return !isTrue(sink.Decisions) })
}

// applyDecisions removes the guesses from a new ancestry that the sinks of its topic have overruled, or do not want. own is the table
// as of the last poll, or nil. If it holds a column on a guess, a review keeps its guesses, since bronze would store that column.
func (r *session) applyDecisions(a *ancestry, topic string, own *table) {
	isHolding := own != nil && slices.ContainsFunc(own.heldColumns(), func(c column) bool { return c.Guessed || !own.isProven(c) })
	onlyFacts := r.allReaders(topic, func(d approval.Decisions) bool {
		return d.Mode == approval.Allow || (d.Mode == approval.Review && !isHolding)
	})
	for i, f := range a.Former {
		a.Former[i].Released = f.Released || (onlyFacts && !f.Certain && !f.Excluded && !f.Inherited)
	}

	for i, c := range a.Columns {
		if !c.Guessed && len(a.Former)+len(c.Former) == 0 {
			continue
		}
		isApproved := r.allReaders(topic, func(d approval.Decisions) bool { return d.For(topic, c.Name) == approval.Approved })
		if c.Guessed && (isApproved || onlyFacts) {
			a.Columns[i] = column{EntryColumn: c.EntryColumn, Former: c.Former}
		}
		a.Columns[i].Approved = isApproved && !a.isProven(c)
	}
}

// isProven reports whether the former names of a column are facts. If it was erased under one of them, no approval may end that.
func (a *ancestry) isProven(c column) bool {
	isCertain := func(f formerName) bool { return f.Certain && !f.Released }
	return slices.ContainsFunc(a.Former, isCertain) || (len(a.Former) == 0 && c.Number > 0)
}

// heldColumns returns the columns that are left out only because they may be excluded or erased ones.
func (a *ancestry) heldColumns() (held []column) {
	erased := a.erasedColumns()
	return slices.DeleteFunc(slices.Clone(a.Columns), func(c column) bool { return !c.Guessed && !slices.Contains(erased, c.Name) })
}

// copyReleased orders a copy of a table that has been going on without a column, which a new ancestry shows.
func (r *session) copyReleased(t *table, a *ancestry) {
	isShown := func(c column) bool { return slices.Contains(a.names(), c.Name) && !a.staysInSource(c.Name) }
	// A table that is no longer captured (Gone), or that counts as new anyway (Reset), needs no extra copy.
	if !t.Gone && !t.Reset && slices.ContainsFunc(t.heldColumns(), isShown) {
		r.outdated(t, "a column was reviewed", r.Options.SnapshotMode != capture.NoData)
	}
}

// decideHolds sets the holds of a table, and decides whether it goes on without those columns or waits. key has the columns of its key.
func (r *session) decideHolds(t *table, key []string) {
	t.holds = holds{inSinks: map[string][]hiding.Hold{}}
	for _, sink := range r.readersOf(t.Topic) {
		if needed := t.withoutStoppingHolds(t.holdsIn(sink), key); len(needed) > 0 {
			t.holds.inSinks[sink.Name] = needed
		}
	}

	// A sink would take a column that it hides for dropped, and would show it when it is released under a new name.
	isNeeded := func(c column) bool {
		return slices.Contains(key, c.Name) || slices.ContainsFunc(r.readersOf(t.Topic), func(sink *config.Sink) bool {
			return slices.ContainsFunc(touchedBy(sink, t.Topic), func(name string) bool { return spelling.Index(c.Former, name) >= 0 })
		})
	}
	isErased := func(c column) bool { return !c.Guessed && t.isProven(c) }

	missesHolds := func(sink *config.Sink) bool {
		return slices.ContainsFunc(t.holds.inSinks[sink.Name], func(hold hiding.Hold) bool { return !canFollow(sink, hold) })
	}

	held, readers := t.heldColumns(), r.readersOf(t.Topic)
	if len(held)+len(t.holds.inSinks) == 0 || len(readers) == 0 {
		return
	}
	if slices.ContainsFunc(held, isNeeded) || slices.ContainsFunc(held, isErased) || slices.ContainsFunc(readers, missesHolds) {
		return
	}

	t.holds.goesOn = r.alwaysWaits == nil || !r.alwaysWaits()
}

// canFollow reports whether a sink can do what a hold asks for. The hold has the source's name for its column, and its advice has no way
// to pass on the salt of another topic.
func canFollow(sink *config.Sink, hold hiding.Hold) bool {
	own := sink.For(hold.Topic)
	hasSameSalt := own.Raw[config.SaltKey] == sink.For(hold.Origin).Raw[config.SaltKey]
	return hasSameSalt && !hiding.Reshapes(own) && len(hiding.Renames(own)) == 0
}

// holdsIn returns the holds that a sink needs because of the tables that this one resembles. If the sink masks email in users, but would
// show it in the lookalike users_v2, it must hold that column.
func (t *table) holdsIn(sink *config.Sink) (needed []hiding.Hold) {
	for _, f := range t.Former {
		if !f.Lookalike || !hiding.Guesses(sink) || len(t.lostMasks(sink, f)) == 0 {
			continue
		}

		hidden := hiddenBy(sink, f.Topic)
		if t.lostIncludeList(sink, f) {
			hidden = append(hidden, without(t.names(), spelling.Spell(t.names(), hiding.Included(sink, f.Topic)))...)
		}

		for _, path := range t.shown(hidden, f, sink) {
			hold := hiding.Hold{
				Column: path,
				Topic:  t.Topic,
				Origin: f.Topic,
				Paths:  []string{path},
				Reason: "the connector hides it in " + f.Topic + ", whose rows this table may contain",
			}
			if !slices.Contains(t.names(), path) {
				hold.Column, _, _ = strings.Cut(path, ".")
			}
			needed = append(needed, hold)
		}
	}

	return needed
}

// heldBy returns the columns that a sink is asked to hold.
func (h holds) heldBy(sink *config.Sink) (columns []string) {
	for _, hold := range h.inSinks[sink.Name] {
		columns = append(columns, hold.Column)
	}
	return columns
}

// publishHolds passes the values of hiding.HeaderHeld on to the senders.
func (r *session) publishHolds() {
	headers := map[string][]byte{}
	for _, t := range r.tables {
		bySink := map[string][]hiding.Hold{}
		maps.Copy(bySink, t.holds.inSinks)
		for _, sink := range r.sinks {
			if dormant := t.dormantHolds(sink); len(dormant) > 0 {
				bySink[sink.Name] = append(bySink[sink.Name], dormant...)
			}
		}

		if len(bySink) > 0 {
			headers[t.Topic] = marshal(bySink)
		}
	}

	r.heldHeaders.Store(&headers)
}

// heldNotices returns the notices about the columns without which a table goes on.
func (r *session) heldNotices(t *table) (notices []notice.Notice) {
	for _, c := range t.heldColumns() {
		isErased := r.allReaders(t.Topic, func(d approval.Decisions) bool { return d.For(t.Topic, c.Name) == approval.Erased })
		if !t.holds.goesOn || t.Gone || isErased {
			continue
		}

		var approvals []string
		for _, sink := range r.readersOf(t.Topic) {
			pattern := approval.Pattern(t.Topic, c.Name)
			approvals = append(approvals, notice.Command("sluice", "connector", "columns", sink.Name, "--approve", pattern))
		}

		repair := "# If the values may be stored: " + strings.Join(approvals, " && ")
		if len(r.Options.Columns.Include) == 0 { // a source cannot have both lists
			exclude := r.excludeCommand("column.exclude.list", expressions(r.Options.Columns.Exclude), r.needed.columns)
			repair = "# To keep all unreviewed columns of this source out of the lake: " + exclude + "\n" + repair
		}

		notices = append(notices, notice.Notice{
			Kind:    kindColumnHeld,
			Table:   t.Topic,
			Subject: c.Name,
			Text:    fmt.Sprintf("table %s is captured without a column: %s", t.id, doubtAbout(c, r.Options)),
			Repair: notice.Advise(repair, "An approval copies the table again. In its pattern, * stands for any text, so that one can cover all "+
				"tenants or months."),
		})
	}

	return notices
}

// doubtAbout returns a clause that says why a column is held.
func doubtAbout(c column, o *capture.Options) string {
	text := fmt.Sprintf("its column %s may have values that were erased from the lake", c.Name)
	if c.Input != "" {
		text = fmt.Sprintf("its generated column %s is computed from the hidden column %s", c.Name, c.Input)
	} else if c.Guessed {
		text = fmt.Sprintf("its column %s may be the excluded column %s under a new name", c.Name, c.ExcludedAs)
	}

	if len(o.Columns.Include) > 0 { // a source cannot have both lists
		text += ", so remove it from column.include.list"
	}
	return text
}

// LeftOut returns the columns that a source excludes or holds, as of its stored progress.
func LeftOut(ctx context.Context, c Config) (columns []apitypes.Column, err error) {
	p, err := c.readProgress(ctx)
	if err != nil {
		return nil, err
	}

	for id, t := range p.tables {
		add := func(name, fate, property, reason string) {
			columns = append(columns, apitypes.Column{Topic: t.Topic, Name: name, Bronze: fate, Silver: fate, Reason: reason, DecidedBy: property})
		}

		for _, path := range c.Options.ExcludedFieldsOf(id) {
			add(path, "excluded", config.ExcludedFieldsKey, "")
		}

		erased := t.erasedColumns()
		for _, col := range t.Columns {
			switch {
			case t.Gone || slices.Contains(t.Key, col.Name):
			case col.Guessed || slices.Contains(erased, col.Name):
				add(col.Name, "held", approval.ModeKey, doubtAbout(col, c.Options))
			case col.excluded():
				add(col.Name, "excluded", "column.exclude.list", "")
			case col.Omitted:
				add(col.Name, "excluded", "column.include.list", "")
			}
		}
	}

	return columns, nil
}
