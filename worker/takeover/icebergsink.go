package takeover

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/lake/iceberg/foreign"
)

// This file finds the offsets at which Iceberg's sink for Kafka Connect has stopped. Those of its consumer group count only if the tables
// have all records before them. Where that cannot be shown, needOffsets asks the user to set the offsets.

// oldSink is the Iceberg sink that has filled some tables.
type oldSink struct {
	control, group string
	// offsets are those of the group.
	offsets byTopic
}

// stoppedGroups returns the configured group and those that the tables' snapshots name, so the connector may have another name now. It
// refuses while any of their sinks is running.
func (h *handover) stoppedGroups(ctx context.Context, tables []*oldTable) ([]string, error) {
	control, configured := h.cfg.IcebergControl()
	groups := []string{configured}
	for _, t := range tables {
		before := len(groups)
		// A table's snapshots record how far each sink had read its control topic, under the key CONTROL_TOPIC.GROUP.
		for _, key := range slices.Sorted(maps.Keys(t.commits)) {
			if group, ok := strings.CutPrefix(key, control+"."); ok {
				groups = append(groups, group)
			}
		}

		if len(t.commits) > 0 && len(groups) == before {
			return nil, refusef("%s was written with the control topic and the group %s: set iceberg.control.topic as in the old sink",
				t.name, slices.Min(slices.Collect(maps.Keys(t.commits))))
		}
	}

	slices.Sort(groups)
	groups = slices.Compact(groups)
	for _, group := range groups {
		for _, name := range []string{group, group + coordinatorSuffix} { // Tabular's sink has members only in the second.
			members, err := h.kafka.GroupMembers(ctx, name)
			if err != nil {
				return nil, err
			}
			if members > 0 {
				return nil, refusef("the consumer group %s has members, so the old sink is still running: stop it first, with "+
					"PUT /connectors/NAME/stop. A paused sink stays in its group", name)
			}
		}
	}

	return groups, nil
}

// coordinatorSuffix ends the name of the group with which a sink's coordinator reads the control topic.
const coordinatorSuffix = "-coord"

// findSink returns the one of some groups that has offsets for the topics, provided that the tables have all records before them. The
// tables were read first, so they cannot be ahead of the group. The control topic is read last, so it shows what the group is ahead by.
func (h *handover) findSink(ctx context.Context, groups []string, tables []*oldTable, topics []kafka.Topic) (oldSink, error) {
	sink := oldSink{offsets: byTopic{}}
	sink.control, sink.group = h.cfg.IcebergControl()

	for _, group := range groups {
		for _, t := range topics {
			next, err := h.kafka.CommittedOffsets(ctx, group, t.Name)
			switch {
			case errors.Is(err, kafka.ErrMirrored):
				return sink, h.needOffsets("a connector of Sluice has overwritten the offsets of the group %s", group)
			case err != nil:
				return sink, err
			case len(next) == 0:
			case len(sink.offsets) > 0 && group != sink.group:
				return sink, h.needOffsets("both %s and %s have offsets for the topics", sink.group, group)
			default:
				sink.group = group
				sink.offsets[t.Name] = next
			}
		}
	}

	if slices.ContainsFunc(tables, func(t *oldTable) bool { return len(t.files) > 0 }) {
		if err := h.checkAllTopicsRead(ctx, sink, topics); err != nil {
			return sink, err
		}
	}
	if len(sink.offsets) == 0 {
		return sink, nil
	}
	return sink, h.checkControlTopic(ctx, sink, tables)
}

// checkAllTopicsRead refuses a topic that has had records, and for which the group has no offsets. Another sink may have stored them.
func (h *handover) checkAllTopicsRead(ctx context.Context, sink oldSink, topics []kafka.Topic) error {
	for _, t := range topics {
		if sink.offsets[t.Name] != nil {
			continue
		}
		logs, err := h.kafka.AllOffsets(ctx, t.Name)
		if err != nil {
			return err
		}

		if slices.ContainsFunc(slices.Collect(maps.Values(logs)), func(log kafka.Offsets) bool { return log.End > 0 }) {
			return h.needOffsets("the consumer group %s has no offsets for %s, because they have expired, or the old sink had another group "+
				"(iceberg.connect.group-id) or other topics", sink.group, t.Name)
		}
	}

	return nil
}

// checkControlTopic refuses if the sink has written files that it has not added to their table.
//
// The sink's workers commit their offsets when they announce their files on the control topic, and its coordinator adds those files to the
// table later. If the sink stops in between, the group may be at offset 600 while the table ends at 500. Continuing at 600 would lose 100
// records.
func (h *handover) checkControlTopic(ctx context.Context, sink oldSink, tables []*oldTable) error {
	logs, err := h.kafka.AllOffsets(ctx, sink.control)
	if errors.Is(err, kafka.ErrUnknownTopic) {
		return h.needOffsets("the control topic %s is gone, without which the group %s may be ahead of the table", sink.control, sink.group)
	}
	if err != nil {
		return err
	}

	// The coordinator moves these offsets after it has committed to all tables, also to those that got no files.
	coordinated, err := h.kafka.CommittedOffsets(ctx, sink.group+coordinatorSuffix, sink.control)
	if err != nil {
		return err
	}

	for p, log := range logs {
		// Find the first event that each table may lack. One scan from the lowest of these offsets then serves all tables.
		from, first := map[string]int64{}, log.End
		for _, t := range tables {
			offset, isKnown := t.commits[sink.control+"."+sink.group][p]
			if !isKnown || offset < log.Start {
				offset = coordinated[p]
			}
			if offset < log.Start || offset > log.End {
				return h.needOffsets("the control topic %s has lost the events since the last commit to %s, so the group %s may be ahead of it",
					sink.control, t.name, sink.group)
			}

			from[strings.ToLower(t.name)] = offset
			first = min(first, offset)
		}

		check := func(events []connectors.Record) error {
			h.moved()
			return sink.checkEvents(events, from)
		}
		if err := h.kafka.Scan(ctx, sink.control, p, first, log.End, check); err != nil {
			return err
		}
	}

	return nil
}

// checkEvents refuses an event with files that a table lacks. from has the first offset that counts for each table, by its name in lower
// case.
func (sink oldSink) checkEvents(events []connectors.Record, from map[string]int64) error {
	for _, e := range events {
		written, err := foreign.ParseControlEvent(e.Value)
		if err != nil {
			return refusef("the record at offset %d in partition %d of %s is no event of the Iceberg sink: check iceberg.control.topic",
				e.Offset, e.Partition, sink.control)
		}

		first, isContinued := from[strings.ToLower(written.Table)]
		if isContinued && e.Offset >= first && written.Group == sink.group && written.Rows > 0 {
			return refusef("the consumer group %s is ahead of %s: the control topic %s lists files with %d rows at offset %d of partition %d, "+
				"which the table lacks. Run the old sink until it has committed to the table, and stop it again", sink.group, written.Table,
				sink.control, written.Rows, e.Offset, e.Partition)
		}
	}

	return nil
}
