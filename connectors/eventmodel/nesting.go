package eventmodel

import (
	"bytes"
	"encoding/json"
	"fmt"
	"iter"

	"sluice.io/sluice/internal/text/jsontext"
)

// maxDepth limits the nesting of objects and lists in new data and metadata, since many JSON parsers have a limit. Stored events may
// be nested more deeply.
const maxDepth = 256

// checkDepth returns a *Refused if JSON is nested too deeply. what and of name it, as in "the data of Placed".
func checkDepth(text []byte, what, of string) error {
	s := jsontext.Text(text)
	if len(s) > 2*maxDepth && jsontext.ValueAt(s, jsontext.Space(s, 0)).Depth > maxDepth {
		return refuse(Invalid, "the %s of %s: it is nested more than %d levels deep; send the inner levels as a string", what, of, maxDepth)
	}
	return nil
}

// Members yields the members of a valid JSON object, however deeply they are nested. Names and values are JSON, and refer to object.
func Members(object []byte) iter.Seq2[[]byte, []byte] {
	return func(yield func(name, value []byte) bool) {
		s := jsontext.Text(object)
		jsontext.Walk(s, jsontext.Space(s, 0), func(v jsontext.Span) bool {
			return v.Name != "" && yield(jsontext.View(v.Name), object[v.Start:v.End])
		})
	}
}

// decodeApart decodes a record member by member. Its data may be nested as deeply as encoding/json allows, and the record has one
// level more.
func decodeApart(value []byte, e *Event) error {
	var rest []byte
	end := 0 // in value, of what rest has
	for name, v := range Members(value) {
		part := map[string]*json.RawMessage{`"event_data"`: &e.Data, `"metadata"`: &e.Metadata}[string(name)]
		if part == nil {
			continue
		}
		if !json.Valid(v) {
			return fmt.Errorf("%s is not JSON", name)
		}

		at := cap(value) - cap(v)
		rest, end = append(append(rest, value[end:at]...), "null"...), at+len(v)
		defer func() { *part = bytes.Clone(v) }()
	}

	return json.Unmarshal(append(rest, value[end:]...), e)
}
