package jsonschema

import (
	"errors"
	"strings"
	"testing"
)

const row = `{"type":"object","title":"shop.Row","properties":{
 "id":{"type":"integer","connect.type":"int32","connect.index":0},
 "name":{"connect.index":1,"oneOf":[{"type":"null"},{"type":"string"}]},
 "total":{"connect.index":2,"type":"number","title":"org.apache.kafka.connect.data.Decimal",
  "connect.type":"bytes","connect.parameters":{"scale":"2"}},
 "tags":{"connect.index":3,"type":"array","items":{"type":"string"}},
 "by":{"connect.index":4,"type":"array","connect.type":"map",
  "items":{"type":"object","properties":{"key":{"type":"integer"},"value":{"type":"string"}}}},
 "open":{"connect.index":5,"type":"object","additionalProperties":{"type":"integer"}},
 "part":{"connect.index":6,"$ref":"#/definitions/part"},
 "either":{"connect.index":7,"oneOf":[{"type":"string"},{"type":"integer"}]},
 "far":{"connect.index":8,"$ref":"part.json"}},
 "definitions":{"part":{"type":"object","properties":{"a":{"type":["null","boolean"]}}}}}`

func TestValues(t *testing.T) {
	t.Parallel()
	refs := map[string]string{"part.json": `{"type":"object","properties":{"b":{"type":"integer"}}}`}
	p, err := Compile(row, refs, nil)
	if err != nil {
		t.Fatal(err)
	}

	text, err := p.Schema.Text()
	const want = `{"type":"struct","optional":false,"name":"shop.Row","fields":[{"type":"int32","optional":false,"field":"id"},` +
		`{"type":"string","optional":true,"field":"name"},` +
		`{"type":"bytes","optional":false,"name":"org.apache.kafka.connect.data.Decimal","parameters":{"scale":"2"},"field":"total"},` +
		`{"type":"array","optional":false,"field":"tags","items":{"type":"string","optional":false}},` +
		`{"type":"map","optional":false,"field":"by","keys":{"type":"int64","optional":false},"values":{"type":"string","optional":false}},` +
		`{"type":"map","optional":false,"field":"open","keys":{"type":"string","optional":false},"values":{"type":"int64","optional":false}},` +
		`{"type":"struct","optional":false,"field":"part","fields":[{"type":"boolean","optional":true,"field":"a"}]},{"type":"string",` +
		`"optional":false,"field":"either"},` +
		`{"type":"struct","optional":false,"field":"far","fields":[{"type":"int64","optional":false,"field":"b"}]}]}`
	if err != nil || text != want {
		t.Errorf("%v\n%s, want\n%s", err, text, want)
	}

	const rest = `,"name":null,"total":null,"tags":null,"by":null,"open":null,"part":null,"either":null,"far":null}`
	for _, c := range []struct{ in, want string }{
		{`{"id":7}`, `{"id":7` + rest},
		{`{"id":7, "by":[{"key":1,"value":"x"},{"value":"y","key":2}]}`, `{"id":7,"by":[[1,"x"],[2,"y"]]` +
			strings.Replace(rest, `"by":null,`, "", 1)},
		{`{"id":7,"either":[1,2]}`, `{"id":7,"either":"[1,2]"` + strings.Replace(rest, `"either":null,`, "", 1)},
		{`{"id":7,"part":{}}`, `{"id":7,"part":{"a":null}` + strings.Replace(rest, `"part":null,`, "", 1)},
		{`{"id":7,"open":{"x":1}}`, `{"id":7,"open":{"x":1}` + strings.Replace(rest, `"open":null,`, "", 1)},
		{`null`, `null`},
	} {
		got, err := p.Append(nil, []byte(c.in))
		if err != nil || string(got) != c.want {
			t.Errorf("%s: %v\n%s, want\n%s", c.in, err, got, c.want)
		}
	}

	for _, bad := range []string{``, `{`, `{"id":7`, `{"id":7}x`, `{"by":[1]}`, `{"id"}`} {
		if got, err := p.Append(nil, []byte(bad)); err == nil {
			t.Errorf("%s is read as %s", bad, got)
		}
	}
}

// A member that the schema does not name can be read once the schema is compiled with it, at any depth.
func TestUnnamed(t *testing.T) {
	t.Parallel()
	schema, in := `{"type":"object","properties":{"a":{"type":"object","properties":{"b":{"type":"integer"}}}}}`,
		`{"a":{"b":1,"c":{"d":2}},"e":"f"}`
	var also []string
	for range 3 {
		p, err := Compile(schema, nil, also)
		if err != nil {
			t.Fatal(err)
		}

		got, err := p.Append(nil, []byte(in))
		if more, ok := errors.AsType[*Unnamed](err); ok {
			also = append(also, more.Path)
			continue
		}
		if err != nil || string(got) != `{"a":{"b":1,"c":"{\"d\":2}"},"e":"f"}` {
			t.Errorf("%s, %v", got, err)
		}
	}

	if len(also) != 2 {
		t.Errorf("%q", also)
	}
}
