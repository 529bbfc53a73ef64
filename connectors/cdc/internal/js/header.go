package js

import "strings"

// HeaderJSON returns the value of a record's header without the schema that JsonConverter may put around it
// (header.converter, and the default of Debezium Server).
func HeaderJSON(b []byte) string {
	s := SchemaFirst(Text(b))
	if strings.HasPrefix(s, `{"schema"`) {
		if payload, ok := memberText(s, 0, "payload"); ok {
			return payload
		}
	}
	return s
}

// HeaderText returns the text of a header, whether it was written as plain text or as JSON.
func HeaderText(b []byte) string {
	s := HeaderJSON(b)
	end, escaped := String(s, 0)
	switch {
	case end != len(s):
		return s
	case escaped:
		s, _ = new(Reader).Unescape(s[1 : end-1])
		return s
	}

	return s[1 : end-1]
}

// MayBeSchema reports whether the text of a member "schema" is what Kafka Connect writes beside a payload: an object, or null.
func MayBeSchema(text string) bool { return text == "null" || strings.HasPrefix(text, "{") }

// SchemaFirst returns {"payload":…,"schema":…} with the schema in front, as Kafka Connect writes it. Writers that sort members do
// not. Other texts stay as they are.
func SchemaFirst(s string) string {
	if s == "" || s[0] != '{' {
		return s
	}
	at, more := Open(s, 0, '}')
	if !more || !strings.HasPrefix(s[at:], `"payload"`) {
		return s
	}

	payload, schema, n := "", "", 0
	for name, text := range Members(s) {
		n++
		switch name {
		case "payload":
			payload = text
		case "schema":
			schema = text
		}
	}

	if n != 2 || payload == "" || (schema != "null" && MemberText(schema, "type") == "") {
		return s
	}
	if rest := s[strings.LastIndex(s, schema)+len(schema):]; strings.TrimSpace(rest) != "}" { // It is malformed, and must stay so.
		return s
	}
	return `{"schema":` + schema + `,"payload":` + payload + `}`
}
