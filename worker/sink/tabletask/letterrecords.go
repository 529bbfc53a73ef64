package tabletask

import (
	"context"
	"fmt"
	"slices"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/deadletter"
	"sluice.io/sluice/worker/packed"
	"sluice.io/sluice/worker/tableio"
)

// storeRefused stores the records that the transforms refuse. Whoever appended the records has written the same letters,
// unless the transforms were different then. Each letter is stored once.
func (run *tableRun) storeRefused(ctx context.Context, letters []connectors.DeadLetter) error {
	if len(letters) == 0 {
		return nil
	}
	for i := range letters {
		letters[i].Connector = run.cfg.Name
	}
	return run.deadLetterWriter("")(ctx, letters)
}

// deadLetterWriter returns the sink of records that cannot be applied to a table.
func (run *tableRun) deadLetterWriter(table string) func(context.Context, []connectors.DeadLetter) error {
	var box *deadletter.Box
	return func(ctx context.Context, ls []connectors.DeadLetter) error {
		if err := run.tables.refuseCopiedRows(table, ls); err != nil {
			return err
		}

		if err := run.refuseNewLetters(ctx, table, ls); err != nil {
			return err
		}

		run.letterStates.mu.Lock() // Views are merged side by side, and also share the run's decoders.
		defer run.letterStates.mu.Unlock()

		if box == nil {
			box = run.env.Runner.Letters.Box(run.lake, run.cfg, table, run.env.Notices)
		}
		if err := run.restoreRecords(ctx, ls); err != nil {
			return err
		}

		retried := run.letterStates.refuse(ls)
		if err := run.letterStates.withdrawRefused(ctx); err != nil {
			return err
		}

		err := box.Write(ctx, ls, nil)
		if err == nil {
			run.missingRecords.countFor(table, len(ls))
		}
		if err == nil && run.cfg.ErrorsTolerance == "none" && len(ls) > 0 && !retried {
			err = run.letterStates.stopAt(ctx, ls)
		}
		return err
	}
}

// restoreRecords gives the letters whose records were stripped by packing their whole records again (D6).
func (run *tableRun) restoreRecords(ctx context.Context, ls []connectors.DeadLetter) error {
	byTopic := map[string][]*connectors.DeadLetter{}
	for i := range ls {
		if r := ls[i].Record; packed.Stripped(r) {
			byTopic[r.Topic] = append(byTopic[r.Topic], &ls[i])
		}
	}

	for topic, stripped := range byTopic {
		path := run.cfg.BronzeTable(topic)
		input := run.inputs[slices.IndexFunc(run.inputs, func(input *bronzeInput) bool { return input.path == path })]
		dec, err := run.decoder(input.firstTopic)
		if err != nil {
			return err
		}

		err = input.restoreRecords(ctx, dec, topic, stripped)
		if isVersionExpired(err) { // a file was compacted in the meantime
			err = tableio.Retry(err)
		}
		if err != nil {
			return fmt.Errorf("read the records of dead letters from %s: %w", path, err)
		}
	}

	return nil
}

func (input *bronzeInput) restoreRecords(ctx context.Context, dec connectors.Decoder, topic string,
	stripped []*connectors.DeadLetter) error {
	s, err := input.table.Snapshot(ctx)
	if err != nil {
		return err
	}

	places := deadletter.Set{}
	missing := map[apitypes.RecordPlace][]*connectors.DeadLetter{}
	for _, l := range stripped {
		at := deadletter.PlaceOf(l.Record)
		places.Add(at)
		missing[at] = append(missing[at], l)
	}

	o := bronze.PickOptions{
		Topic: topic,
		Want: func(partition int32, offset int64) bool {
			return places.Has(apitypes.RecordPlace{Topic: topic, Partition: partition, Offset: offset})
		},
	}
	o.From, o.To = places.Span()

	for found, err := range bronze.Pick(ctx, s, dec, o) {
		if err != nil {
			return err
		}

		for i := range found.Changes {
			stored := &found.Changes[i]
			at := deadletter.PlaceOf(stored.Record)
			for _, l := range missing[at] {
				l.Record = packed.Restore(l.Record, stored)
			}
			delete(missing, at)
		}
	}

	for at, erased := range missing { // Bronze has erased these records since, so their letters must not have the content either.
		for _, l := range erased {
			l.Record = &connectors.Record{Topic: topic, Partition: at.Partition, Offset: at.Offset, TimestampMs: l.Record.TimestampMs}
		}
	}
	return nil
}
