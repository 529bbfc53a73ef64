package takeover

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"uuid"

	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/layout"
)

// This file decides where Sluice starts to read when it continues another writer's table. Offsets are *given* if the user has set them.
// They are then in the topic's progress table.

// byTopic has the next offsets of the partitions of some topics.
type byTopic map[string]map[int32]int64

// offsets says where the old writer has stopped, in every partition.
type offsets struct {
	topics map[string]lakeformat.TakeoverTopic
	// source says where they come from.
	source   string
	areGiven bool
}

// String lists the first offsets as TOPIC:PARTITION=OFFSET.
func (o offsets) String() string {
	const limit = 50
	var items []string
	for _, name := range slices.Sorted(maps.Keys(o.topics)) {
		next := o.topics[name].Offsets
		for _, p := range slices.Sorted(maps.Keys(next)) {
			items = append(items, fmt.Sprintf("%s:%d=%d", name, p, next[p]))
		}
	}

	if len(items) > limit {
		items = append(items[:limit], fmt.Sprintf("and %d more", len(items)-limit))
	}
	return strings.Join(items, ", ")
}

func sameOffsets(a, b map[string]lakeformat.TakeoverTopic) bool {
	return maps.EqualFunc(a, b, func(s, t lakeformat.TakeoverTopic) bool { return s.ID == t.ID && maps.Equal(s.Offsets, t.Offsets) })
}

// needOffsets returns the refusal for offsets that Sluice cannot find out by itself.
func (h *handover) needOffsets(format string, args ...any) error {
	return &refusal{
		needsOffsets: true,
		reason: fmt.Sprintf(format, args...) + ". Stop the connector or create it stopped, set the offset " +
			"that follows the table's last record in every partition with sluice connector offsets set, and resume it",
	}
}

// findOffsets returns the offsets of the old writer, or those that the user has set instead.
func (h *handover) findOffsets(ctx context.Context, tables []*oldTable) (offsets, error) {
	topics, err := h.kafka.Topics(ctx, h.topics...)
	if err != nil {
		return offsets{}, err
	}
	given, err := h.givenOffsets(ctx, topics)
	if err != nil {
		return offsets{}, err
	}

	var groups []string
	if tables[0].iceberg != nil {
		groups, err = h.stoppedGroups(ctx, tables)
		if err != nil {
			return offsets{}, err
		}
	}

	// If the user has set an offset for every partition, the old writer's are not needed. Otherwise Iceberg's sink has them in its consumer
	// group, and a Delta writer in the table.
	found := offsets{topics: map[string]lakeformat.TakeoverTopic{}}
	unset := firstUnset(topics, given)
	var stored byTopic
	switch {
	case len(topics) > 0 && unset == "":
		found.source = "the offsets that you have set"
		found.areGiven = true
	case tables[0].iceberg != nil:
		var sink oldSink
		sink, err = h.findSink(ctx, groups, tables, topics)
		found.source = "the offsets of the group " + sink.group
		stored = sink.offsets
	default:
		found.source = "the offsets in the table"
		stored, err = h.tableOffsets(tables[0], topics)
	}

	if refused, ok := errors.AsType[*refusal](err); ok && refused.needsOffsets && unset != "" {
		refused.reason += ". The first partition whose offset you have not set is " + unset
	}
	if err != nil {
		return offsets{}, err
	}

	for _, t := range topics {
		next, err := h.complete(ctx, t.Name, stored[t.Name], given[t.Name])
		if err != nil {
			return offsets{}, err
		}
		found.topics[t.Name] = lakeformat.TakeoverTopic{ID: t.ID, Offsets: next}
	}

	return found, nil
}

// firstUnset returns the first partition without an offset as TOPIC/PARTITION, or "" if all have one.
func firstUnset(topics []kafka.Topic, given byTopic) string {
	for _, t := range topics {
		for partition := range t.Partitions {
			if _, isSet := given[t.Name][partition]; !isSet {
				return fmt.Sprintf("%s/%d", t.Name, partition)
			}
		}
	}
	return ""
}

// complete returns an offset for each partition of a topic. One that the user has given overrides the one that the old writer has stored.
// The old writer has read nothing from a partition that has neither.
//
// With stored {0: 500, 1: 300} and given {1: 320}, partition 0 continues at 500, partition 1 at 320, and partition 2 at its first record.
func (h *handover) complete(ctx context.Context, topic string, stored, given map[int32]int64) (map[int32]int64, error) {
	logs, err := h.kafka.AllOffsets(ctx, topic)
	if err != nil {
		return nil, err
	}

	next := map[int32]int64{}
	for p, log := range logs {
		next[p] = log.Start
		if offset, ok := stored[p]; ok {
			next[p] = offset
		}
		if offset, ok := given[p]; ok {
			next[p] = offset
		}

		if next[p] < log.Start || next[p] > log.End {
			return nil, h.needOffsets("the old writer stopped at offset %d in partition %d of %s, but Kafka has the offsets from %d to %d, so "+
				"records are missing or the topic was replaced", next[p], p, topic, log.Start, log.End)
		}
	}

	return next, nil
}

// givenOffsets returns the offsets that the user has set. It refuses a connector that has read a topic before, since the same records
// would then become rows again.
func (h *handover) givenOffsets(ctx context.Context, topics []kafka.Topic) (byTopic, error) {
	given := byTopic{}
	for _, topic := range topics {
		// A connector without bronze goes on from the bronze table that it has had.
		for _, path := range slices.Compact([]string{h.cfg.BronzeTable(topic.Name), h.cfg.ProgressTable(topic.Name)}) {
			next, err := h.givenIn(ctx, path, topic.Name)
			if err != nil {
				return nil, err
			}
			given[topic.Name] = next
		}
	}

	return given, nil
}

// givenIn is like givenOffsets for one table, which need not exist.
func (h *handover) givenIn(ctx context.Context, path, topic string) (map[int32]int64, error) {
	t, err := layout.In(ctx, h.lake)(path)
	if t == nil {
		return nil, err
	}
	if path != h.cfg.ProgressTable(topic) && !slices.Contains(bronze.Writers(t, topic), h.cfg.Name) {
		return nil, nil
	}

	hasRead, err := hasRead(ctx, t)
	if err != nil {
		return nil, err
	}
	if hasRead {
		return nil, refusef("the topic %s has already been read into %s, or its offsets there were moved back, so records could be stored "+
			"twice: delete the connector, remove that table with sluice table drop, and begin again", topic, path)
	}
	return bronze.KafkaOffsets(t, h.cfg.Name, topic), nil
}

// hasRead reports whether anything but a request to set offsets has moved the progress in a table. If the first commits have expired, that
// cannot be ruled out, so the answer is yes.
func hasRead(ctx context.Context, s *delta.Snapshot) (bool, error) {
	for commit, err := range s.Table().Commits(ctx, 0, s.Version) {
		if errors.Is(err, delta.ErrVersionNotFound) {
			return true, nil
		}
		if err != nil {
			return false, err
		}

		isSet := commit.CommitInfo != nil && commit.CommitInfo.Operation == "SKIP OFFSETS"
		if len(commit.Txns) > 0 && !isSet {
			return true, nil
		}
	}

	return s.NumFiles() > 0, nil
}

// sparkBatch returns the last batch of the Spark stream that has last written to a Delta table. The name of its txn is a UUID.
func (t *oldTable) sparkBatch() (batch int64, found bool) {
	if t.delta == nil {
		return 0, false
	}

	newest := int64(-1)
	for txn := range t.delta.Txns() {
		if _, err := uuid.Parse(txn.AppID); err == nil && txn.LastUpdated > newest {
			batch, newest = txn.Version, txn.LastUpdated
		}
	}
	return batch, newest >= 0
}

// ingestTxn matches the txn in which kafka-delta-ingest stores the last offset that it has written from a partition.
//
// A txn is a named counter in a Delta log. The name ingest-3 with the value 499 means that partition 3 continues at offset 500.
var ingestTxn = regexp.MustCompile(`^(.+)-(\d{1,9})$`)

// tableOffsets returns the offsets in a Delta table.
func (h *handover) tableOffsets(t *oldTable, topics []kafka.Topic) (byTopic, error) {
	if batch, isOfSpark := t.sparkBatch(); isOfSpark {
		return nil, h.needOffsets("%s was written by a Spark stream up to its batch %d, whose offsets are in the file offsets/%[2]d of its "+
			"checkpoint", t.name, batch)
	}

	next, applications := map[int32]int64{}, map[string]bool{}
	for txn := range t.delta.Txns() {
		match := ingestTxn.FindStringSubmatch(txn.AppID)
		if match == nil {
			return nil, h.needOffsets("%s was written by %q, whose offsets Sluice cannot read", t.name, txn.AppID)
		}

		partition, _ := strconv.ParseInt(match[2], 10, 32) // Nine digits fit.
		next[int32(partition)] = txn.Version + 1
		applications[match[1]] = true
	}

	switch {
	case len(next) == 0 && len(t.files) == 0:
		return nil, nil

	// The txns do not name a topic, so they are unambiguous only with one application and one topic that has all their partitions.
	case len(applications) != 1 || len(topics) != 1 || slices.Max(slices.Collect(maps.Keys(next))) >= topics[0].Partitions:
		return nil, h.needOffsets("%s does not have the offsets of one writer in the partitions of %s", t.name, strings.Join(h.topics, ", "))
	}
	return byTopic{topics[0].Name: next}, nil
}
