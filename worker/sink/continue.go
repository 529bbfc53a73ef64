package sink

import (
	"context"
	"maps"
	"slices"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/takeover"
)

// This file has the checks for a sink that continues another writer's table (silver.continue). Package takeover does the work.

func (s *connector) continuation() takeover.Sink {
	return takeover.Sink{Config: s.Sink, Defaults: s.defaults}
}

func (s *connector) continues(topic string) bool {
	_, continues := s.For(topic).Continues()
	return continues
}

// checkContinuations says what silver.continue would do. If the lake or the broker cannot be opened, another check reports that.
func (r *review) checkContinuations(ctx context.Context) (problems []config.Problem) {
	checker := r.continuation()
	for _, path := range slices.Sorted(maps.Keys(r.byPath)) {
		topics := slices.DeleteFunc(slices.Clone(r.byPath[path]), func(topic string) bool { return !r.continues(topic) })
		if len(topics) == 0 || r.lake == nil {
			continue
		}

		client, err := r.node.Kafka(ctx, r.ConsumerOverride)
		if err != nil {
			break
		}
		problems = append(problems, checker.Check(ctx, r.lake, client, topics)...)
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
	starts, err := takeover.Starts(ctx, lake, s.For(topic), topic)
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
