package formats

import (
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
)

// Records as other tools write them. A want that begins with "dead" is a part of the reason.
func TestVariantsOfOtherTools(t *testing.T) {
	t.Parallel()
	const (
		appends = `format.generic.mapping={"op":{"default":"insert"},"table":{"const":"t"},"after":""`
		typed   = `{"schema":{"type":"struct","fields":[{"field":"day","type":"int32","name":"org.apache.kafka.connect.data.Date"}]},` +
			`"payload":{"day":20443}}`
	)

	for _, c := range []struct{ name, format, config, key, value, want string }{
		{"a key object", "auto", "", `{"A":1,"B":"x"}`, `{"N":5}`, `u A=1 B="x" > N=5`},
		{"a part of the key in both", "auto", "", `{"A":1,"B":"x"}`, `{"A":1,"N":5}`, `u A=1 B="x" > A=1 N=5`},
		{"a key that contradicts", "auto", "", `{"A":1,"B":"x"}`, `{"A":2,"N":5}`, "dead"},
		{"a whole number with a point", "auto", "", `{"A":7.0}`, `{"A":7}`, "u A=7 > A=7"},
		{"a name with an escape", "auto", "", `{"\u00e9":7}`, `{"\u00e9":7}`, "u é=7 > é=7"},
		{"an escaped name that contradicts", "auto", "", `{"\u00e9":7}`, `{"\u00e9":8}`, "dead: plain record"},
		{"a fraction that contradicts", "auto", "", `{"A":7}`, `{"A":7.05}`, "dead: plain record"},
		{"a member of a union", "auto", "", `{"id":1}`, `{"Placed":{"id":1}}`, `u id=1 > Placed="{\"id\":1}"`},
		{"an empty schema", "auto", "", `{"id":1}`, `{"schema":{},"payload":{"id":1}}`, `dead: it has no "type"`},
		{"an unknown envelope", "auto", "", `{"id":1}`, `{"kind":"D","oldRow":{"id":1}}`, "dead: plain record"},
		{"an unknown envelope with named keys", "auto", "silver.keys=id", `1`, `{"kind":"U","data":"{\"id\":1}"}`, "dead: cdc.format"},
		{"a single value", "auto", "silver.keys=ID", `7`, `{"N":5}`, `u ID=7 > N=5 ID=7`},
		{"plain text", "auto", "silver.keys=ID", `A-7`, `{"N":5}`, `u ID="A-7" > N=5 ID="A-7"`},
		{"a single value without a name", "auto", "", `7`, `{"N":5}`, "dead: plain record"},
		{"bytes", "auto", "silver.keys=ID", "\x00\x00\x00\x07", `{"N":5}`, "dead: key.converter"},
		{"an array", "auto", "silver.keys=A,B", `[1,2]`, `{"N":5}`, `u A=1 B=2 > N=5 A=1 B=2`},
		{"a key beside a schema", "auto", "silver.keys=id", `{"ID":7}`, typed, `u ID=7 > day=date ID=7`},
		{"a name in another case", "auto", "silver.keys=id", "", `{"ID":5}`, `u none > ID=5`},
		{"no key at all", "auto", "silver.keys=ID", "", `{"N":5}`, `dead: no column "ID"`},

		{"Flink CDC's snapshot", "auto", "", "", `{"after":{"id":1},"op":"r","source":{"connector":"mysql","table":"t","file":"","pos":0,` +
			`"row":0}}`, "r none > id=1"},
		{"a position without its file", "auto", "", "", `{"after":{"id":1},"op":"c","source":{"connector":"mysql","table":"t","file":"",` +
			`"pos":4}}`, "dead: source.file"},

		{"Maxwell in capitals", "auto", "silver.keys=id", "", `{"data":{"id":1},"type":"INSERT"}`, "c id=1 > id=1"},
		{"Maxwell in capitals, whole", "auto", "silver.keys=ID", "",
			`{"database":"d","table":"t","ts":1,"xid":2,"data":{"id":1},"type":"DELETE"}`, "d id=1 < id=1"},
		{"a row of an audit log", "auto", "silver.keys=ts", "", `{"database":"d","table":"t","ts":1,"type":"DELETE"}`,
			`u none > database="d" table="t" ts=1 type="DELETE"`},
		{"Canal in small letters", "auto", "silver.keys=id", "", `{"database":"d","table":"t","ts":1,"data":[{"id":1}],"type":"insert"}`,
			"c id=1 > id=1"},
		{"GoldenGate in small letters", "auto", "silver.keys=id", "", `{"after":{"id":1},"op_type":"insert"}`, "c id=1 > id=1"},
		{"DMS in capitals", "auto", "silver.keys=id", "", `{"data":{"id":1},"metadata":{"record-type":"data","operation":"INSERT"}}`,
			"c id=1 > id=1"},

		{"appended, with a schema", "generic", appends + "}", "", typed, "c none > day=date"},
		{"appended, as JSON", "generic", appends + `,"values":"json"}`, "", typed, "c none > day=20443"},
		{"appended, with any key", "generic", appends + "}", "\xff user", `{"n":1}`, "c none > n=1"},
	} {
		got := reported(t, c.format, c.config, event(c.key, c.value))
		reason, dead := strings.CutPrefix(c.want, "dead")
		if got != c.want && !(dead && strings.HasPrefix(got, "dead") && strings.Contains(got, strings.TrimPrefix(reason, ": "))) {
			t.Errorf("%s: got %s, want %s", c.name, got, c.want)
		}
	}
}

// Maxwell's ts is in seconds, and SeaTunnel's in milliseconds.
func TestTimeOfMaxwell(t *testing.T) {
	t.Parallel()
	d, err := Default().New("maxwell", cdc.Options{})
	if err != nil {
		t.Fatal(err)
	}

	for _, ts := range []string{"1766300000", "1766300000000"} {
		cs, err := d.Decode(nil, &connectors.Record{Value: []byte(`{"data":{"id":1},"type":"INSERT","ts":` + ts + `}`)})
		if err != nil || cs[0].SourceTsNs != 1766300000e9 {
			t.Errorf("%s: %+v: %v", ts, cs, err)
		}
	}
}
