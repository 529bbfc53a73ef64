package silver

import (
	"sluice.io/sluice/internal/sys/trace"
)

// trace records a merge, as a step of the newest batch in it.
func (m *Merger) trace(batches []Batch, result Result) {
	if !trace.On() || !result.Committed || len(batches) == 0 {
		return
	}

	last := batches[len(batches)-1]
	from := trace.Of(m.options.Bucket.URL()+" "+last.ProgressKey, last.Version)
	is := trace.New(from)
	trace.Remember(m.Delta.URL(), result.Version, is)
	t, end := result.Took, m.now()
	start := end.Add(-t.Total())
	trace.Record(trace.Span{
		Context: is,
		Parent:  from.Span,
		Name:    "silver merge",
		Start:   start,
		End:     end,
		Attributes: []any{"sluice.connector", m.options.Connector, "sluice.table", m.options.Path,
			"sluice.version", result.Version, "sluice.events",
			result.Events,
			"sluice.batches", len(batches), "sluice.attempts", result.Attempts, "sluice.bytes", result.Bytes},
	})

	trace.Phases(is, start, trace.Phase{Name: "read batches", Took: t.Read}, trace.Phase{Name: "follow the table", Took: t.Load},
		trace.Phase{Name: "void attempts", Took: t.Again}, trace.Phase{Name: "keep dead letters", Took: t.Letters},
		trace.Phase{Name: "gather changes", Took: t.Gather}, trace.Phase{Name: "decide on rows", Took: t.Fold},
		trace.Phase{Name: "encode and upload", Took: t.Emit}, trace.Phase{Name: "rewrite files", Took: t.Rewrite},
		trace.Phase{Name: "commit", Took: t.Commit}, trace.Phase{Name: "key index", Took: t.Index})
}
