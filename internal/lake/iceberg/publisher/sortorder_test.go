package publisher

import (
	"fmt"
	"strings"
	"testing"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lakeformat/sortorder"
)

func TestEntryFollowsTheOrderOfASortedTable(t *testing.T) {
	simulate(t, func(w *world) {
		user := schema.Field{Name: "user", Type: schema.StructOf(column("id", schema.Long)), Nullable: true}
		options := delta.CreateOptions{Schema: schema.Schema{Fields: []schema.Field{column("id", schema.Long), user}}}
		table, err := delta.Create(w.Context(), w.lake, "silver/clicks", options)
		w.must(err)
		clicks := &source{w, table}

		byID := sortorder.Column{Path: []string{"id"}}
		byUser := sortorder.Column{Path: []string{"user", "id"}, Descending: true, NullsLast: true}
		for _, step := range []struct {
			order sortorder.Order
			want  string
		}{
			{sortorder.Order{byID}, "{1 [{1 asc nulls-first}]}"},
			{sortorder.Order{byUser, byID}, "{2 [{3 desc nulls-last} {1 asc nulls-first}]}"},
			{nil, "{0 []}"},
			{sortorder.Order{byID}, "{1 [{1 asc nulls-first}]}"},
		} {
			clicks.alter(func(m *delta.Metadata) { m.Configuration = map[string]string{sortorder.Property: step.order.Encode()} })
			w.settle()
			m := clicks.entry()
			if !strings.Contains(fmt.Sprint(m.Orders), step.want) || !strings.HasPrefix(step.want, fmt.Sprint("{", m.OrderID)) {
				w.Fatalf("the order is %d of %v, want %s. The schemas are %s", m.OrderID, m.Orders, step.want, m.Schemas)
			}
		}
	})
}
