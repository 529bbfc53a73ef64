package sql

import (
	"context"
	"strings"
	"testing"

	"sluice.io/sluice/internal/sql/format"
	"sluice.io/sluice/internal/sql/syntax"
)

func TestDescribeTellsNumbersFromText(t *testing.T) {
	t.Parallel()
	sc, recs, err := Show(t.Context(), &syntax.Show{Table: []string{"silver", "a"}}, numeralLake(t), nil)
	if err != nil {
		t.Fatal(err)
	}

	var types []string
	for row, err := range format.Rows(sc, recs) {
		if err != nil {
			t.Fatal(err)
		}
		types = append(types, row[1])
	}

	if got := strings.Join(types, ", "); got != "string (numbers), string (numbers), long, string" {
		t.Error(got)
	}
}

// TestShow checks the statements that list tables and columns, and that every listed name can be used in a query.
func TestShow(t *testing.T) {
	t.Parallel()
	lake := shopLake(t)
	paths := []string{"silver/shop.public.orders", "silver/shop.public.customers", "gold/by-day"}

	tables := func(context.Context) ([]string, error) { return paths, nil }
	for text, want := range map[string]string{
		"SHOW TABLES;":                          "gold.\"by-day\";silver.shop.public.customers;silver.shop.public.orders",
		`\dt`:                                   "gold.\"by-day\";silver.shop.public.customers;silver.shop.public.orders",
		"show tables in gold":                   `gold."by-day"`,
		"DESCRIBE silver.shop.public.customers": "id,long,;country,string,;name,string,",
		`\d silver."shop.public.customers"`:     "id,long,;country,string,;name,string,",
		"SHOW COLUMNS FROM silver.shop.public.customers": "id,long,;country,string,;name,string,",
	} {
		s, err := syntax.ReadShow(text)
		if err != nil || s == nil {
			t.Errorf("%s: %v", text, err)
			continue
		}
		sc, recs, err := Show(t.Context(), s, lake, tables)
		if err != nil {
			t.Fatal(err)
		}

		var got []string
		for row, err := range format.Rows(sc, recs) {
			if err != nil {
				t.Fatal(err)
			}
			got = append(got, strings.Join(row, ","))
		}

		if strings.Join(got, ";") != want {
			t.Errorf("%s: %s, want %s", text, strings.Join(got, ";"), want)
		}
	}

	for _, p := range paths[:2] {
		if _, err := answer(lake, "SELECT count(*) FROM "+NameOf(p), Options{}); err != nil {
			t.Error(err)
		}
	}

	for text, want := range map[string]string{
		"SELECT 1":         "",
		"DESCRIBE":         "the name of a table expected",
		"SHOW TABLES IN 5": "a folder",
		"'":                "",
	} {
		if s, err := syntax.ReadShow(text); (s != nil && want == "") || (want != "" && (err == nil || !strings.Contains(err.Error(), want))) {
			t.Errorf("%s: %+v, %v", text, s, err)
		}
	}
}
