package bronze

import (
	"time"

	"sluice.io/sluice/internal/sys/trace"
)

// trace records how a chunk got into the table: from the first record that was read, through its commit, to silver.
func (a *Appender) trace(c *chunk, version int64) {
	if !trace.On() {
		return
	}
	t, end := c.took, a.opts.Now()
	cut := end.Add(-t.encode - t.store - t.letters - t.handOver)
	start := cut
	if c.firstRowAt > 0 {
		start = time.Unix(0, c.firstRowAt)
	}

	is := trace.Of(a.opts.Bucket.URL()+" "+a.opts.Path, version)
	trace.Record(trace.Span{
		Context: is,
		Name:    "bronze commit",
		Start:   start,
		End:     end,
		Attributes: []any{"sluice.connector", a.opts.Connector, "sluice.topic", a.opts.Topic, "sluice.table", a.opts.Path,
			"sluice.version", version, "sluice.records", c.rows, "sluice.bytes", c.file.Size},
	})

	trace.Phases(is, start, trace.Phase{Name: "fetch and decode", Took: cut.Sub(start)}, trace.Phase{Name: "encode", Took: t.encode},
		trace.Phase{Name: "keep dead letters", Took: t.letters}, trace.Phase{Name: "upload and commit", Took: t.store},
		trace.Phase{Name: "hand to silver", Took: t.handOver})
}
