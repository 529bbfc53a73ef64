//go:build real

package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/internal/demo/shop"
	"sluice.io/sluice/internal/testkit/engines"
	"sluice.io/sluice/internal/testkit/icebergrest"
	"sluice.io/sluice/internal/testkit/proc"
)

// testNestedJSON has engines read structs from JSON while these gain members and change their types. The tables are published with derived
// field IDs and with those of column mapping.
func testNestedJSON(t *testing.T, readers []*engines.Engine) {
	catalog := icebergrest.StartReal(t)
	c := prepare(t, 1, stack{})
	n := c.nodes[0]
	n.env = append(n.env, "SLUICE_CATALOG_URL=iceberg+"+catalog, "SLUICE_CATALOG_CREDENTIAL=sluice:secret", "SLUICE_CATALOG_INTERVAL=200ms")
	c.startAll(t, []int{0})
	c.topic("orders", 1)

	levels := []string{"widest", "full"}
	for _, level := range levels {
		n.put(t, level, map[string]string{
			"connector.class":      "LakehouseSink",
			"topics":               "orders",
			"cdc.format":           "append",
			"commit.interval.ms":   "200",
			"bronze.path":          "bronze/" + level,
			"silver.path":          "silver/" + level,
			"silver.compatibility": level,
			"silver.json.nested":   "struct",
			"silver.columns.types": "labels:map<string,long>",
		})
	}

	for i, step := range []struct{ event, stored string }{
		{`{"buyer":{"id":7},"items":[{"sku":"a"}],"later":[],"grid":[],"extra":{},"labels":{"a":1}}`, `"buyer":{"id":7}`},
		// These members are only added, so the first file stays. "later" is not left out, since PyIceberg reads a NULL list of structs as empty.
		{`{"buyer":{"geo":{"lat":1.5},"id":8,"home town":"Lund"},"items":[{"count":2},null],"extra":{"tags":["x"]},"later":[]}`,
			`"geo":{"lat":1.5}`},
		// These types change, so the files are rewritten.
		{`{"buyer":{"id":"nine"},"items":[{"count":2.5}],"later":[{"a":1}],"grid":[[1]]}`, `"later":[{"a":1}]`},
	} {
		record := shop.Record{Topic: "orders", TimestampMs: time.Now().UnixMilli(), Value: []byte(step.event)}
		if err := produce(c.client, []shop.Record{record}); err != nil {
			t.Fatal(err)
		}

		for _, level := range levels {
			table := published{catalog: catalog, path: "silver/" + level}
			proc.Eventually(t, 2*time.Minute, table.path+" is published", func() (bool, string) {
				got, err := table.read(readers[0])
				return len(got) == i+1, fmt.Sprint(got, err)
			})

			want := slices.Sorted(slices.Values(n.cat(t, table.path)))
			if !strings.Contains(strings.Join(want, "\n"), step.stored) {
				t.Fatalf("%s lacks %s: %s", table.path, step.stored, want)
			}

			for _, e := range readers {
				got, err := table.read(e)
				if err != nil || !slices.Equal(got, want) {
					t.Errorf("after %s, %s reads %s as\n%s\nwant\n%s\n%v", step.event, e.Name, table.path, got, want, err)
				}
			}
		}
	}
}
