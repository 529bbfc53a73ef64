package silver

import (
	"bytes"
	"encoding/json"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/silver/merge/gather"
)

// This file decides which dead letters belong in the story of a row. Their values may be unreadable, so their record keys decide.

// keyDecoder is a Past that can decode the key of a record without its value.
type keyDecoder interface {
	// KeyOf returns the key, or the zero Row if the format takes none from record keys or cannot read this one.
	KeyOf(r *connectors.Record) connectors.Row
}

// isOfKey reports whether a dead letter has the record key of one of the row's events, or one that names the row.
func (t *explainer) isOfKey(r *connectors.Record) bool {
	for _, e := range t.c.events {
		if e.Key == t.h && bytes.Equal(t.c.changes[e.Ref].Record.Key, r.Key) {
			return true
		}
	}
	return len(r.Key) > 0 && (t.decodesToKey(r) || t.spellsKey(r.Key))
}

// decodesToKey reports whether the connector's format reads a record's key as that of the row.
func (t *explainer) decodesToKey(r *connectors.Record) bool {
	decoder, ok := t.past.(keyDecoder)
	if !ok {
		return false
	}
	key := decoder.KeyOf(r)
	if key.IsZero() {
		return false
	}

	key, _ = t.m.Columns.Typed(key)
	gatherer := gather.New(&t.m.Table, t.m.now())
	h, problem := gatherer.KeyHash(key)
	return problem == "" && h == t.h
}

// spellsKey reports whether a record key is the row's key as text or JSON. For id=7, that is 7, "7" or {"id":7}.
func (t *explainer) spellsKey(recordKey []byte) bool {
	var members map[string]json.RawMessage
	if json.Unmarshal(recordKey, &members) != nil {
		members = map[string]json.RawMessage{t.m.Keys[0]: recordKey}
	}

	texts := map[string]string{}
	for _, name := range t.m.Keys {
		var text string
		if json.Unmarshal(members[name], &text) != nil { // It has no quotes.
			text = string(members[name])
		}
		texts[name] = text
	}

	h, _, err := t.m.parseKey(texts)
	return err == nil && h == t.h
}

// lettersHint returns a space and a sentence if a row without events may be in the value of a dead letter.
func (t *explainer) lettersHint() string {
	if len(t.c.letters) == 0 {
		return ""
	}
	command := notice.Command("sluice", "connector", "letters", t.m.options.Connector)
	return " Dead letters are matched only by their record keys, so also check `" + command + "`."
}
