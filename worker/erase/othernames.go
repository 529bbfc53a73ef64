package erase

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/gold"
	"sluice.io/sluice/worker/privacy/renames"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/table/mergestate"
	"sluice.io/sluice/worker/silver/table/progress"
)

// otherName is a bronze table that may have the erasure's source table under an earlier or later name, with the tables that it feeds.
type otherName struct {
	bronze *delta.Table
	silver []*delta.Table
	topics []string
	// followed means that it certainly is an earlier name, so that the tables are in the scope.
	followed bool
	// partition means that it is another table, and that one of the two is or was a partition of the other.
	partition bool
}

// relation returns a clause about what the tables of a name have to do with the erasure's table.
func (n otherName) relation() string {
	if n.partition {
		return "which may share rows with this table, since a partition was attached or detached"
	}
	return "which may be this table under another name"
}

// partitionRelatives returns the topics of the recorded parents and partitions of the tables with some topics.
func partitionRelatives(recorded map[string][]renames.Former, ours []string) (topics []string) {
	for topic, former := range recorded {
		for _, f := range former {
			switch {
			case !f.Parent:
			case slices.Contains(ours, f.Topic):
				topics = append(topics, topic)
			case slices.Contains(ours, topic):
				topics = append(topics, f.Topic)
			}
		}
	}

	return topics
}

// findOtherNames returns the tables that a source has recorded as other names of the one in a silver table, which may be nil.
func findOtherNames(ctx context.Context, lake objstore.Bucket, all map[string]*delta.Table, own *delta.Table) ([]otherName, error) {
	recorded, err := renames.Load(ctx, lake)
	if err != nil || own == nil || len(recorded) == 0 {
		return nil, err
	}

	var ours, certain, related []string
	for _, path := range inputsOf(own) {
		if t := all[path]; t != nil {
			ours = append(ours, bronze.Topics(t.Cached())...)
		}
	}

	made, err := madeOf(ctx, own)
	if err != nil {
		return nil, err
	}
	if len(made) > 0 && isSubset(made, ours) {
		ours = made
	}

	for topic, former := range recorded {
		for _, f := range former {
			if slices.Contains(ours, f.Topic) {
				related = append(related, topic)
			} else if slices.Contains(ours, topic) {
				related = append(related, f.Topic)
				if f.Certain {
					certain = append(certain, f.Topic)
				}
			}
		}
	}

	relatives := partitionRelatives(recorded, slices.Concat(ours, certain))
	related = append(related, relatives...)
	var names []otherName

	paths := slices.Sorted(maps.Keys(all))
	for _, path := range paths {
		topics := bronze.Topics(all[path].Cached())
		if _, isGold := gold.Writer(all[path].Cached()); isGold || overlap(topics, ours) || !overlap(topics, related) {
			continue
		}

		name := otherName{bronze: all[path], topics: topics, followed: isSubset(topics, certain), partition: overlap(topics, relatives)}
		for _, other := range paths {
			if !slices.Contains(inputsOf(all[other]), path) {
				continue
			}

			made, err := madeOf(ctx, all[other])
			if err != nil {
				return nil, err
			}
			if len(made) == 0 || overlap(made, topics) {
				name.silver = append(name.silver, all[other])
			}
		}

		names = append(names, name)
	}

	return names, nil
}

// madeOf returns the topics whose changes a silver table has merged, or nil if they are not known. Its progress keys do not tell: with
// variables in its path, a table may have progress in all topics of its task.
func madeOf(ctx context.Context, t *delta.Table) (names []string, err error) {
	topics, err := topicsOf(ctx, t)
	for _, topic := range topics {
		names = append(names, topic.Name)
	}
	return names, err
}

// topicsOf is like madeOf, but also returns what the table knows about the topics.
func topicsOf(ctx context.Context, t *delta.Table) ([]mergestate.Topic, error) {
	s, err := t.Snapshot(ctx)
	if err != nil {
		return nil, err
	}
	at, ok := s.Txn(progress.Of(s, "").StateID())
	if !ok {
		return nil, nil
	}

	st, err := mergestate.NewStore(t.Bucket(), t.Path()).Peek(ctx, at)
	if err != nil {
		return nil, err
	}
	return st.Topics, nil
}

// isFormerTable reports whether a silver table certainly has the erasure's table under an earlier name.
func (sc *scope) isFormerTable(t *delta.Table) bool {
	return slices.ContainsFunc(sc.otherNames, func(name otherName) bool { return name.followed && slices.Contains(name.silver, t) })
}

// isFormerTopic reports whether a topic certainly has the erasure's table under an earlier name, and no other table.
func (sc *scope) isFormerTopic(topic string) bool {
	return slices.ContainsFunc(sc.otherNames, func(name otherName) bool { return name.followed && slices.Contains(name.topics, topic) })
}

// inOtherNames notes the tables with other names in which the rows may remain.
func (sr *search) inOtherNames(ctx context.Context) error {
	for _, name := range sr.sc.otherNames {
		inEvents := false
		if !name.followed {
			var err error
			inEvents, err = sr.eventsHaveKeys(ctx, name)
			if err != nil {
				return err
			}
		} else if !sr.found.Expired { // the events identify all rows
			continue
		}

		if inEvents && len(name.silver) == 0 {
			sr.miss("%s, %s: delete it with `sluice table drop`", name.bronze.Path(), name.relation())
		}

		for _, t := range name.silver {
			remains := inEvents
			err := admin.EachOrigin(ctx, t.Cached(), nil, func(_ *delta.Add, _ int64, o admin.Origin) {
				remains = remains || (has(sr.keys, o.Key) && !sr.found.hasEvent(o.Event))
			})
			if err != nil {
				return err
			}
			if remains || admin.KeyDefinition(t.Cached()) != admin.KeyDefinition(sr.own.Cached()) {
				sr.miss("%s and %s, %s: if so, erase the rows from %[1]s, too", t.Path(), name.bronze.Path(), name.relation())
			}
		}
	}

	return nil
}

// eventsHaveKeys reports whether the bronze table of another name has changes that have one of the keys, or cannot be told from those.
func (sr *search) eventsHaveKeys(ctx context.Context, name otherName) (found bool, err error) {
	sr.step("searching %s", name.bronze.Path())
	wanted := func(h fold.Hash) bool { return h.IsZero() || has(sr.keys, h) }
	o := bronze.SearchOptions{Key: func(r *connectors.Record) bool { return wanted(sr.recordKey(r)) }}
	for piece, err := range bronze.Search(ctx, name.bronze.Cached(), sr.dec, o) {
		if err != nil {
			return false, err
		}
		for i := range piece.Changes {
			c := &piece.Changes[i]
			if h, _ := sr.table.Of(c); !imageOf(c).IsZero() && wanted(h) {
				return true, nil
			}
		}
	}

	return false, nil
}

// miss notes a part of the lake in which the rows may remain.
func (sr *search) miss(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); !slices.Contains(sr.found.Missed, text) {
		sr.found.Missed = append(sr.found.Missed, text)
	}
}
