package takeover

import (
	"fmt"
	"strings"
	"testing"
)

func TestSortOrderOfPlainColumnsIsInherited(t *testing.T) {
	f := newFixture(t, true)
	const order = `{"order-id":1,"fields":[{"source-id":1,"transform":"identity","direction":"asc","null-order":"nulls-last"},
		{"source-id":2,"transform":%q,"direction":"desc","null-order":"nulls-last"}]},`

	for _, c := range []struct{ transform, settings, want string }{
		{"identity", "", "id nulls last,at desc"},
		{"identity", "silver.sort.by=note", ""},
		{"day", "", ""},
	} {
		old := f.asIceberg(`"default-sort-order-id":0`, `"default-sort-order-id":1`,
			`"sort-orders":[`, `"sort-orders":[`+fmt.Sprintf(order, c.transform))
		problems := old.inherit(f.handover(strings.Fields(c.settings)...).cfg)
		if got := strings.Join(old.origin.Inherited.SortBy, ","); got != c.want || len(problems) > 0 {
			t.Errorf("%+v: the table inherits %q, with the problems %v", c, got, problems)
		}
	}
}
