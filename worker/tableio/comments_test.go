package tableio

import (
	"strings"
	"testing"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestMembersOfListsKeepTheirComments(t *testing.T) {
	const text = `{"type":"struct","fields":[{"name":"lines","type":{"type":"array","elementType":{"type":"struct","fields":[` +
		`{"name":"price","type":"long","nullable":true,"metadata":{COMMENT}}]},"containsNull":true},"nullable":true,"metadata":{}}]}`
	with := func(comment string) schema.Schema {
		return expect.Must(schema.Parse(strings.Replace(text, "COMMENT", comment, 1)))
	}

	old, rebuilt := with(`"comment":"in cents"`), with("")
	expect.Equal(t, schema.Schema{Fields: KeepComments(rebuilt.Fields, old.Fields)}.String(), old.String())
	expect.Equal(t, rebuilt.String(), with("").String())
}
