package controlplane

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/config/approval"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/sys/guard"
	"sluice.io/sluice/internal/text/spelling"
	"sluice.io/sluice/worker/privacy/hiding"
	"sluice.io/sluice/worker/sink/rebuild"
)

// This file reads the evidence for the decision whether a change of a sink may reveal hidden values. What cannot be read within
// evidenceTimeout is no evidence, since a broker or a lake that is down must not prevent a new mask.

const evidenceTimeout = 5 * time.Second

// HasNeverMatched reports whether the tasks of a sink have looked for a column that it hides, and none has found it.
func (cs *Connectors) HasNeverMatched(ctx context.Context, c cluster.Connector, name string) bool {
	ctx, cancel := context.WithTimeout(ctx, evidenceTimeout)
	defer cancel()

	cfg, errParse := config.Parse(c.Named().Config, cs.Defaults.ForTasks())
	columns, errClass := able[rebuild.Columns](cs, c, "hidden columns")
	if errors.Join(errParse, errClass) != nil {
		return false
	}
	lake, err := cs.Lake(ctx, cfg.LakeURL)
	return err == nil && columns.HasNeverMatched(ctx, lake, name, cfg.Overridden()...)
}

// Exposures returns a phrase for what the tables that a sink takes over have hidden so far. old is the zero value for a new sink.
func (cs *Connectors) Exposures(ctx context.Context, old, next cluster.Connector) (found []string) {
	differs := func(key string) bool { return old.Config[key] != next.Config[key] }
	if !slices.ContainsFunc([]string{"topics", "topics.regex", "topics.exclude", "silver.path", "lake.url"}, differs) {
		return nil
	}
	if _, err := config.Parse(next.Named().Config, cs.Defaults.ForTasks()); err != nil { // It is no sink.
		return nil
	}

	for _, problem := range cs.Check(ctx, next.Named().Config) {
		if problem.Kind == apitypes.EffectReveal {
			found = append(found, "lets "+problem.Reason)
		}
	}
	return found
}

// UnmatchedNames returns a phrase for each name that a sink newly hides although it matches no column. The error is about a list that it
// could not check. old is the zero value for a new sink.
func (cs *Connectors) UnmatchedNames(ctx context.Context, formats *cdc.Registry, old, next cluster.Connector) (found []string, _ error) {
	cfg, err := config.Parse(next.Named().Config, cs.Defaults.ForTasks())
	if err != nil {
		return nil, nil //nolint:nilerr // It is no sink.
	}
	ctx, cancel := context.WithTimeout(ctx, evidenceTimeout)
	defer cancel()

	for _, list := range hiddenLists(cfg, next.Named().Config) {
		list.names = slices.DeleteFunc(list.names,
			func(name string) bool { return slices.Contains(approval.Entries(old.Config[list.key]), name) })
		if len(list.names) == 0 {
			continue
		}

		columns, errSample := cs.sampleColumns(ctx, formats, cfg, list)
		if errSample != nil {
			err = fmt.Errorf("the new names in %s could not be compared with the records: %w", list.key, errSample)
		} else if len(columns) > 0 {
			found = append(found, cs.unmatched(ctx, formats, old, cfg, list, columns)...)
		}
	}

	return found, err
}

// hiddenList is a property that names hidden columns.
type hiddenList struct {
	// topic is empty unless the property is an override.
	key, topic string
	names      []string
	// unhidden has the sink's properties without any list, and without the transforms from this one on.
	unhidden map[string]string
}

// hiddenLists returns the lists of a sink that a sample can check.
func hiddenLists(cfg *config.Sink, props map[string]string) (lists []hiddenList) {
	unhidden := maps.Clone(props)
	maps.DeleteFunc(unhidden, func(key, _ string) bool { return config.HidingOf(key) != config.HidesNothing })

	aliases := approval.Entries(props["transforms"])
	for _, t := range cfg.Transforms {
		position := slices.Index(aliases, t.Alias)
		if position < 0 || len(hiding.ByTransform(t)) == 0 {
			continue
		}

		before := maps.Clone(unhidden)
		before["transforms"] = strings.Join(aliases[:position], ",")
		for _, option := range []string{"fields", "exclude", "blacklist"} {
			key := "transforms." + t.Alias + "." + option
			lists = append(lists, hiddenList{key: key, names: approval.Entries(props[key]), unhidden: before})
		}
	}

	for key, value := range props {
		plain := config.PlainKey(key)
		isOfRecords := plain == config.BronzeExcludeKey && !hiding.Reshapes(cfg) // Otherwise it may have the name of any stage.
		if plain != config.MaskKey && plain != config.ExcludeKey && !isOfRecords {
			continue
		}

		list := hiddenList{key: key, names: approval.Entries(value), unhidden: unhidden}
		if topic, _, isOverride := config.SplitOverride(key); isOverride { // It repeats the sink's entries, which may be meant for others.
			list.topic = topic
			list.names = slices.DeleteFunc(list.names, func(name string) bool { return slices.Contains(approval.Entries(props[plain]), name) })
		}
		lists = append(lists, list)
	}

	return lists
}

// unmatched returns a phrase for each name of a list that is neither among the sampled columns nor in the tables of old.
func (cs *Connectors) unmatched(ctx context.Context, formats *cdc.Registry, old cluster.Connector, cfg *config.Sink,
	list hiddenList, columns []string) (found []string) {
	for _, r := range hiding.Renames(cfg) {
		if r.KeepsAlias && spelling.Covers(columns, r.To) {
			columns = append(columns, r.From)
		}
	}

	// Sluice's own columns, such as _key, are not in the records.
	isMatched := func(name string) bool {
		return strings.HasPrefix(name, "_") || spelling.Covers(columns, name) || spelling.Touches(columns, name)
	}
	names := slices.DeleteFunc(list.names, isMatched)
	if len(names) > 0 && old.Name != "" {
		stored, _ := cs.sinkColumns(ctx, formats, old, list.topic) // After an error, the sample decides.
		for _, column := range stored {
			columns = append(columns, column.Name)
		}
	}

	for _, name := range slices.DeleteFunc(names, isMatched) {
		closest := spelling.Nearest(name, columns, anyDistance)
		found = append(found, fmt.Sprintf("lists %s in %s, but no sampled record has that column (the closest is %s)", name, list.key, closest))
	}
	return found
}

// anyDistance is large enough for any column to be the closest one.
const anyDistance = 1 << 10

// sampleColumns returns the columns that the newest rows and their keys have when they reach a list. It returns none unless all topics
// of the list have rows.
func (cs *Connectors) sampleColumns(ctx context.Context, formats *cdc.Registry, cfg *config.Sink, list hiddenList) ([]string, error) {
	showing, err := config.Parse(list.unhidden, cs.Defaults.ForTasks())
	if err != nil {
		return nil, err
	}

	sampler, err := cs.newSampler(ctx, formats, showing)
	if err != nil {
		return nil, err
	}
	topics, err := sampler.topicsOf(ctx, cfg)
	if err != nil {
		return nil, err
	}

	wanted := max(len(cfg.Topics), 1)
	if list.topic != "" {
		topics = slices.DeleteFunc(topics, func(t kafka.Topic) bool { return t.Name != list.topic })
		wanted = 1
	}
	if len(topics) < wanted || len(topics) > forecastCandidates {
		return nil, nil
	}

	var mu sync.Mutex
	var all []string
	sampled := 0
	errs := guard.Each(topics, forecastTopics, func(topic kafka.Topic) error {
		run, err := sampler.tryNewest(ctx, topic)
		columns := sampledColumns(run)
		if len(columns) == 0 {
			return err
		}

		for _, verdict := range run.Verdicts {
			for i := range verdict.Changes {
				if key := verdict.Changes[i].Key; !key.IsZero() {
					columns = append(columns, key.Shape.Names...)
				}
			}
		}

		mu.Lock()
		defer mu.Unlock()
		all = append(all, columns...)
		sampled++
		return nil
	})

	if sampled < len(topics) {
		return nil, cmp.Or(errs...)
	}
	slices.Sort(all)
	return all, nil
}
