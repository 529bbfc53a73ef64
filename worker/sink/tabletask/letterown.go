package tabletask

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/deadletter"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/packed"
	"sluice.io/sluice/worker/sink/readmit"
	"sluice.io/sluice/worker/tableio"
)

// Without bronze, the dead letters have the only copy of their records in the lake, so a retry reads them there. It adds no row twice,
// because a Merger looks for the rows of each record that is below the table's offsets.

// retryFromLetters merges the wanted records of a topic that was read without bronze.
func (s *letterStates) retryFromLetters(ctx context.Context, gate *readmit.Gate, topic string, wanted deadletter.Set) error {
	passed, err := layout.Of(s.run.cfg, topic).PassedOffsets(layout.In(ctx, s.run.lake))
	if err != nil {
		return err
	}
	if len(passed) == 0 {
		return nil
	}

	s.retry.readsLetters = true
	defer func() { s.retry.readsLetters = false }()

	table, err := delta.Open(ctx, s.run.lake, deadletter.Path)
	if err != nil {
		return fmt.Errorf("open the dead letters: %w", err)
	}
	if err := s.refuseSplit(ctx, table.Cached(), topic, wanted); err != nil {
		return err
	}

	merge := s.newRetryMerge(func(ctx context.Context, packs []*packed.Pack) error {
		if err := gate.Confirm(ctx); err != nil {
			return err
		}
		return s.mergeLate(ctx, topic, packs)
	})

	from, to := wanted.Span()
	for l, err := range deadletter.Read(ctx, table.Cached(), topic, from, to) {
		if err != nil {
			return err
		}

		// A letter is stored before the offsets pass its record. Until then, merging it would move them past the records before it.
		place := deadletter.PlaceOf(l.Record)
		isRepeated := s.retry.found.Has(place) // a record may have a letter for each stage
		if !s.isWanted(l, wanted) || isRepeated || place.Offset >= passed[place.Partition] {
			continue
		}
		s.retry.found.Add(place)
		// An erasure has removed the content of this record, so there is nothing to merge.
		if l.Class == bronze.OpErased {
			continue
		}

		_, changes, err := gate.Readmit(ctx, l.Record)
		if err != nil {
			return err
		}
		if s.refused.Has(place) {
			continue
		}
		if err := merge.add(ctx, changes); err != nil {
			return err
		}
	}

	return merge.flush(ctx)
}

// isWanted reports whether a letter is among some, and is the connector's own or inherited. Another one may read another Kafka.
func (s *letterStates) isWanted(l connectors.DeadLetter, wanted deadletter.Set) bool {
	// The dead-letter index stores the states of dead letters, including the connectors from which this one has taken them over.
	former := s.index().Known(s.run.cfg.Name).State.Inherited[l.Record.Topic].From
	return wanted.Has(deadletter.PlaceOf(l.Record)) && (l.Connector == s.run.cfg.Name || slices.Contains(former, l.Connector))
}

// mergeLate merges retried changes of a topic without bronze into their tables.
func (s *letterStates) mergeLate(ctx context.Context, topic string, packs []*packed.Pack) error {
	run := s.run
	parts := splitByTable(layout.Of(run.cfg, topic), packs)
	for _, path := range slices.Sorted(maps.Keys(parts)) {
		if err := run.markTable(ctx, topic, path); err != nil {
			return err
		}

		table, err := run.tables.addWith(ctx, path, nil, run.cfg.ForTopics(topic))
		if err != nil {
			return err
		}
		if err := table.open(ctx); err != nil {
			return err
		}

		// The table waits for an operator, or keeps its former configuration until a rebuild replaces it.
		if table.isBlocked() || table.former != nil {
			s.refusePacks(parts[path], path+" does not fit the configuration: its notice has the fix")
			continue
		}

		// A retry moves no offset, so its commit moves a counter of its own, which only one owner can advance from a given value (D2).
		progressKey := lettersKey("")
		if err := table.merge(ctx, batchesOf(progressKey, nextRetryVersion(table.merger.Progress(progressKey)), parts[path])); err != nil {
			return err
		}
	}

	return nil
}

func (s *letterStates) refusePacks(packs []*packed.Pack, reason string) {
	for _, pack := range packs {
		for _, c := range pack.All() {
			s.refuseRecord(c.Record, reason, reason)
		}
	}
}

// splitByTable groups the changes of a topic by the paths of their tables.
func splitByTable(topic layout.Topic, packs []*packed.Pack) map[string][]*packed.Pack {
	if !topic.HasManyTables() {
		return map[string][]*packed.Pack{topic.Path(): packs}
	}

	parts := map[string][]*packed.Pack{}
	for _, pack := range packs {
		indexes := map[string][]int{}
		for i, c := range pack.All() {
			if c.Source != nil {
				path := topic.TableOf(c)
				indexes[path] = append(indexes[path], i)
			}
		}

		for path, at := range indexes {
			parts[path] = append(parts[path], pack.Part(at))
		}
	}

	return parts
}

// markTable lists one of a topic's many tables in its offsets table, as a partition task does for those that it writes.
func (run *tableRun) markTable(ctx context.Context, topic, path string) error {
	if !layout.Of(run.cfg, topic).HasManyTables() {
		return nil
	}
	offsets, err := run.env.Runner.Tables.Open(ctx, run.lake, run.cfg.OffsetsTable(topic))
	if err != nil {
		return err
	}

	mark := layout.Of(run.cfg, topic).Mark(path)
	if _, isListed := offsets.Cached().Txn(mark); isListed {
		return nil
	}

	_, err = run.env.Runner.Tables.Append(ctx, offsets, tableio.Append{
		Steps: []tableio.Step{{App: mark, From: -1, To: 0}},
		Info:  delta.CommitInfo{Operation: "RETRY"},
	})
	if errors.Is(err, tableio.ErrLost) { // a partition task has listed it
		return nil
	}
	return err
}

// refuseSplit refuses the wanted records of which a table has refused some events, and may have the others. Rows do not tell which.
//
// If a record was split into three events and the table has refused one, the two rows have the same event ID. A retry could not tell which
// event is missing.
func (s *letterStates) refuseSplit(ctx context.Context, table *delta.Snapshot, topic string, wanted deadletter.Set) error {
	if !s.run.cfg.For(topic).SplitsRecords() {
		return nil
	}

	from, to := wanted.Span()
	for l, err := range deadletter.Read(ctx, table, topic, from, to) {
		if err != nil {
			return err
		}

		if s.isWanted(l, wanted) && l.Stage == connectors.StageApply && l.Class != bronze.OpErased {
			const reason = "the table may have some of the events of this record already: send the others again, and dismiss the dead letter"
			s.refuseRecord(l.Record, reason, reason)
		}
	}

	return nil
}
