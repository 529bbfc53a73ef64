//go:build real

package e2e

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"sluice.io/sluice/internal/demo/shop"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/testkit/engines"
	"sluice.io/sluice/internal/testkit/icebergrest"
	"sluice.io/sluice/internal/testkit/ports"
	"sluice.io/sluice/internal/testkit/proc"
)

// published is a table of the lake, and the catalog in which it is.
type published struct {
	catalog, path string
	store         map[string]any
}

func (p published) read(e *engines.Engine) ([]string, error) {
	return e.Ask(engines.Request{Do: "iceberg", Path: p.catalog, Name: lakeformat.CatalogNameOf(p.path).String(), Args: p.store})
}

// awaitPublished waits until an engine reads the same rows through the catalog as a reader of the Delta table.
func (n *node) awaitPublished(t *testing.T, e *engines.Engine, p published) {
	t.Helper()
	proc.Eventually(t, 2*time.Minute, p.path+" is current in "+p.catalog, func() (bool, string) {
		got, err := p.read(e)
		if err != nil {
			return false, err.Error()
		}
		want := slices.Sorted(slices.Values(n.cat(t, p.path)))
		return len(got) > 0 && slices.Equal(got, want), fmt.Sprintf("%d rows, and %d in the Delta table", len(got), len(want))
	})
}

// TestPublishedUnderKills publishes the shop in Iceberg's REST catalog and in Glue, while the leader is killed. The full run also kills
// another node, and reads with Spark.
func TestPublishedUnderKills(t *testing.T) {
	rest, glue := icebergrest.StartReal(t), icebergrest.StartGlue(t)
	readers := []*engines.Engine{engines.StartIceberg(t, "pyiceberg"), engines.StartIceberg(t, "duckdb")}
	victims := []int{0} // counted from the leader
	var starting sync.WaitGroup
	defer starting.Wait()

	if os.Getenv("SLUICE_FULL") != "" {
		spark := engines.StartIceberg(t, "spark")
		starting.Go(func() { _, _ = spark.Ask(engines.Request{Do: "run", SQL: "spark.range(1).toArrow()"}) })
		readers = append(readers, spark)
		victims = append(victims, 1)
	}

	c := prepare(t, 3, stack{})
	for _, n := range c.nodes {
		n.env = append(n.env, "SLUICE_CATALOG_URL=iceberg+"+rest, "SLUICE_CATALOG_CREDENTIAL=sluice:secret", "SLUICE_CATALOG_INTERVAL=1s",
			"AWS_ACCESS_KEY_ID=test", "AWS_SECRET_ACCESS_KEY=test", "AWS_EC2_METADATA_DISABLED=true")
	}

	c.startAll(t, []int{0, 1, 2})
	c.shop(t, 1, map[string]string{"commit.interval.ms": "500"})
	orders := c.load.Topics()[1]
	c.nodes[0].put(t, "glue", c.config(map[string]string{
		"topics":             orders,
		"bronze.path":        "raw/${topic}",
		"silver.path":        "glue/${topic}",
		"catalog.url":        "iceberg+glue://?region=eu-central-1&endpoint=" + glue,
		"catalog.interval":   "1s",
		"commit.interval.ms": "500",
	}))

	c.nodes[0].put(t, "revenue", map[string]string{
		"connector.class": "LakehouseGold",
		"gold.query": fmt.Sprintf(
			"SELECT status, count(*) AS n FROM silver.%q GROUP BY status", orders),
	})
	c.load.run(c.client, 100)
	tables := []published{{catalog: rest, path: "silver/" + orders}, {catalog: "glue+" + glue, path: "glue/" + orders},
		{catalog: rest, path: "gold/revenue"}, {catalog: rest, path: "bronze/" + c.load.Topics()[0]}}

	// advances waits until both catalogs show other rows. A table that could be read once must stay readable.
	seen := map[string][]string{}
	advances := func() {
		t.Helper()
		for _, p := range tables[:2] {
			proc.Eventually(t, 2*time.Minute, p.path+" advances", func() (bool, string) {
				before := seen[p.path]
				got, err := p.read(readers[0])
				if err != nil && len(before) > 0 {
					t.Fatalf("%s: %v", p.path, err)
				}
				seen[p.path] = got
				return len(got) > 0 && !slices.Equal(got, before), fmt.Sprint(err)
			})
		}
	}

	advances()
	for _, after := range victims {
		c.whole(t)
		victim := c.nodes[(c.leader(t)+after)%3]
		victim.Kill()
		advances()
		advances() // The first change may be from before the kill.
		victim.start(t)
		victim.ready(t)
	}

	c.load.end(t)
	n := c.nodes[0]
	n.caughtUp(t, "shop", c.load.ends(), shopFeeds(c.load.Shop), 3*time.Minute)
	want := slices.Sorted(slices.Values(c.load.Expected(shop.Tables()[1])))
	proc.Eventually(t, 2*time.Minute, "the second sink has caught up", func() (bool, string) {
		got := source(t, n.cat(t, "glue/"+orders))
		return slices.Equal(got, want), fmt.Sprintf("%d rows, want %d", len(got), len(want))
	})

	n.call(t, "PUT", "/connectors/revenue/stop", nil)
	for _, p := range tables {
		n.awaitPublished(t, readers[0], p)
	}

	t.Run("whole transactions", func(t *testing.T) { testPublishedTransactions(t, n, rest, readers[0]) }) // The servers are slow to start.
	for _, n := range c.nodes {
		n.Kill()
	}

	for _, e := range readers {
		for _, p := range tables {
			got, err := p.read(e)
			if err != nil {
				t.Fatalf("%s reads %s: %v", e.Name, p.path, err)
			}
			sameRows(t, e.Name+" reads "+p.path, got, slices.Sorted(slices.Values(n.cat(t, p.path))))
		}
	}
}

func nessieURL(port int) string { return fmt.Sprintf("http://127.0.0.1:%d/iceberg", port) }

// startNessie runs Nessie with the lake of a node as its warehouse, and returns its URL. options are further ones for S3.
func startNessie(t *testing.T, n *node, port int, options ...string) string {
	program := os.Getenv("SLUICE_NESSIE")
	if program == "" {
		t.Skip("SKIPPED: SLUICE_NESSIE names no program; `.ci/stack/nessie` installs it, .ci/real sets it")
	}

	warehouse, _, _ := strings.Cut(n.lake, "?")
	args := []string{"-Dquarkus.http.host=127.0.0.1", fmt.Sprint("-Dquarkus.http.port=", port), "-Dquarkus.management.host=127.0.0.1",
		fmt.Sprint("-Dquarkus.management.port=", ports.Free(t)), "-Dquarkus.otel.sdk.disabled=true", "-Dnessie.catalog.default-warehouse=lake",
		"-Dnessie.catalog.warehouses.lake.location=" + warehouse}
	for _, option := range append(options, "endpoint="+os.Getenv("AWS_ENDPOINT_URL"), "path-style-access=true",
		"region="+os.Getenv("AWS_REGION"), "auth-type=APPLICATION_GLOBAL", "request-signing-enabled=false") {
		args = append(args, "-Dnessie.catalog.service.s3.default-options."+option)
	}

	proc.Start(t, "nessie", []string{"AWS_EC2_METADATA_DISABLED=true"}, program, args...).Quiet()
	icebergrest.Await(t, nessieURL(port)+"/v1/config")
	return nessieURL(port)
}

// TestPublishedInNessie also covers a lake in object storage.
func TestPublishedInNessie(t *testing.T) {
	c := prepare(t, 1, stack{minio: true})
	n := c.nodes[0]
	store := map[string]any{}
	for _, name := range []string{"AWS_ENDPOINT_URL", "AWS_REGION", "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"} {
		store[name] = os.Getenv(name)
	}

	nessie := startNessie(t, n, ports.Free(t))
	n.env = append(n.env, "SLUICE_CATALOG_URL=iceberg+"+nessie, "SLUICE_CATALOG_INTERVAL=1s")
	c.startAll(t, []int{0})
	c.shop(t, 1, nil)
	c.load.run(c.client, 100)
	e := engines.StartIceberg(t, "pyiceberg")
	orders := published{nessie, "silver/" + c.load.Topics()[1], store}
	proc.Eventually(t, 2*time.Minute, "the orders are published", func() (bool, string) {
		got, err := orders.read(e)
		return len(got) > 0, fmt.Sprint(err)
	})

	// A rebuild with column mapping changes all field IDs, so the entry's history ends.
	rebuild := map[string]any{"settings": map[string]string{"silver.compatibility": "full"}}
	if status, body := n.call(t, "POST", "/sluice/v1/tables/"+strings.Replace(orders.path, "/", "%2F", 1)+"/rebuild", rebuild); status != 202 {
		t.Fatal(body)
	}

	proc.Eventually(t, 2*time.Minute, "the table is rebuilt", func() (bool, string) {
		_, body := n.call(t, "GET", "/sluice/v1/tables/"+strings.Replace(orders.path, "/", "%2F", 1), nil)
		return strings.Contains(body, "REBUILD"), body
	})
	c.load.end(t)
	n.caughtUp(t, "shop", c.load.ends(), shopFeeds(c.load.Shop), 3*time.Minute)
	n.awaitPublished(t, e, orders)
	n.awaitPublished(t, e, published{nessie, "bronze/" + c.load.Topics()[0], store})
}
