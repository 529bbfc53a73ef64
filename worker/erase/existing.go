package erase

import (
	"context"
	"maps"
	"slices"

	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/privacy/bans"
	"sluice.io/sluice/worker/privacy/scrub"
	"sluice.io/sluice/worker/silver/lifecycle"
	"sluice.io/sluice/worker/silver/table/record"
)

// addExisting adds the source tables that the silver tables of the lake have rows of. Silver knows them even if their events have expired.
func (cs *columnSearch) addExisting(ctx context.Context) error {
	for _, topic := range cs.sc.topics { // If their ban is lifted, they must not get it back from a table that has inherited it.
		for _, table := range slices.Sorted(maps.Keys(cs.found.Layouts)) {
			cs.existing.Add(topic, table)
		}
	}

	for _, t := range cs.sc.otherTables {
		topics, err := topicsOf(ctx, t.silver)
		if lifecycle.IsDamage(err) { // the damage of another table must not stop an erasure
			continue
		}
		if err != nil {
			return err
		}

		hasSeveral := t.silver.Cached().Schema().Index(lakeformat.ColSource) >= 0
		for _, topic := range topics {
			source := record.SourceOf(topic.Table)
			cs.existing.Add(topic.Name, scrub.TableName(source))
			isUnknown := hasSeveral || topic.Mixed || !hasDatabase(source)
			if isUnknown && !slices.Contains(cs.sc.topics, topic.Name) { // the search has read the events of its own topics
				cs.existing.Add(topic.Name, bans.AnyTable)
			}
		}
	}

	for _, topic := range slices.Sorted(maps.Keys(cs.sc.allTopics)) {
		if cs.existing[topic] == nil && !slices.Contains(cs.sc.topics, topic) {
			cs.existing.Add(topic, bans.AnyTable)
			cs.unmerged = append(cs.unmerged, topic)
		}
	}
	return nil
}
