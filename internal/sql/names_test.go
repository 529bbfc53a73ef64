package sql

import (
	"context"
	"errors"
	"strings"
	"testing"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore/mem"
)

// namedLake returns a lake in which the only row of each table has the table's number in paths.
func namedLake(t *testing.T, paths ...string) Names {
	t.Helper()
	b := mem.New("lake")
	for i, path := range paths {
		makeTable(t, b, path, "id long", string(rune('0'+i)))
	}
	return Names{Catalog: Lake{Bucket: b}, Tables: func(context.Context) ([]string, error) { return paths, nil }}
}

func TestShortNames(t *testing.T) {
	names := namedLake(t, "silver/shop.public.orders", "bronze/shop.public.orders", "silver/shop.public.users", "silver/shop.auth.users",
		"silver/shop.public.items", "items", "silver/shop.public.cards", "silver/shop.secret.cards", "silver/shop.secret.salaries",
		"bronze/shop.public.visits")
	names.Readable = func(path string) bool { return !strings.Contains(path, "secret") }

	for query, want := range map[string]string{
		"SELECT id FROM orders":                      "0",
		"SELECT Orders.id FROM ORDERS":               "0",
		"SELECT public.orders.id FROM public.orders": "0",
		"SELECT id FROM silver.orders":               "0",
		"SELECT id FROM silver.shop_public_orders":   "0",
		"SELECT id FROM bronze.orders":               "1",
		"SELECT id FROM bronze.visits":               "9",
		"SELECT id FROM visits":                      "the lake has no table visits (SHOW TABLES",
		"SELECT id FROM auth.users":                  "3",
		"SELECT id FROM items":                       "5",
		"SELECT id FROM cards":                       "6",
		"SELECT id FROM users":                       "such as silver.shop.auth.users or silver.shop.public.users",
		"SELECT id FROM ordres":                      "did you mean silver.shop.public.orders?",
		"SELECT id FROM gold.orders":                 "the lake has no table gold/orders (SHOW TABLES",
		"SELECT id FROM salaries":                    "the lake has no table salaries (SHOW TABLES",
		"SELECT id FROM salarys":                     "the lake has no table salarys (SHOW TABLES",
	} {
		got, err := cells(names, query)
		if (err != nil && (len(want) == 1 || !strings.Contains(err.Error(), want))) || (err == nil && got[0] != want) {
			t.Errorf("%s = %q, %v; want %s", query, got, err, want)
		}
	}
}

// failingFor is a Catalog whose store fails for one table.
type failingFor struct {
	Catalog
	path string
}

var errStore = errors.New("the store does not answer")

func (f failingFor) Table(ctx context.Context, name []string) (*delta.Table, error) {
	if Path(name) == f.path {
		return nil, errStore
	}
	return f.Catalog.Table(ctx, name)
}

func TestAFailingStoreDoesNotSelectAnotherTable(t *testing.T) {
	names := namedLake(t, "silver/orders", "silver/shop.orders")
	names.Catalog = failingFor{names.Catalog, "silver/orders"}
	if got, err := cells(names, "SELECT id FROM silver.orders"); !errors.Is(err, errStore) {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestQualify(t *testing.T) {
	names := namedLake(t, "silver/shop.public.orders", "silver/shop.public.order lines", "silver/shop.public.users",
		"silver/shop.auth.users")
	names.Preferred = []string{"silver/shop.auth.users"}
	const orders = "silver.shop.public.orders"
	for query, want := range map[string]string{
		"SELECT 'orders' FROM orders -- orders":                    "SELECT 'orders' FROM " + orders + " -- orders",
		`SELECT 1 FROM public . "order lines" l, users`:            `SELECT 1 FROM silver."shop.public.order lines" l, silver.shop.auth.users`,
		"WITH users AS (SELECT 1 FROM orders) SELECT 1 FROM users": "WITH users AS (SELECT 1 FROM " + orders + ") SELECT 1 FROM users",
		"SELECT (SELECT id FROM orders) FROM later":                "SELECT (SELECT id FROM " + orders + ") FROM later",
		`SELECT 1 FROM silver."shop.public.orders"`:                `SELECT 1 FROM silver."shop.public.orders"`,
		"SELECT FROM orders WHERE":                                 "SELECT FROM orders WHERE",
	} {
		if got, err := names.Qualify(t.Context(), query); got != want || err != nil {
			t.Errorf("Qualify(%s) = %s, %v; want %s", query, got, err, want)
		}
	}

	names.Preferred = nil
	if _, err := names.Qualify(t.Context(), "SELECT 1 FROM users"); !errors.Is(err, ErrName) {
		t.Errorf("an ambiguous name gives %v", err)
	}
}

func TestStoredColumnNames(t *testing.T) {
	names := namedLake(t, "t")
	for query, want := range map[string]string{
		`SELECT count(*), count(id), sum(id) + 1, max(id) AS "Total Slots" FROM t`: "count count_1 column Total_x0020_Slots",
		`SELECT min(id) FROM t UNION ALL SELECT max(id) FROM t`:                    "min",
		`SELECT id+1, "a b" FROM (SELECT id, id AS a_x0020_b FROM t) s`:            "id+1 a_x0020_b",
	} {
		q, err := Prepare(t.Context(), query, names, Options{Stored: true})
		if err != nil {
			t.Fatal(err)
		}

		var got []string
		for _, f := range q.Schema().Fields {
			got = append(got, f.Name)
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%s has the columns %q, want %s", query, got, want)
		}
	}
}
