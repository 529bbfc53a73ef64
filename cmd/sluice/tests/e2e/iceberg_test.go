//go:build real

package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/testkit/engines"
	"sluice.io/sluice/internal/testkit/proc"
)

// TestIcebergWhileTablesChange has three engines read all tables of the shop through two nodes at once, while it is busy.
func TestIcebergWhileTablesChange(t *testing.T) {
	var readers []*engines.Engine
	for _, name := range []string{"pyiceberg", "duckdb", "spark"} {
		readers = append(readers, engines.StartIceberg(t, name))
	}

	t.Run("nested JSON", func(t *testing.T) { testNestedJSON(t, readers) }) // The engines are slow to start.

	for _, on := range []stack{{}, {minio: true}} {
		t.Run(fmt.Sprint("minio=", on.minio), func(t *testing.T) {
			c := prepare(t, 2, on)
			for _, n := range c.nodes {
				n.env = append(n.env, "SLUICE_ICEBERG_INTERVAL=200ms")
			}

			c.startAll(t, []int{0, 1})
			c.shop(t, 1, map[string]string{"commit.interval.ms": "500"})
			c.nodes[0].put(t, "revenue", map[string]string{
				"connector.class": "LakehouseGold",
				"gold.query": fmt.Sprintf(
					"SELECT status, count(*) AS n FROM silver.%q GROUP BY status", c.load.Topics()[1]),
			})

			c.load.run(c.client, 10)
			paths := []string{"gold/revenue", "bronze/" + c.load.Topics()[0]}
			for _, topic := range c.load.Topics() {
				paths = append(paths, "silver/"+topic)
			}

			store := map[string]any{}
			for _, name := range []string{"AWS_ENDPOINT_URL", "AWS_REGION", "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"} {
				if on.minio {
					store[name] = os.Getenv(name)
				}
			}

			t.Run("read", func(t *testing.T) {
				for i, e := range readers {
					t.Run(e.Name, func(t *testing.T) {
						t.Parallel()
						for j, path := range paths {
							c.nodes[(i+j)%2].readIceberg(t, e, path, store)
						}
					})
				}
			})

			c.load.end(t)
			if !on.minio {
				c.nodes[0].caughtUp(t, "shop", c.load.ends(), shopFeeds(c.load.Shop), 3*time.Minute)
				c.nodes[0].runCatalogSnippets(t, readers, "silver/"+c.load.Topics()[1])
			}
		})
	}
}

// icebergVersion loads a table from the catalog, and returns the Delta version that its current snapshot names.
func (n *node) icebergVersion(t *testing.T, path string) int {
	t.Helper()
	name := lakeformat.CatalogNameOf(path)
	var answer struct {
		Metadata struct {
			Snapshots []struct{ Summary map[string]string }
		}
	}

	proc.Eventually(t, time.Minute, "the catalog has "+path, func() (bool, string) {
		status, body := n.call(t, "GET", "/iceberg/v1/namespaces/"+name.Namespace+"/tables/"+name.Table, nil)
		if status != 200 && status != 404 {
			t.Fatal(body)
		}
		return status == 200 && json.Unmarshal([]byte(body), &answer) == nil, body
	})

	snapshots := answer.Metadata.Snapshots
	version, err := strconv.Atoi(snapshots[len(snapshots)-1].Summary["delta.version"])
	if err != nil {
		t.Fatal(err)
	}
	return version
}

// readIceberg checks that an engine gets the rows of a Delta version between those that the catalog names before and after. The list of
// snapshots need not have it, since two nodes may export different versions at once.
func (n *node) readIceberg(t *testing.T, e *engines.Engine, path string, store map[string]any) {
	t.Helper()
	before := n.icebergVersion(t, path)
	got, err := e.Ask(engines.Request{Do: "iceberg", Path: n.rest + "/iceberg", Name: lakeformat.CatalogNameOf(path).String(), Args: store})
	if err != nil {
		t.Fatalf("%s: %v", path, err)
	}

	after := n.icebergVersion(t, path)
	var want []string
	for version := before; version <= after; version++ {
		want = slices.Sorted(slices.Values(n.cat(t, path, "--version", strconv.Itoa(version))))
		if slices.Equal(got, want) {
			return
		}
	}

	sameRows(t, fmt.Sprintf("%s at one of the versions %d to %d", path, before, after), got, want)
}

// runCatalogSnippets runs the examples of docs/reading-tables.md#the-iceberg-catalog, which print the number of orders.
func (n *node) runCatalogSnippets(t *testing.T, readers []*engines.Engine, orders string) {
	page, err := os.ReadFile(filepath.Join(proc.Root(t), "docs", "reading-tables.md"))
	_, section, _ := strings.Cut(string(page), "\n## The Iceberg catalog\n")
	section, _, _ = strings.Cut(section, "\n## ")
	snippets := regexp.MustCompile("(?s)```(python|sql)\n(.*?)```").FindAllStringSubmatch(section, -1)
	if len(snippets) != 4 {
		t.Fatalf("%d snippets, %v", len(snippets), err)
	}

	want := strconv.Itoa(len(n.cat(t, orders)))
	for i, s := range snippets {
		e := readers[max(i-1, 0)] // Polars is beside PyIceberg
		proc.Eventually(t, time.Minute, "the snippet prints "+want, func() (bool, string) {
			got, err := e.Ask(engines.Request{Do: "run", SQL: strings.ReplaceAll(s[2], "http://localhost:8083", n.rest)})
			if err != nil {
				t.Fatalf("%s: %v", s[2], err)
			}
			return len(got) == 1 && strings.Trim(got[0], "(,)") == want, fmt.Sprint(got, s[2])
		})
	}
}
