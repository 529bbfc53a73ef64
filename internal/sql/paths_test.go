package sql

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/testkit/expect"
)

// baskets returns a lake with one table. Its rows have a list of two items, a list with a NULL, an empty list, and none.
func baskets(t *testing.T) Lake {
	field := func(name string, t schema.Type) schema.Field {
		return schema.Field{Name: name, Type: t, Nullable: true}
	}
	text := schema.Of(schema.String)
	maker := schema.StructOf(field("home_x0020_town", text), field("tags", schema.ArrayOf(text)))
	items := schema.ArrayOf(schema.StructOf(field("sku", text), field("maker", maker)))
	sc := schema.Schema{Fields: []schema.Field{field("id", schema.Of(schema.Long)), field("items", items)}}

	b := mem.New("lake")
	table, err := delta.Create(t.Context(), b, "silver/baskets", delta.CreateOptions{Schema: sc})
	if err != nil {
		t.Fatal(err)
	}

	object := func(members ...connectors.Value) connectors.Value { return connectors.Nested(schema.Struct, members) }
	list := func(elements ...connectors.Value) connectors.Value { return connectors.Nested(schema.Array, elements) }
	null := connectors.NullValue()
	tea := object(connectors.Text("tea"), object(connectors.Text("Porto"), list(connectors.Text("old"), connectors.Text("fair"))))

	builder := columnar.NewBuilder(sc)
	for id, value := range []connectors.Value{list(tea, object(connectors.Text("jam"), null)), list(null, tea), list(), null} {
		if err := errors.Join(builder.Append(0, connectors.Int(schema.Long, int64(id))), builder.Append(1, value)); err != nil {
			t.Fatal(err)
		}
	}

	writeRecord(t, table, builder.NewRecord())
	return Lake{Bucket: b}
}

func TestPathGoesOnAfterAnIndex(t *testing.T) {
	t.Parallel()
	lake := baskets(t)
	for _, c := range []struct{ query, want string }{
		{`SELECT items[1].sku, b.items[2]['SKU'] FROM silver.baskets b ORDER BY id`, `"tea" "jam"; null "tea"; null null; null null`},
		{`SELECT items[2].maker.tags[2], (items[2]).maker."home town" FROM silver.baskets WHERE id < 2 ORDER BY id`, `null null; "fair" "Porto"`},
		{`SELECT id FROM silver.baskets WHERE items[2].sku = 'tea'`, `1`},
		{`SELECT id FROM silver.baskets ORDER BY items[2].sku DESC NULLS LAST LIMIT 1`, `1`},
		{`SELECT items[1].sku, count(items[2].sku) FROM silver.baskets GROUP BY items[1].sku ORDER BY sku`, `"tea" 1; null 1`},
		{`SELECT a.id, b.id FROM silver.baskets a JOIN silver.baskets b ON a.items[1].sku = b.items[2].sku`, `0 1`},
		{`SELECT count(b.id) FROM silver.baskets a LEFT JOIN silver.baskets b ON a.items[1].sku = b.items[2].sku`, `1`},
		{`SELECT id FROM silver.baskets a WHERE EXISTS (SELECT 1 FROM silver.baskets b WHERE a.items[1].sku = b.items[2].sku)`, `0`},
		{`SELECT tag FROM silver.baskets, unnest(items[1].maker.tags) AS u(tag) ORDER BY 1`, `"fair"; "old"`},
	} {
		rows, err := answer(lake, c.query, Options{})
		if got := strings.Join(rows, "; "); got != c.want {
			t.Errorf("%s\ngot   %s, %v\nwant  %s", c.query, got, err, c.want)
		}
	}

	for path, want := range map[string]string{
		"items[1].price":       `has no field "price"`,
		"items[1].sku.more":    "is string, which has no keys",
		"items[1].sku[1].more": "->0->>'name'",
		"items.maker.tags":     "write items[1].maker.tags",
	} {
		if _, err := answer(lake, "SELECT "+path+" FROM silver.baskets", Options{}); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: %v, want %s", path, err, want)
		}
	}
}

func TestAColumnIsNamedAfterTheMemberBehindItsLastDot(t *testing.T) {
	t.Parallel()

	q := expect.Must(Prepare(t.Context(), "SELECT items[1].sku, items[2]['sku'] FROM silver.baskets", baskets(t), Options{Dialect: Postgres}))
	expect.Equal(t, []string{q.Schema().Fields[0].Name, q.Schema().Fields[1].Name}, []string{"sku", "items"})

	_, err := answer(baskets(t), "SELECT id.part FROM silver.baskets", Options{})
	expect.Error(t, err, "id.part")
	expect.Equal(t, strings.Contains(fmt.Sprint(err), "write "), false, "a number has no members to advise", err)
}
