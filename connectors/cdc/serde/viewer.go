package serde

import (
	"cmp"
	"encoding/json"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc/internal/js"
	"sluice.io/sluice/connectors/cdc/serde/connect"
	"sluice.io/sluice/internal/text/jsontext"
)

const (
	// A Viewer's schemas may come from a query, so it limits their size and their sum, and shares none with the process.
	maxViewedSchema, maxViewedSchemas = 1 << 20, 4 << 20
	// maxPlainDepth is the nesting beyond which values stay as they were sent.
	maxPlainDepth = 32
)

// Viewer turns what bronze stores into JSON for people, in which decimals are numbers, and dates and timestamps are in ISO 8601. The zero
// value is ready to use. It is owned by one goroutine.
type Viewer struct {
	views map[string]*view
	size  int // of the keys of views
	// envelope is what the last record with its own schema had before its payload, and enveloped is the view of that schema.
	envelope  string
	enveloped *view
}

// NewViewer returns a Viewer, as SQL needs it.
func NewViewer() connectors.RecordViewer { return new(Viewer) }

// view is a compiled schema. It is empty for one that cannot be used.
type view struct {
	document   *Schema // nil: the data is JSON
	whole, row *plainForm
}

// Record returns the JSON of a record's key or value, or "" if it cannot be decoded. schema is the one that bronze stores beside it, or "".
func (v *Viewer) Record(data, schema string) string {
	view := v.viewOf(schema)
	if s := view.document; s != nil {
		if s.skip < 0 || s.end < 0 || s.skip > len(data)-s.end {
			return ""
		}
		text, err := s.program(nil, jsontext.View(data[s.skip:len(data)-s.end]))
		if err != nil {
			return ""
		}
		data = jsontext.Text(text)
	}

	if payload, ok := v.payloadOf(data); ok && view.document == nil {
		return v.enveloped.whole.apply(payload)
	}
	if !json.Valid(jsontext.View(data)) {
		return ""
	}

	data = strings.TrimSpace(data)
	if sent := js.MemberText(data, "schema"); view.document == nil && js.MayBeSchema(sent) {
		if payload := js.MemberText(data, "payload"); payload != "" {
			enveloped := v.viewOf(sent)
			v.envelope, v.enveloped = `{"schema":`+sent+`,"payload":`, enveloped
			return enveloped.whole.apply(payload)
		}
	}
	return view.whole.apply(data)
}

// payloadOf returns the valid payload of a record that begins like the last one. That saves reading its schema again.
func (v *Viewer) payloadOf(data string) (payload string, ok bool) {
	payload, hasStart := strings.CutPrefix(data, v.envelope)
	payload, hasEnd := strings.CutSuffix(payload, "}")
	return strings.TrimSpace(payload), v.enveloped != nil && hasStart && hasEnd && json.Valid(jsontext.View(payload))
}

// Row is like Record for the row before or after a change, which is JSON already. schema is that of the whole value.
func (v *Viewer) Row(text, schema string) string {
	if !json.Valid(jsontext.View(text)) {
		return ""
	}
	return v.viewOf(schema).row.apply(strings.TrimSpace(text))
}

func (v *Viewer) viewOf(schema string) *view {
	if known := v.views[schema]; known != nil {
		return known
	}
	if len(schema) > maxViewedSchema {
		return &view{}
	}
	if v.views == nil || v.size > maxViewedSchemas {
		*v = Viewer{views: map[string]*view{}}
	}

	made := compileView(schema)
	v.views[strings.Clone(schema)] = made
	v.size += max(len(schema), 1<<10)
	return made
}

func compileView(text string) *view {
	made := &view{}
	var types *connect.Schema
	if !strings.HasPrefix(text, documentStart) {
		_ = json.Unmarshal([]byte(text), &types) // Without a schema, the values stay as they are.
	} else if s, err := compileUncached(text); err == nil {
		made.document = s
		types = s.connect
	}

	if types == nil || types.Size() > connect.MaxNodes {
		return made
	}

	made.whole = plainFormOf(types, maxPlainDepth)
	made.row = made.whole
	for _, field := range types.Fields {
		if field != nil && field.Field == "after" && field.Fields != nil {
			made.row = plainFormOf(field, maxPlainDepth)
		}
	}
	return made
}

// plainForm says which parts of a value need their schema to be understood. It is nil if none does.
type plainForm struct {
	opaque *connect.Schema
	fields map[string]*plainForm // by their names in quotes
	each   *plainForm            // of an array or a map
}

func plainFormOf(s *connect.Schema, depth int) *plainForm {
	if s == nil || depth == 0 {
		return nil
	}
	if s.Opaque() {
		return &plainForm{opaque: s}
	}

	form := &plainForm{fields: map[string]*plainForm{}, each: plainFormOf(cmp.Or(s.Items, s.Values), depth-1)}
	for _, field := range s.Fields {
		if inner := plainFormOf(field, depth-1); inner != nil {
			form.fields[connect.Quote(field.Field)] = inner
		}
	}

	if form.each == nil && len(form.fields) == 0 {
		return nil
	}
	return form
}

// apply returns a valid JSON text with those parts replaced.
func (f *plainForm) apply(text string) string {
	if f == nil {
		return text
	}
	if f.opaque != nil {
		return jsontext.Text(f.opaque.Plain([]byte(text), 0))
	}

	var out strings.Builder
	copied := 0
	jsontext.Walk(text, 0, func(part jsontext.Span) bool {
		out.WriteString(text[copied:part.Start])
		out.WriteString(cmp.Or(f.fields[part.Name], f.each).apply(part.In(text)))
		copied = part.End
		return true
	})
	return out.String() + text[copied:]
}
