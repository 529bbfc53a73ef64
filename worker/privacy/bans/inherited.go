package bans

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/text/spelling"
	"sluice.io/sluice/worker/privacy/hiding"
	"sluice.io/sluice/worker/privacy/scrub"
	"sluice.io/sluice/worker/tableio"
)

// A child table has its parent's bronze.columns.exclude as an override that the source has added. That override is missing for a moment
// whenever somebody puts a configuration without it. Silver then follows the holds that the child's records ask for, but a hold leaves the
// values in bronze. So the Guard removes those of the held columns that an ancestor's bronze table never stores.

// inherited has those columns.
type inherited struct {
	// ancestors and held are the values of the headers from which they were found.
	ancestors, held string
	column          scrub.Column
	scrubber        *scrub.Scrubber
}

// withoutInherited returns a record without those columns. A child that needs one to identify its rows keeps it, and has a notice.
func (g *Guard) withoutInherited(rec *connectors.Record) (*connectors.Record, error) {
	ancestors, _ := rec.Header(hiding.HeaderAncestors)
	if len(ancestors) == 0 || len(rec.Key) == 0 {
		return rec, nil
	}

	held, _ := rec.Header(hiding.HeaderHeld)
	if string(ancestors) != g.inherited.ancestors || string(held) != g.inherited.held {
		if err := g.inherit(string(ancestors), string(held)); err != nil {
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
		return nil, tableio.Retry(fmt.Errorf("decode %s: %w", rec.EventID(), err))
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

// inherit prepares the Guard for records with some values of the headers.
func (g *Guard) inherit(ancestors, held string) (err error) {
	o := &g.topic.opts
	found := inherited{ancestors: ancestors, held: held}
	if paths := inheritedPaths(o.Sink, strings.Split(ancestors, ","), held); len(paths) > 0 {
		found.column = scrub.Column{Names: hiding.InRecords(o.Sink, o.Topic, paths...), Separator: o.Excluded.Separator}
		found.scrubber, err = g.topic.newScrubber()
		if err != nil {
			return err
		}
	}

	g.inherited = found
	return nil
}

// inheritedPaths returns what a sink holds because an ancestor never stores it, except what the child's table needs. sink may be nil.
// A hold ends if an operator approves or masks the child's column.
func inheritedPaths(sink *config.Sink, ancestors []string, held string) (paths []string) {
	if sink == nil || !hiding.Guesses(sink) {
		return nil
	}

	var bySink map[string][]hiding.Hold
	_ = json.Unmarshal([]byte(held), &bySink) // Only a source writes it, and it may be missing.
	needed := slices.Concat(sink.SilverKeys, sink.SilverSequenceBy, smt.PartitionSources(sink.PartitionEntries()))

	for _, hold := range bySink[sink.Name] {
		if !slices.Contains(ancestors, hold.Origin) || !hiding.Keeps(sink, hold) || spelling.Touches(needed, hold.Column) {
			continue
		}
		for _, path := range hold.Paths {
			if spelling.Covers(hiding.NeverStored(sink.For(hold.Origin)), path) {
				paths = append(paths, path)
			}
		}
	}

	return paths
}
