package source

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/source/checkpoint"
)

// HasProgress reports whether a checkpoint contains progress. One that only records an owner or a move does not.
func HasProgress(c checkpoint.Checkpoint) bool { return c.Records[headKey] != nil }

// TopicsOf returns the sorted topics to which a direct source has written or would write. Those of tables that are gone are among them,
// since the tables may return.
func TopicsOf(c checkpoint.Checkpoint, name string) ([]string, error) {
	p, err := progressIn(c, name)
	if err != nil {
		return nil, err
	}

	topics := slices.Collect(maps.Keys(c.Topics))
	for _, t := range p.tables {
		topics = append(topics, t.Topic)
	}
	slices.Sort(topics)
	return slices.Compact(topics), nil
}

// OrderMissingCopies changes a checkpoint so that each table is copied whose bronze lacks records that were sent before it. now has the
// present bronze tables by topic. A direct source does the same whenever it starts, but a source with a broker cannot.
func OrderMissingCopies(c *checkpoint.Checkpoint, o *capture.Options, now map[string][]checkpoint.Bronze) error {
	p, err := progressIn(*c, o.Name)
	if err != nil {
		return err
	}

	for id, state := range p.tables {
		before, sent := c.Topics[state.Topic]
		sink := incomplete(now[state.Topic], before)
		if !sent || state.Gone || sink == "" {
			continue
		}

		t := table{tableState: state}
		why := "its bronze table in sink " + sink + " is new, or has lost records"
		if o.SnapshotMode != capture.NoData || t.Copy != "" {
			t.restartCopy(why)
		} else {
			t.Stale = why
		}

		record := tableRecord(id, &t.tableState)
		c.Records[string(record.Key)] = record.Value
		c.Topics[state.Topic] = now[state.Topic]
	}

	return nil
}

// PendingCopies returns a sentence for each table that a checkpoint orders to be copied, sorted by table.
func PendingCopies(c checkpoint.Checkpoint, name string) (sentences []string, err error) {
	p, err := progressIn(c, name)
	if err != nil {
		return nil, err
	}
	for _, id := range slices.SortedFunc(maps.Keys(p.tables), capture.TableID.Compare) {
		if t := p.tables[id]; t.Copy != "" && !t.Gone {
			sentences = append(sentences, fmt.Sprintf("Source %s still has to copy %s, because %s.", name, id, t.Copy))
		}
	}

	return sentences, nil
}

// PrepareImport creates the topics of a direct source in Kafka, and returns an error if Kafka has records of another source under their
// names. It stores no progress, so the direct source may still run.
func PrepareImport(ctx context.Context, c Config, from checkpoint.Checkpoint) error {
	return importInto(ctx, c, from, func(Writer, *progress, *progress) error { return nil })
}

// Import does what PrepareImport does, and stores the progress of a direct source in Kafka. Neither source may run. It can be repeated
// until the source has written to Kafka.
func Import(ctx context.Context, c Config, from checkpoint.Checkpoint) error {
	return importInto(ctx, c, from, func(w Writer, ours, inKafka *progress) error {
		var records []connectors.Record
		for id := range inKafka.tables {
			if _, kept := ours.tables[id]; !kept {
				records = append(records, tableRecord(id, nil))
			}
		}

		for id, state := range ours.tables {
			records = append(records, tableRecord(id, &state))
		}
		records = append(records, ours.excluded.changesSince(inKafka.excluded)...)
		return save(ctx, w, c.Options.Name, append(records, headRecord(ours.head))...)
	})
}

// importInto takes over the source in Kafka, creates its topics, and then calls store.
func importInto(ctx context.Context, c Config, from checkpoint.Checkpoint, store func(w Writer, ours, inKafka *progress) error) error {
	name := c.Options.Name
	ours, err := progressIn(from, name)
	if err != nil {
		return err
	}
	topics, err := TopicsOf(from, name)
	if err != nil {
		return err
	}

	// Taking over would fence a source of another cluster, so the checks come first.
	inKafka, err := readProgress(ctx, c.Kafka, name)
	if err != nil {
		return err
	}
	if inKafka.head.Log != 0 && inKafka.head.Log != ours.head.Log {
		return class.Invalidf("topic %s contains the progress of another source named %s: delete the topic if that source no longer exists",
			ProgressTopic(name), name)
	}
	if err := checkEmpty(ctx, c, topics); err != nil {
		return err
	}

	w, inKafka, err := takeOver(ctx, c.Kafka, name)
	if err != nil {
		return err
	}
	defer w.Close()

	for _, topic := range topics {
		if err := w.Open(ctx, topic, c.Topics); err != nil {
			return fmt.Errorf("create topic %s: %w", topic, err)
		}
	}
	return store(w, ours, inKafka)
}

// checkEmpty returns an error if one of the topics has ever had records. The sinks would take them for changes that follow the mirror's.
func checkEmpty(ctx context.Context, c Config, topics []string) error {
	for _, topic := range topics {
		offsets, err := c.Kafka.AllOffsets(ctx, topic)
		if err != nil && !errors.Is(err, kafka.ErrUnknownTopic) {
			return err
		}

		for _, o := range offsets {
			if o.End > 0 {
				return class.Invalidf("topic %s already has records, which would be mixed with the changes of source %s: delete the topic if "+
					"nothing needs it, or use another Kafka cluster", topic, c.Options.Name)
			}
		}
	}

	return nil
}
