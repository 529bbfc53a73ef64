package eventtable

import (
	"context"
	"errors"
	"io"
	"strconv"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/text/redact"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/tableio"
)

// pass copies what bronze has received between two versions, in one commit or, if it is much, in several. Each commit
// moves the progress of the partitions whose events are complete, so that an interrupted pass can continue.
type pass struct {
	m        *Maintainer
	t        *delta.Table
	w        *writer
	appended int64
}

// read reads the events that bronze has received between before and upto and that the event table lacks according to
// its offsets at. The last events remain in the writer, for the final commit.
func (p *pass) read(ctx context.Context, before, upto *delta.Snapshot, at map[int32]int64) error {
	b, err := bronze.Since(ctx, before, upto, p.m.dec)
	if err != nil {
		return err
	}
	defer b.Close()

	var cuts []bronze.Cut
	if b.Bytes() > 2*p.m.o.MaxCommit {
		cuts, err = b.Cuts(ctx, p.m.o.Topic, p.m.o.MaxCommit)
		if err != nil {
			return err
		}
	}

	for {
		changes, refused, row, err := b.Next()
		if errors.Is(err, io.EOF) {
			return p.w.flush(ctx)
		}
		if err != nil {
			return err
		}
		if len(refused) > 0 { // bronze applied the same rule when they arrived
			return tableio.Permanent(redact.Errorf("record %s was not a dead letter when it arrived, but is one now: %s",
				refused[0].Record.EventID(),
				redact.Value(refused[0].Reason)))
		}

		for len(cuts) > 0 && row > cuts[0].Row { // the changes are of the next file
			if err := p.commit(ctx, upto, cuts[0].Next, -1); err != nil {
				return err
			}
			cuts = cuts[1:]
		}

		for i := range changes {
			c := &changes[i]
			if c.Kind != connectors.RowChange || c.Record.Topic != p.m.o.Topic || c.Record.Offset < at[c.Record.Partition] {
				continue
			}
			if err := p.w.add(ctx, c); err != nil {
				return err
			}
		}
	}
}

// commit appends what the writer has. Afterwards the event table has all events below the offsets next, and everything
// that bronze has at a version (-1: that is not known).
func (p *pass) commit(ctx context.Context, upto *delta.Snapshot, next map[int32]int64, version int64) error {
	if err := p.w.flush(ctx); err != nil {
		return err
	}
	steps, err := p.m.steps(upto, p.w.s, next, version)
	if err != nil || (p.w.events == 0 && version < 0) || len(steps) == 0 {
		return err
	}

	_, err = p.m.o.Tables.Append(ctx, p.t, tableio.Append{
		Files: p.w.files,
		Steps: steps,
		Info: delta.CommitInfo{
			Operation:           "STREAMING UPDATE",
			OperationParameters: map[string]string{"outputMode": "Append", "queryId": p.m.o.Connector},
			OperationMetrics: map[string]string{
				"numOutputRows": strconv.FormatInt(p.w.events, 10),
				"numAddedFiles": strconv.Itoa(len(p.w.files)),
			},
		},
	})
	if err != nil {
		return err
	}

	p.appended += p.w.events
	s, err := p.t.Snapshot(ctx)
	p.w = &writer{s: s, max: p.w.max}
	return err
}
