package silver_test

import (
	"encoding/json"
	"slices"
	"testing"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver/evolve"
)

func TestAColumnKeepsTheEscapedNameThatAnEarlierReleaseHasGivenIt(t *testing.T) {
	t.Parallel()

	const source, escaped = "http_x_real_ip", "http_x005F_x_real_ip"
	x, w := newBench(t, nil), newWire(t)
	x.merge(w.story("insert lsn=10 id=1 a=1", 1)...)
	x.alter(func(_ *delta.Metadata, s *schema.Schema) {
		metadata := map[string]json.RawMessage{evolve.MetaName: []byte(`"` + source + `"`)}
		s.Fields = append(s.Fields, schema.Field{Name: escaped, Type: schema.Of(schema.String), Nullable: true, Metadata: metadata})
	})

	// A rebuild may meet the column in its first merge, or after a restart.
	for _, c := range []struct {
		path, want string
		restarts   bool
	}{
		{"silver/t/_rebuild-0000000a", escaped, false},
		{"silver/t/_rebuild-0000000b", escaped, true},
		{"silver/t", escaped, false},
		{"silver/new", source, false},
	} {
		x.openAt(c.path)
		if c.restarts {
			x.merge(w.story("insert lsn=10 id=1 a=1", 1)...)
			x.openAt(c.path)
		}
		x.merge(w.story("update lsn=20 id=1 a=1 "+source+"=proxy http_x_new=n", 1)...)

		row := canonicalRows(t, x.b, c.path)[0]
		want := slices.Sorted(slices.Values([]string{`"` + c.want + `":"proxy"`, `"http_x_new":"n"`}))
		expect.Equal(t, dataOnly(t, row), `{"a":1,`+want[0]+","+want[1]+`,"id":1}`, c.path)
	}
}
