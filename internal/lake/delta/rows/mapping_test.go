package rows

import (
	"encoding/json"
	"testing"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
)

func TestNestedIDs(t *testing.T) {
	t.Parallel()
	long := schema.Of(schema.Long)
	old := schema.Field{Name: "old", Type: schema.ArrayOf(long), Metadata: map[string]json.RawMessage{columnar.KeyColumnID: []byte("1")}}
	s, top := MapColumns(schema.Schema{Fields: []schema.Field{old, {Name: "m", Type: schema.MapOf(long, schema.ArrayOf(long))}}}, 0, OwnName)
	if got := s.Fields[0].Metadata[columnar.KeyNestedIDs]; got != nil {
		t.Errorf("a column whose files have no ids for elements got %s", got)
	}
	if got := string(s.Fields[1].Metadata[columnar.KeyNestedIDs]); got != `{"m.key":3,"m.value":4,"m.value.element":5}` || top != 5 {
		t.Errorf("%s, up to %d", got, top)
	}

	s.Fields = append(s.Fields, schema.Field{Name: "later", Type: long})
	_, top = MapColumns(s, 0, OwnName)
	if top != 6 {
		t.Errorf("the next column has the id %d", top)
	}
}
