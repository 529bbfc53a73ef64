package flat

import (
	"slices"
	"strconv"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/text/jsontext"
)

// sourceBlock returns the source block that some metadata describes, as json.Marshal would write a map of its members.
func sourceBlock(meta *metadata, connector, topic string) string {
	members := append(make([]member, 0, 8), member{"connector", connectors.Text(connector)})
	hasTable := false
	for _, m := range meta.members {
		if name, ok := strings.CutPrefix(m.name, "source."); ok && m.value.State == connectors.Present && name != "connector" {
			members = append(members, member{name, m.value})
			hasTable = hasTable || name == "table" || name == "collection"
		}
	}

	if !hasTable { // Topics do not reliably contain the table's name, so no part is cut out.
		members = append(members, member{"table", connectors.Text(topic)})
	}
	slices.SortFunc(members, func(a, b member) int { return strings.Compare(a.name, b.name) })

	b := make([]byte, 0, 512)
	for _, m := range members {
		b = append(append(append(b, `,"`...), m.name...), `":`...)
		b = appendValue(b, m.value)
	}
	b[0] = '{'
	return string(append(b, '}'))
}

func appendValue(b []byte, v connectors.Value) []byte {
	switch {
	case v.Kind == schema.Boolean:
		return strconv.AppendBool(b, v.Int == 1)
	case v.Kind != schema.String:
		return strconv.AppendInt(b, v.Int, 10)
	}

	for _, c := range []byte(v.Str) {
		if c < ' ' || c > '~' || c == '<' || c == '>' || c == '&' {
			return append(b, jsontext.Quote(v.Str)...)
		}
	}
	return jsontext.AppendString(b, v.Str)
}
