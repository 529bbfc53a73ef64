package bans

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/worker/commit"
	"sluice.io/sluice/worker/internal/privacy/hiding"
	"sluice.io/sluice/worker/internal/privacy/scrub"
)

// A child table usually has its parent's bronze.columns.exclude as an override that the source has added. That override is missing in a
// sink that was created later, and for a moment whenever somebody puts a configuration without it. Silver then holds the column, but a hold
// leaves the values in bronze. So the Guard also follows the record's own list of ancestors.

// inherited has the columns that the sink keeps out of the bronze tables of a topic's ancestors, but not out of its own.
type inherited struct {
	ancestors string // the value of hiding.HeaderAncestors for which column holds
	column    scrub.Column
	scrubber  *scrub.Scrubber
}

// withoutInherited returns a record without those columns. A child that needs one to identify its rows keeps it, and its source says so.
func (g *Guard) withoutInherited(rec *connectors.Record) (*connectors.Record, error) {
	ancestors, _ := rec.Header(hiding.HeaderAncestors)
	if len(ancestors) == 0 || len(rec.Key) == 0 {
		return rec, nil
	}

	if string(ancestors) != g.inherited.ancestors {
		if err := g.inherit(string(ancestors)); err != nil {
			return nil, err
		}
	}

	column := &g.inherited.column
	if len(column.Names) == 0 {
		return rec, nil
	}

	clean, err := g.inherited.scrubber.WithoutUnlessInKey(rec, column)
	switch {
	case errors.Is(err, scrub.ErrKey), errors.Is(err, scrub.ErrNeeded):
		return rec, nil
	case err != nil:
		return nil, commit.Retry(fmt.Errorf("decode %s: %w", rec.EventID(), err))
	case clean == rec:
		return rec, nil
	}

	// If an operator approves such a column later, a notice must report the rows that have lost it.
	for _, name := range column.Names {
		if !slices.Contains(g.excluded, name) {
			g.excluded = append(g.excluded, name)
		}
	}
	return clean, nil
}

// inherit finds the columns for a list of ancestors. Like a hold, an exclusion ends if an operator approves or masks the child's column.
func (g *Guard) inherit(ancestors string) (err error) {
	o := &g.topic.opts
	var entries []string

	if o.Sink != nil && hiding.Guesses(o.Sink) {
		for topic := range strings.SplitSeq(ancestors, ",") {
			for _, entry := range o.Sink.For(topic).BronzeColumnsExclude {
				if hiding.Keeps(o.Sink, hiding.Hold{Column: entry, Topic: o.Topic, Paths: []string{entry}}) {
					entries = append(entries, entry)
				}
			}
		}
	}

	found := inherited{ancestors: ancestors}
	if len(entries) > 0 {
		found.column = scrub.Column{Names: hiding.InRecords(o.Sink, o.Topic, entries...), Separator: o.Excluded.Separator}
		found.scrubber, err = g.topic.newScrubber()
		if err != nil {
			return err
		}
	}

	g.inherited = found
	return nil
}
