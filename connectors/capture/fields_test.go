package capture

import (
	"slices"
	"testing"
)

func TestExcludedFields(t *testing.T) {
	entries, err := ParseFields("shop.users.v2.a, shop.*.b.c,*.users.v2.d,*.*.owner._id,crm.users.v2.e,")
	got := (&Options{ExcludedFields: entries}).ExcludedFieldsOf(TableID{"shop", "users.v2"})
	if want := []string{"a", "b.c", "d", "owner._id"}; err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q, %v, want %q", got, err, want)
	}

	for _, list := range []string{"users.password", "shop.users._id", "shop.users.*", "shop.user*.password", `shop\.users\.a`, "shop..a"} {
		if _, err := ParseFields(list); err == nil {
			t.Errorf("%s is accepted, although it would not be honored", list)
		}
	}
}
