package sink

import (
	"context"
	"maps"
	"slices"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/rollback"
	"sluice.io/sluice/worker/internal/class"
	"sluice.io/sluice/worker/internal/sink/continuation"
)

// This file has the checks for a sink that continues another writer's table (silver.continue). Package continuation does the work.

// Check implements class.Checker.
func (s *connector) Check(ctx context.Context, n class.Node) []config.Problem {
	problems := s.checkTables(ctx, n)
	if slices.ContainsFunc(problems, func(p config.Problem) bool { return !p.Note }) {
		return problems
	}
	return append(problems, s.checkContinuations(ctx, n)...)
}

func (s *connector) continuation() continuation.Sink {
	return continuation.Sink{Config: s.Sink, Defaults: s.defaults}
}

func (s *connector) continues(topic string) bool {
	_, continues := s.For(topic).Continues()
	return continues
}

// checkContinuations says what silver.continue would do. If the lake or the broker cannot be opened, another check reports that.
func (s *connector) checkContinuations(ctx context.Context, n class.Node) (problems []config.Problem) {
	if !s.continues("") && !slices.ContainsFunc(s.Overridden(), s.continues) {
		return nil
	}
	lake, err := n.Lake(ctx, s.LakeURL)
	if err != nil {
		return nil
	}

	client, err := n.Kafka(ctx, s.ConsumerOverride)
	if err != nil {
		return nil
	}

	byPath := map[string][]string{}
	topics, _ := s.topicsToCheck(ctx, n, nil) // checkTables reports unknown topics.
	for _, topic := range topics {
		if s.continues(topic) {
			byPath[s.SilverTable(topic)] = append(byPath[s.SilverTable(topic)], topic)
		}
	}

	checker := s.continuation()
	checker.Rollback = rollback.WindowOf(n.Cluster)
	for _, path := range slices.Sorted(maps.Keys(byPath)) {
		problems = append(problems, checker.Check(ctx, lake, client, byPath[path])...)
	}
	return problems
}

// keepAfterSwitch refuses offsets of a topic that lie before those at which its table has continued another. An offset that is removed
// goes back only that far.
//
// If the old writer stopped at offset 500, a reset to 400 would store 100 records again, since its rows do not show their offsets.
func (s *connector) keepAfterSwitch(ctx context.Context, n class.Node, offsets []class.Offset) error {
	topic := offsets[0].Topic
	if !s.For(topic).Appends() { // The table counts, since silver.continue may have been removed.
		return nil
	}

	lake, err := n.Lake(ctx, s.LakeURL)
	if err != nil {
		return err
	}
	starts, err := continuation.Starts(ctx, lake, s.For(topic), topic)
	if err != nil {
		return err
	}

	for i := range offsets {
		o := &offsets[i]
		start, hasStart := starts[o.Partition]
		// A negative offset is the request to remove the stored one.
		if hasStart && o.Next < 0 {
			o.Next = start
		}
		if hasStart && o.Next < start {
			return class.Invalidf("the records before offset %d in partition %d of %s are in the table that was continued, and would be stored "+
				"twice: choose that offset or a later one", start, o.Partition, topic)
		}
	}

	return nil
}
