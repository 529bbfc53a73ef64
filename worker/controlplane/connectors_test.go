package controlplane

import "testing"

func TestQueryName(t *testing.T) {
	t.Parallel()
	for path, want := range map[string]string{
		"silver/shop.public.orders": `silver."shop.public.orders"`,
		"t3/silver/x":               `"t3"."silver/x"`,
		"orders":                    `"orders"`,
		`gold/a"b`:                  `gold."a""b"`,
	} {
		if got := queryName(path); got != want {
			t.Errorf("%s is %s, not %s", path, got, want)
		}
	}
}
