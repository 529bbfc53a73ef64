package evolve

import (
	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lakeformat"
)

// MetaBackfill is the field metadata key for a column's Backfill, as JSON in a string.
const MetaBackfill = lakeformat.ColumnBackfill

// Backfill is the value of a column in the rows that are older than it. A database gives them the default without any event.
//
// Any event with the column separates the events from before it was added from those after it was dropped. So the result does not depend
// on which one is seen first (D7).
type Backfill struct {
	Kind schema.Kind `json:"kind"`
	Int  int64       `json:"int,omitempty"`
	Str  []byte      `json:"str,omitempty"`
	// Sequence and Us are the stamp and the time of such an event. Sequence is empty if positions do not order the table's events.
	Sequence []byte `json:"sequence,omitempty"`
	Us       int64  `json:"us"`
	// Always reports whether newer events without the column get the value too: they are from writers that lag behind.
	Always bool `json:"always,omitempty"`
	// Record is the name of the record type that declares the default, if newer events of other types must not get it.
	Record string `json:"record,omitempty"`
	// Pending reports whether stored rows still lack the value.
	Pending bool `json:"pending,omitempty"`
}

// Value returns the value for a column of type t. It is NULL if t cannot hold it.
func (b *Backfill) Value(t schema.Type) connectors.Value {
	if v, ok := Convert(connectors.Value{State: connectors.Present, Kind: b.Kind, Int: b.Int, Str: string(b.Str)}, t); ok {
		return v
	}
	return connectors.NullValue()
}

// SetBackfill sets the Backfill of a source column, or removes it if b is nil.
func (c *Columns) SetBackfill(col int, b *Backfill) {
	f := &c.Schema.Fields[c.Source[col].At]
	c.Source[col].Backfill = b
	if b == nil {
		setMeta(f, MetaBackfill, nil)
	} else {
		setMeta(f, MetaBackfill, b)
	}
}
