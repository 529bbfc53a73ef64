package eventmodel

import (
	"strings"
	"testing"
)

func TestRoutes(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ route, kind, id, want, fault string }{
		{"id.split('/')[0]", "order", "acme/order-7", "acme", ""},
		{"type == 'order' ? id.split('/')[0] : id", "customer", "acme", "acme", ""},
		{"id.split('/')[1]", "order", "acme", "", "events.route fails for order/acme"},
		{"size(id)", "", "", "", "must return a string"},
		{"id.spilt('/')", "", "", "", "line 1, column 9"},
		{"data.tenant", "", "", "", "undeclared reference to 'data'"},
	} {
		r, err := ParseRoute(c.route)
		got := ""
		if err == nil {
			got, err = r.Of(c.kind, c.id)
		}
		if got != c.want || (err != nil) != (c.fault != "") || (err != nil && !strings.Contains(err.Error(), c.fault)) {
			t.Errorf("%s of %s/%s: %q, %v; want %q, %q", c.route, c.kind, c.id, got, err, c.want, c.fault)
		}
	}

	var none *Route
	if got, err := none.Of("customer", "C1"); got != "customer/C1" || err != nil {
		t.Errorf("without a route: %q, %v", got, err)
	}
}
