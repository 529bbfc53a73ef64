package mysql

import (
	"testing"

	"sluice.io/sluice/internal/sql/syntax"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestOnlyAnEqualityWithATextNarrowsTheCatalog(t *testing.T) {
	t.Parallel()

	for condition, want := range map[string]wanted{
		"C.table_schema = 'd' AND c.table_name = 't'": {database: "d", table: "t"},
		"other.table_name = 't'":                      {},
		"c.table_name <> 't'":                         {},
		"c.table_name = 0":                            {},
		"lower(c.table_name) = 't'":                   {},
	} {
		query := expect.Must(syntax.Parse("SELECT 1 FROM c WHERE " + condition))
		expect.Equal(t, wantedBy(query.Where, "c"), want, condition)
	}
}
