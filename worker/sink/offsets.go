package sink

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/tableio"
)

// bronzeOf opens the bronze tables of a connector, or the offsets tables in their place, by topic.
func (s *connector) bronzeOf(ctx context.Context, n class.Node) (map[string]*delta.Snapshot, error) {
	topics, err := s.topicsOf(ctx, n)
	if err != nil {
		return nil, err
	}

	out := map[string]*delta.Snapshot{}
	for _, topic := range topics {
		snap, err := layout.Of(s.Sink, topic).Progress(s.opener(ctx, n))
		if err != nil {
			return nil, err
		}
		if snap != nil {
			out[topic] = snap
		}
	}

	return out, nil
}

// topicsOf returns the topics that a connector reads, or would read if it ran. The cluster knows them for running
// connectors. A stopped one may never have run with its current configuration, but tables may have its progress from
// before it was deleted and created again.
func (s *connector) topicsOf(ctx context.Context, n class.Node) ([]string, error) {
	if s.TopicsRegex == "" {
		return s.Topics, nil
	}
	var known []string
	for _, t := range n.Cluster.Topics(s.Name) {
		if s.Reads(t.Name) {
			known = append(known, t.Name)
		}
	}

	if s.agreed.Target != cluster.TargetStopped && len(known) > 0 {
		return known, nil
	}
	cl, err := n.Kafka(ctx, s.ConsumerOverride)
	var found []kafka.Topic
	if err == nil {
		found, err = cl.MatchingTopics(ctx, s.TopicsRegex)
	}

	if err != nil {
		if len(known) > 0 {
			return known, nil
		}
		return nil, fmt.Errorf("find the topics that match topics.regex %q: %w", s.TopicsRegex, err)
	}

	for _, t := range found {
		if s.Reads(t.Name) && !slices.Contains(known, t.Name) {
			known = append(known, t.Name)
		}
	}
	return known, nil
}

// Offsets implements class.OffsetReader.
func (s *connector) Offsets(ctx context.Context, n class.Node) ([]class.Offset, error) {
	tables, err := s.bronzeOf(ctx, n)
	if err != nil {
		return nil, err
	}

	var out []class.Offset
	for topic, snap := range tables {
		leading, err := layout.Of(s.Sink, topic).LeadingOffsets(s.opener(ctx, n))
		if err != nil {
			return nil, err
		}
		for partition, next := range bronze.CursorsWith(snap, s.Name, topic, leading) {
			out = append(out, class.Offset{Topic: topic, Partition: partition, Next: next})
		}
	}

	slices.SortFunc(out, func(a, b class.Offset) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	return out, nil
}

// Move implements class.OffsetMover, with one commit for each topic. A higher offset moves the progress, and records the records in between
// as a gap. Any other stores a reset, which the partition's next task carries out.
func (s *connector) Move(ctx context.Context, n class.Node, to []class.Offset) error {
	tables, err := s.bronzeOf(ctx, n)
	if err != nil {
		return err
	}
	if err := s.catchUp(ctx, n, tables); err != nil {
		return err
	}

	cl, err := n.Kafka(ctx, s.ConsumerOverride)
	if err != nil {
		return err
	}

	byTopic := map[string][]class.Offset{}
	for _, o := range to {
		byTopic[o.Topic] = append(byTopic[o.Topic], o)
	}
	topics := slices.Sorted(maps.Keys(byTopic))

	// All are checked before one is moved.
	var rewound []string
	for _, topic := range topics {
		if !s.Reads(topic) {
			return class.Invalidf("connector %s does not read topic %s", s.Name, topic)
		}

		back, err := s.checkMove(ctx, n, cl, tables[topic], byTopic[topic])
		if err != nil {
			return err
		}
		if back {
			rewound = append(rewound, topic)
		}
	}

	if len(rewound) > 0 {
		if err := s.prepareReset(ctx, n, tables, rewound); err != nil {
			return err
		}
	}

	for _, topic := range topics {
		if err := s.moveTopic(ctx, n, topic, tables[topic], byTopic[topic]); err != nil {
			return err
		}
		if err := s.confirmSameTopic(ctx, tables[topic], topic, to); err != nil {
			return err
		}
	}

	if len(rewound) > 0 {
		return s.restartIfResumed(ctx, n)
	}
	return nil
}

// checkMove checks the new offsets of one topic, and replaces their times with offsets. It reports whether any of them goes back. table is
// nil if the topic has no bronze table yet.
func (s *connector) checkMove(ctx context.Context, n class.Node, cl *kafka.Client, table *delta.Snapshot, offsets []class.Offset) (
	back bool, err error) {
	topic := offsets[0].Topic
	var progress map[int32]int64
	if table != nil {
		progress = bronze.KafkaOffsets(table, s.Name, topic)
	}
	goesBack := func(o class.Offset) bool {
		from, read := progress[o.Partition]
		return read && o.Next < from
	}

	ends, err := class.EndsOf(ctx, cl, topic)
	if i := slices.IndexFunc(offsets, goesBack); i >= 0 && errors.Is(err, kafka.ErrDirect) {
		o := offsets[i]
		return false, &class.BackwardError{Connector: s.Name, Topic: topic, Partition: o.Partition, From: progress[o.Partition], To: o.Next}
	}
	if err != nil {
		return false, err
	}

	for i := range offsets {
		o := &offsets[i]
		log, exists := ends[o.Partition]
		switch {
		case !exists && o.Next < 0 && o.Time.IsZero() && goesBack(*o): // an offset can be removed although its topic is gone
		case len(ends) == 0:
			return false, class.Invalidf("the broker has no topic %s", topic)
		case !exists:
			return false, class.Invalidf("topic %s has %d partitions, so there is no partition %d", topic, len(ends), o.Partition)
		case !o.Time.IsZero():
			o.Next, err = cl.OffsetAt(ctx, topic, o.Partition, o.Time)
			if err != nil {
				return false, err
			}
		case o.Next > log.End:
			return false, class.Invalidf("partition %d of %s ends at %d, so reading cannot start at %d", o.Partition, topic, log.End, o.Next)
		}
	}

	if table != nil {
		keepAfterCopies(table, offsets, ends)
	}
	if err := s.keepAfterSwitch(ctx, n, offsets); err != nil {
		return false, err
	}
	return slices.ContainsFunc(offsets, goesBack), nil
}

// createBronze returns the bronze table of a topic, which it creates unless another writer was faster.
func (s *connector) createBronze(ctx context.Context, n class.Node, topic string) (*delta.Snapshot, error) {
	lake, err := n.Lake(ctx, s.LakeURL)
	if err != nil {
		return nil, err
	}

	table, err := layout.Of(s.Sink, topic).CreateProgress(ctx, lake)
	if err != nil {
		return nil, err
	}
	return n.Snapshot(ctx, s.LakeURL, table.Path())
}

// moveTopic commits the new offsets of a topic. snap is the version of its bronze table that was checked, or nil if there was none.
func (s *connector) moveTopic(ctx context.Context, n class.Node, topic string, snap *delta.Snapshot, offsets []class.Offset) (err error) {
	if snap == nil {
		snap, err = s.createBronze(ctx, n, topic)
		if err != nil {
			return err
		}
	}

	var steps []tableio.Step
	resets := map[int32]int64{}
	progress := bronze.KafkaOffsets(snap, s.Name, topic)

	info := delta.CommitInfo{Operation: "SKIP OFFSETS", OperationParameters: map[string]string{}}
	for _, o := range offsets {
		from, read := progress[o.Partition]
		if read && o.Next < from {
			resets[o.Partition] = o.Next
			info.Operation = "RESET OFFSETS"
		} else {
			skip, err := s.skipSteps(ctx, n, snap, o)
			if err != nil {
				return err
			}
			steps = append(steps, skip...)
		}

		target := strconv.FormatInt(o.Next, 10)
		if o.Next < 0 {
			target = "none"
		}
		info.OperationParameters[strconv.Itoa(int(o.Partition))] = fmt.Sprintf("%d to %s", from, target)
	}

	steps = append(steps, bronze.ResetSteps(snap, topic, resets)...)
	if len(steps) == 0 {
		return nil
	}
	c := snap.Table().NewCommit(snap)
	for _, step := range steps {
		c.Progress(step.App, step.From, step.To)
	}

	c.Info(info)
	out := c.Do(ctx)
	if out.Kind != delta.Committed {
		return fmt.Errorf("move the offsets of %s: %w", topic, out.Err)
	}
	ReportGaps(n.Cluster.Reporter(s.Name, s.agreed.Version), s.Sink, out.Snapshot, topic, n.Cluster.Connectors)
	return nil
}

// skipSteps returns the steps that make a partition continue at an offset that is not below its progress.
func (s *connector) skipSteps(ctx context.Context, n class.Node, snap *delta.Snapshot, o class.Offset) ([]tableio.Step, error) {
	if o.Next < 0 {
		return nil, nil // the partition has no offset that could be removed
	}
	p, err := bronze.ProgressOf(snap, s.Name, o.Topic, "", o.Partition)
	if err != nil {
		return nil, err
	}

	steps := bronze.WithdrawResetSteps(snap, o.Topic, o.Partition)
	next := p.Base + o.Next
	if next == p.Next {
		return steps, nil
	}

	steps = append(steps, p.Steps(next)...)
	if p.Next < 0 && s.continues(o.Topic) { // The table that is continued has the earlier records.
		return steps, nil
	}

	loses, err := s.skipLoses(ctx, n, p, o)
	if err != nil {
		return nil, err
	}
	if !loses {
		return steps, nil
	}

	gap := bronze.Gap{Topic: o.Topic, Partition: o.Partition, From: max(p.Next, p.Base), End: next}
	gap.OfCopies, err = s.skipsCopies(ctx, n, snap, p, o)
	return append(steps, gap.Steps(snap, time.Now())...), err
}
