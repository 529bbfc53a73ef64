package gather

import (
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/worker/silver/fold"
)

// RejectNullKeys makes dead letters of the appended events whose whole key is NULL, since all of them would count as repeats of the first.
// Call it after the last Add.
func (w *Gatherer) RejectNullKeys() {
	m := w.Table
	if !m.Config.Appends() || !m.Keyed() {
		return
	}
	var nulls []byte
	for range m.Keys {
		nulls = fold.AppendCanonical(nulls, new(connectors.NullValue()))
	}
	nullKey := fold.Sum(nulls)
	for i := range w.Events {
		if e := &w.Events[i]; e.Hash == nullKey && e.Op == connectors.Insert {
			e.Drop = true
			w.reject(e.Unpack(), connectors.ClassIncomplete, "silver.keys (%s) is NULL in the event, so its repeats cannot be recognized. To "+
				"keep every event, run: %s", strings.Join(m.Keys, ", "), m.Rebuild("silver.keys", ""))
		}
	}
}
