package flat

import (
	"encoding/json"
	"testing"

	"pgregory.net/rapid"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestTheSourceBlockIsWhatMarshalWouldWrite(t *testing.T) {
	names := rapid.SampledFrom([]string{"table", "collection", "lsn", "txId", "ts_ms", "snapshot"})
	texts := rapid.OneOf(rapid.String(), rapid.SampledFrom([]string{`["1","2"]`, "a<b", "\xff", `\`}))

	rapid.Check(t, func(t *rapid.T) {
		meta := &metadata{[]member{{"op", connectors.Text("c")}, {"source.connector", connectors.Text("other")}}}
		want := map[string]any{"connector": "mysql"}
		for name, kind := range rapid.MapOf(names, rapid.IntRange(0, 3)).Draw(t, "members") {
			text, n := texts.Draw(t, "text"), rapid.Int64().Draw(t, "number")
			values := []connectors.Value{connectors.Text(text), connectors.Int(schema.Long, n), connectors.Bool(n > 0), connectors.NullValue()}
			meta.set("source."+name, values[kind])
			if values[kind].State == connectors.Present {
				want[name] = []any{text, n, n > 0}[kind]
			}
			if want[name] == "\xff" {
				want[name] = json.RawMessage(`"\ufffd"`) // Stored rows escape the replacement, and Marshal does not.
			}
		}

		if want["table"] == nil && want["collection"] == nil {
			want["table"] = "topic"
		}
		if got := sourceBlock(meta, "mysql", "topic"); got != string(expect.Must(json.Marshal(want))) {
			t.Fatalf("%v became %s", want, got)
		}
	})
}
