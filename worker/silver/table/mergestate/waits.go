package mergestate

import (
	"sluice.io/sluice/connectors"
	"sluice.io/sluice/worker/silver/merge/fold"
)

// Wait is the end of a complete snapshot that other partitions of the topic have not reached yet. They may still deliver rows
// of the snapshot, so it is not yet known which rows it lacks.
type Wait struct {
	// End is the change that ended the snapshot, without its row and other unneeded fields.
	End connectors.Change
	// Stamp sorts just below the snapshot's rows (fold.Stamp.SnapshotEnd).
	Stamp fold.Stamp
	// SinceMs is when it was read, in ms.
	SinceMs int64
}

// NewWait returns the Wait for a change that ends a snapshot.
func NewWait(c *connectors.Change, end fold.Stamp, sinceMs int64) Wait {
	src, r := *c.Source, c.Record
	return Wait{
		End: connectors.Change{
			Kind:       connectors.RowChange,
			Op:         connectors.Read,
			Snapshot:   connectors.SnapshotLast,
			Source:     &src,
			SourceTsNs: c.SourceTsNs,
			Record:     &connectors.Record{Topic: r.Topic, Partition: r.Partition, Offset: r.Offset, TimestampMs: r.TimestampMs},
		},
		Stamp:   end,
		SinceMs: sinceMs,
	}
}

func encodeWaits(e *enc, waits []Wait) {
	for i := range waits {
		c := &waits[i].End
		e.str(c.Record.Topic)
		e.i(int64(c.Record.Partition))
		e.i(c.Record.Offset)
		e.i(c.Record.TimestampMs)
		e.i(c.SourceTsNs)

		for _, s := range []string{c.Source.Connector, c.Source.Name, c.Source.DB, c.Source.Schema, c.Source.Table} {
			e.str(s)
		}
		e.stamp(waits[i].Stamp)
		e.i(waits[i].SinceMs)
	}
}

func decodeWait(d *dec) Wait {
	r := &connectors.Record{Topic: d.str(), Partition: int32(d.i()), Offset: d.i(), TimestampMs: d.i()}
	c := connectors.Change{Record: r, SourceTsNs: d.i()}
	c.Source = &connectors.Source{Connector: d.str(), Name: d.str(), DB: d.str(), Schema: d.str(), Table: d.str()}
	return NewWait(&c, d.stamp(), d.i())
}
