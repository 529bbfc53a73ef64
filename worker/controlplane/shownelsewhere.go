package controlplane

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/privacy/hiding"
	"sluice.io/sluice/worker/silver"
)

// This file finds the tables of other sinks that show what a sink hides, such as a history of the same topic.

// sighting is a column of a topic that a table shows.
type sighting struct{ topic, column, table string }

// ShownElsewhereNotes returns a warning if the tables of other sinks show columns that a sink hides.
func (cs *Connectors) ShownElsewhereNotes(ctx context.Context, cfg *config.Sink) []config.Problem {
	all, err := cs.shownElsewhere(ctx, cfg)
	columns := map[string][]string{}
	for _, s := range all {
		if !slices.Contains(columns[s.table], s.column) {
			columns[s.table] = append(columns[s.table], s.column)
		}
	}

	var phrases []string
	for _, table := range slices.Sorted(maps.Keys(columns)) {
		phrases = append(phrases, table+" shows "+strings.Join(columns[table], ", "))
	}

	if err != nil {
		phrases = append(phrases, "not all tables could be read")
	}
	if len(phrases) == 0 {
		return nil
	}

	text := "other sinks read the same topics, and " + strings.Join(phrases, "; ") + ". Hide the columns in those sinks too"
	return []config.Problem{{Note: true, Kind: apitypes.EffectShownElsewhere, Reason: text}}
}

// HiddenElsewhereNotes returns a warning for each other sink that hides columns which a sink would show.
func (cs *Connectors) HiddenElsewhereNotes(cfg *config.Sink) (notes []config.Problem) {
	for _, c := range cs.Cluster.Connectors() {
		if c.Name == cfg.Name || !hiding.Mentioned(c.Config) {
			continue
		}
		other, err := config.Parse(c.Named().Config, cs.Defaults.ForTasks())
		if err != nil { // It is no sink.
			continue
		}

		var shown []string
		for _, topic := range cs.Cluster.Topics(c.Name) {
			if cfg.Reads(topic.Name) && cfg.SilverTable(topic.Name) != "" {
				theirs, own := hiding.PolicyOf(other, topic.Name), hiding.PolicyOf(cfg, topic.Name)
				shown = append(shown, slices.DeleteFunc(theirs.Named(), func(name string) bool { return theirs.Shows(name) || !own.Shows(name) })...)
			}
		}

		slices.Sort(shown)
		if len(shown) > 0 {
			text := "connector " + c.Name + " reads the same topics, and hides " + strings.Join(slices.Compact(shown), ", ") +
				", which this sink shows. Hide the columns here too"
			notes = append(notes, config.Problem{Note: true, Kind: apitypes.EffectShownElsewhere, Reason: text})
		}
	}

	return notes
}

// shownElsewhere returns the columns that a sink hides in whole or in part, and that other sinks show. It goes on after an error.
func (cs *Connectors) shownElsewhere(ctx context.Context, cfg *config.Sink) (all []sighting, err error) {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()

	for _, c := range cs.Cluster.Connectors() {
		var topics []string
		for _, topic := range cs.Cluster.Topics(c.Name) {
			if c.Name != cfg.Name && cfg.Reads(topic.Name) && hiding.Any(cfg.For(topic.Name)) {
				topics = append(topics, topic.Name)
			}
		}
		if len(topics) == 0 {
			continue
		}

		other, errParse := config.Parse(c.Named().Config, cs.Defaults.ForTasks())
		if errParse != nil { // Other classes read topics too.
			continue
		}
		for _, topic := range topics {
			found, errRead := cs.shownBy(ctx, other, topic, hiding.PolicyOf(cfg, topic))
			all = append(all, found...)
			err = errors.Join(err, errRead)
		}
	}

	return all, err
}

// shownBy returns what the tables of a sink show of a topic, although a policy hides it.
func (cs *Connectors) shownBy(ctx context.Context, cfg *config.Sink, topic string, policy hiding.Policy) (found []sighting, _ error) {
	lake, err := cs.Lake(ctx, cfg.LakeURL)
	if err != nil {
		return nil, err
	}
	tables, err := layout.Of(cfg, topic).Tables(layout.In(ctx, lake))
	if err != nil {
		return nil, err
	}

	own := hiding.PolicyOf(cfg, topic)
	for _, table := range tables {
		report, err := silver.SourceColumns(ctx, silver.Options{Bucket: lake, Path: table, Connector: cfg.Name, Config: cfg.ForTopics(topic)})
		if err != nil && !errors.Is(err, delta.ErrNotTable) {
			return found, err
		}

		for _, stored := range report.Stored {
			column := stored
			for _, r := range slices.Backward(hiding.Renames(cfg.For(topic))) {
				if r.To == column && policy.Shows(column) {
					column = r.From
				}
			}

			showsWhole := !policy.Shows(column) && own.Shows(stored)
			if showsWhole || slices.ContainsFunc(policy.Members(stored), own.Shows) {
				found = append(found, sighting{topic, column, table})
			}
		}
	}

	return found, nil
}
