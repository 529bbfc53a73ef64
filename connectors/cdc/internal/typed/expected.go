package typed

import (
	"strings"
	"unicode/utf8"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc/internal/js"
)

// Expected reads the keys or values that are written like earlier ones in a single pass. A decoder tries it first. Its general code reads
// all other texts, reports their errors, and fills in these fields.
type Expected struct {
	// Slot has the rows without a schema.
	Slot js.Slot
	// Schema is the text of the last schema that came with a row, and Type is compiled from it.
	Schema string
	Type   *Type
}

// Read reports whether a text is exactly one expected row, which it then stores in row. t is nil for a row without a schema.
func (e *Expected) Read(r *js.Reader, text string, row *connectors.Row) (t *Type, ok bool) {
	if rest, hasSchema := strings.CutPrefix(text, `{"schema":`); hasSchema {
		return e.Type, e.readPayload(r, rest, row)
	}
	if !utf8.ValidString(text) || r.ReadKnownRow(text, 0, &e.Slot, row) != len(text) {
		return nil, false
	}

	// With these names, it depends on the values whether the object is a row, or a schema with its payload.
	names := row.Shape.Names
	return nil, len(names) > 0 && names[0] != "schema" && names[0] != "payload"
}

// readPayload reads the rest of a text that begins with {"schema":.
func (e *Expected) readPayload(r *js.Reader, text string, row *connectors.Row) bool {
	text, isSameSchema := strings.CutPrefix(text, e.Schema)
	text, hasPayload := strings.CutPrefix(text, `,"payload":`)
	if !e.Type.IsStruct() || !isSameSchema || !hasPayload || !utf8.ValidString(text) {
		return false
	}

	earlier := r.Err
	end := e.Type.ReadRow(r, text, 0, row)
	r.Err = earlier
	return end >= 0 && text[end:] == "}"
}
