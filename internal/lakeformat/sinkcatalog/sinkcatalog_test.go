package sinkcatalog

import (
	"strings"
	"testing"
	"time"
)

func TestNamesInTheCatalog(t *testing.T) {
	t.Parallel()
	c, err := Of(map[string]string{URLKey: "iceberg+https://host/api", TablesKey: "silver/orders:a.b.Orders, silver/*:*, raw/shop.*:shop.v_*"})
	if err != nil || c.Interval != time.Minute {
		t.Fatal(c, err)
	}

	for path, want := range map[string]string{
		"silver/orders":     "a/b Orders",
		"silver/db.events":  "db events",
		"silver/db/my~20t":  "db my t",
		"silver/events":     "default events",
		"raw/shop.users":    "shop v_users",
		"other/shop.Orders": "other shop_orders",
	} {
		namespace, table := c.Name(path)
		if got := strings.Join(namespace, "/") + " " + table; got != want {
			t.Errorf("%s is named %q, want %q", path, got, want)
		}
	}
}

func TestMistakesAreRefused(t *testing.T) {
	t.Parallel()
	for _, c := range [][2]string{
		{URLKey, "https://host"}, {URLKey, "iceberg+https://ann:secret@host"}, {URLKey, "iceberg+http:///path"},
		{IntervalKey, "60"}, {IntervalKey, "0s"},
		{TablesKey, "silver/a"}, {TablesKey, "silver/a:a"}, {TablesKey, "silver/*:db.a"}, {TablesKey, "a:db.a,b:db.a"}, {TablesKey, "a:db..a"},
	} {
		props := map[string]string{URLKey: "iceberg+glue://?region=eu-west-1"}
		props[c[0]] = c[1]
		if _, err := Of(props); err == nil {
			t.Errorf("%s=%s was accepted", c[0], c[1])
		}
	}
}
