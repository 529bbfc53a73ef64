//go:build real

package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"sluice.io/sluice/internal/testkit/ports"
)

// scanWithSpark hashes all columns of the events in both tables, four times each. The first scan warms the JVM up.
const scanWithSpark = `
import os, statistics, sys
from pyspark.sql import SparkSession
home, uri = sys.argv[1:]
spark = (SparkSession.builder.master("local[1]").config("spark.driver.extraClassPath", home + "/jars/*")
         .config("spark.ui.enabled", "false").config("spark.driver.host", "127.0.0.1")
         .config("spark.sql.catalog.c", "org.apache.iceberg.spark.SparkCatalog")
         .config("spark.sql.catalog.c.type", "rest").config("spark.sql.catalog.c.uri", uri).getOrCreate())

def cpu():
    fields = open(f"/proc/{spark.sparkContext._gateway.proc.pid}/stat").read().split()
    return (int(fields[13]) + int(fields[14])) / os.sysconf("SC_CLK_TCK")

results = set()
for table in "plain", "compact":
    seconds = []
    for _ in range(4):
        before = cpu()
        query = spark.sql("SELECT sum(hash(t.id, t.session, t.user, t.page, t.device, t.seconds, t.returning, t.at)) "
                          f"FROM c.silver.{table} t")
        results.add(query.collect()[0][0])
        seconds.append(cpu() - before)
    way = "in batches" if "ColumnarToRow" in query._jdf.queryExecution().executedPlan().toString() else "row by row"
    print(f"FIGURE {os.path.basename(home)} scans {table} encodings {way} with {statistics.median(seconds[1:]):.2f} s of CPU")
assert len(results) == 1, "the scans have different results"
`

// BenchmarkEncodings appends the same events with plain and with compact encodings. It prints their sizes, and Spark's CPU time for a scan
// with each installation of Iceberg in SLUICE_BENCH_ICEBERGS. SLUICE_BENCH_EVENTS is the number of events (4 000 000).
func BenchmarkEncodings(b *testing.B) {
	events := int64(envInt(b, "SLUICE_BENCH_EVENTS", 4_000_000))
	c := newCluster(b, 1)
	c.topic(viewsName, benchPartitions)
	producePageViews(b, c.client, viewsName, benchPartitions, 0, events)

	// The settings of test clusters would make the files small.
	n := c.nodes[0]
	n.args = []string{"serve", "--data-dir", n.dir, "--lake-url", "file://" + n.lake, "--peer-listen", ports.Address(b),
		"--kafka-bootstrap-servers", c.client.OptValue("SeedBrokers").([]string)[0], "--rest-listen", strings.TrimPrefix(n.rest, "http://")}
	n.start(b)
	n.ready(b)

	for name, properties := range map[string]string{"plain": "", "compact": "delta.parquet.format.version=2.12.0"} {
		path := "silver/" + name
		n.put(b, name, map[string]string{
			"connector.class":    "LakehouseSink",
			"topics":             viewsName,
			"cdc.format":         "append",
			"bronze.enabled":     "false",
			"commit.interval.ms": "10000",
			"silver.path":        path,
			"table.properties":   properties,
		})
		awaitRowCount(b, path, events, func() int64 { return c.lake.rowCount(path) })

		snapshot, err := c.lake.snapshot(path)
		if err != nil {
			b.Fatal(err)
		}
		fmt.Printf("FIGURE %s encodings: each of %d events takes %.1f bytes\n", name, events, float64(snapshot.SizeBytes())/float64(events))
	}

	for b.Loop() {
		for _, home := range filepath.SplitList(os.Getenv("SLUICE_BENCH_ICEBERGS")) {
			spark := exec.CommandContext(b.Context(), home+"/venv/bin/python", "-c", scanWithSpark, home, n.rest+"/iceberg")
			spark.Dir = b.TempDir()
			spark.Stdout, spark.Stderr = os.Stdout, os.Stderr
			if err := spark.Run(); err != nil {
				b.Fatal(err)
			}
		}
	}
}
