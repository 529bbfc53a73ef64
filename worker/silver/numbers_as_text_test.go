package silver_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestDocumentsThatMakeAFieldOfNumbersText(t *testing.T) {
	t.Parallel()
	decimal := func(digits string) string { return `{"$numberDecimal":"` + digits + `"}` }
	for _, c := range []struct{ field, values, setting, want string }{
		{field: "n", values: `9 120 35 ""`, want: "n:long"},
		{field: "n", values: `"" 9 120`, want: "n:long"},
		{field: "n", values: `9.5 120 35 "n/a"`, want: "n:double"},
		{field: "n", values: `"n/a" 9 120 35`, want: "n:long"},
		{field: "n", values: `9 120 35 "12"`, want: "n:long"},
		{field: "n", values: decimal("9.50") + " " + decimal("120.00") + ` ""`, want: "n:decimal(38,9)"},
		{field: "n", values: decimal("9.50") + " " + decimal("120.00")},
		{field: "n", values: `9 "red" "green"`},
		{field: "n", values: `10115 80331 "01067"`},
		{field: "zipCode", values: `10115 80331 "K1A"`},
		{field: "n", values: `9 120 35 ""`, setting: "silver.columns.types=n:string"},
	} {
		values := strings.Fields(c.values)
		for _, size := range []int{1, len(values)} {
			x := newWatched(t, append(strings.Fields(c.setting), nativeTypes)...)
			var in []connectors.Change
			for i, v := range values {
				in = append(in, x.document("c", fmt.Sprint(i), `,"`+c.field+`":`+v)...)
			}
			for batch := range slices.Chunk(in, size) {
				x.merge(batch...)
				x.open("silver/t")
			}

			x.rest()
			var fixes string
			for _, n := range x.reporter.All() {
				if n.Kind == "order-as-text" && n.NeedsAttention() {
					_, fixes, _ = strings.Cut(strings.Trim(n.Repair, "'"), "...,")
				}
			}
			expect.Equal(t, fixes, c.want, c.values, "in batches of", size)
		}
	}
}
