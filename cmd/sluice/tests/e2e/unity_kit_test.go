//go:build real

package e2e

import (
	"fmt"
	"net/http"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice.io/sluice/internal/testkit/cdctest"
	"sluice.io/sluice/internal/testkit/engines"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/internal/testkit/proc"
	"sluice.io/sluice/internal/testkit/s3"
	"sluice.io/sluice/internal/testkit/unity"
)

// unityStack is a Unity Catalog and its readers.
type unityStack struct {
	*unity.Server
	pyiceberg, duckdb *engines.Engine
}

func startUnity(t *testing.T) *unityStack {
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	return &unityStack{unity.Start(t), engines.StartIceberg(t, "pyiceberg"), engines.StartIceberg(t, "duckdb")}
}

// copying is a cluster that copies a keyed, a partitioned appended and a gold table to a catalog of its own.
type copying struct {
	*cluster
	unity     *unityStack
	warehouse string
	n         *node // gets the requests
	// round counts the calls of send. Each row has the round that has written it.
	round int
}

// startCopying starts a cluster, and waits until the first rows can be read. The catalog has the permissions of user.
func (u *unityStack) startCopying(t *testing.T, nodes *cluster, warehouse string, user s3.User, env ...string) *copying {
	env = append(env, "SLUICE_CATALOG_URL="+u.AddCatalog(t, warehouse, user), "SLUICE_CATALOG_STORAGE=catalog", "SLUICE_CATALOG_INTERVAL=1s")
	var all []int
	for i, n := range nodes.nodes {
		n.env = append(n.env, env...)
		all = append(all, i)
	}
	nodes.startAll(t, all)

	c := &copying{cluster: nodes, unity: u, warehouse: warehouse, n: nodes.nodes[0]}
	c.create(t)
	c.n.put(t, "rounds", map[string]string{
		"connector.class": "LakehouseGold",
		"gold.query":      "SELECT turn, count(*) AS n FROM silver.users GROUP BY turn",
	})

	c.change(t, "")
	c.awaitEqual(t)
	return c
}

// create creates the topics and their sinks.
func (c *copying) create(t *testing.T) {
	c.topic("users", 2)
	c.topic("clicks", 3)
	c.n.put(t, "users", map[string]string{"connector.class": "LakehouseSink", "topics": "users", "commit.interval.ms": "200"})
	c.n.put(t, "clicks", map[string]string{
		"connector.class":      "LakehouseSink",
		"topics":               "clicks",
		"cdc.format":           "append",
		"silver.columns.types": "at:timestamp",
		"silver.partition.by":  "day(at),region",
		"commit.interval.ms":   "200",
	})
}

const rowsPerRound = 40

// send adds users and clicks, and updates and deletes a few of the previous round's users. more has further members for each row.
func (c *copying) send(t *testing.T, more string) {
	c.round++
	var records []*kgo.Record
	user := func(op string, id int) {
		e := cdctest.Event{Op: op, LSN: c.round*1000 + len(records)}
		if op == "d" {
			e.Before = cdctest.ID(id)
		} else {
			e.After = fmt.Sprintf(`{"id":%d,"name":"person %[1]d","turn":%d%s}`, id, c.round, more)
		}
		records = append(records, &kgo.Record{Topic: "users", Partition: int32(id % 2), Key: []byte(cdctest.ID(id)), Value: e.Bytes()})
	}

	first := (c.round - 1) * rowsPerRound
	if first > 0 {
		user("d", first-1)
		user("u", first-2)
		user("u", 7)
	}

	regions := []string{`"north"`, `"a b/c%"`, "null"}
	for id := first; id < first+rowsPerRound; id++ {
		user("c", id)
		click := fmt.Appendf(nil, `{"id":%d,"at":"2024-01-0%dT10:00:00Z","region":%s%s}`, id, 1+id%2, regions[id%3], more)
		records = append(records, &kgo.Record{Topic: "clicks", Partition: int32(id % 3), Value: click})
	}

	expect.NoError(t, c.client.ProduceSync(t.Context(), records...).FirstErr())
}

// change is like send, and waits until the Delta tables have the rows.
func (c *copying) change(t *testing.T, more string) {
	t.Helper()
	c.send(t, more)

	clicks := c.round * rowsPerRound
	for query, want := range map[string]int{"count(*) AS n FROM silver.clicks": clicks, "sum(n) AS n FROM gold.rounds": clicks - c.round + 1} {
		proc.Eventually(t, waitTimeout, fmt.Sprint(query, " is ", want), func() (bool, string) {
			time.Sleep(200 * time.Millisecond) // Each attempt starts a process.
			out, _ := sluice(t, "sql", "--url", c.n.rest, "-o", "json", "SELECT "+query)
			return strings.Contains(out, fmt.Sprintf(`{"n":%d}`, want)), out
		})
	}
}

// awaitEqual waits until PyIceberg, DuckDB and further engines read the rows of all Delta tables. Their own keys are wrong, so they depend
// on the vended ones.
func (c *copying) awaitEqual(t *testing.T, further ...*engines.Engine) {
	t.Helper()
	store := map[string]any{
		"warehouse":             c.warehouse,
		"AWS_ENDPOINT_URL":      c.unity.Storage.Endpoint,
		"AWS_REGION":            "us-east-1",
		"AWS_ACCESS_KEY_ID":     "nobody",
		"AWS_SECRET_ACCESS_KEY": "wrong",
	}

	for _, path := range []string{"silver/users", "silver/clicks", "gold/rounds"} {
		table := published{c.unity.IcebergURL, path, store}
		var want []string
		proc.Eventually(t, waitTimeout, path+" is current", func() (bool, string) {
			time.Sleep(500 * time.Millisecond) // Each attempt takes much CPU time.
			want = withoutHiddenPartition(c.n.cat(t, path))
			got, err := table.read(c.unity.pyiceberg)
			_, notices := c.n.call(t, http.MethodGet, "/sluice/v1/connectors/"+filepath.Base(path)+"/notices", nil)
			return slices.Equal(got, want), fmt.Sprintf("%v: %d rows %s, want %d %s; %s",
				err, len(got), got[:min(1, len(got))], len(want), want[0], notices)
		})

		for _, e := range append(further, c.unity.duckdb) {
			got, err := table.read(e)
			if err != nil {
				t.Fatalf("%s reads %s: %v", e.Name, path, err)
			}
			sameRows(t, e.Name+" reads "+path, got, want)
		}
	}
}

var hiddenPartition = regexp.MustCompile(`,"at_day":"[^"]*"`)

// withoutHiddenPartition returns the sorted rows of a Delta table as readers of Iceberg see them.
func withoutHiddenPartition(rows []string) []string {
	for i, row := range rows {
		rows[i] = hiddenPartition.ReplaceAllString(row, "")
	}
	slices.Sort(rows)
	return rows
}

func (c *copying) run(t *testing.T, args ...string) {
	t.Helper()
	mustSluice(t, append(args, "--url", c.n.rest)...)
}

// wantNoCatalogProblems checks the notices, and the findings of doctor.
func (c *copying) wantNoCatalogProblems(t *testing.T) {
	t.Helper()
	for _, connector := range []string{"users", "clicks", "rounds"} {
		_, notices := c.n.call(t, http.MethodGet, "/sluice/v1/connectors/"+connector+"/notices", nil)
		others := strings.ReplaceAll(notices, `"catalog-history-short"`, "") // A new lake in a directory limits its versions.
		expect.Equal(t, strings.Contains(others, `"catalog-`), false, notices)
	}

	findings, _ := sluice(t, "doctor", "--url", c.n.rest)
	expect.Contains(t, findings, "catalog.url")
	for line := range strings.Lines(findings) {
		if strings.Contains(line, "catalog.url") && !strings.HasPrefix(line, "ok") {
			t.Error(line)
		}
	}
}

// These procedures of Spark stand for a platform's maintenance.
const (
	rewriteFiles    = "rewrite_data_files(table => '%s', options => map('rewrite-all', 'true'))"
	expireSnapshots = "expire_snapshots(table => '%s', older_than => TIMESTAMP '2999-01-01 00:00:00')"
)

// maintain calls some procedures for the silver tables, each of which must rewrite or delete files. Spark must have read a table before.
func (c *copying) maintain(t *testing.T, spark *engines.Engine, procedures ...string) {
	t.Helper()
	for _, table := range []string{"silver.users", "silver.clicks"} {
		for _, procedure := range procedures {
			call := "CALL " + c.warehouse + ".system." + fmt.Sprintf(procedure, table)
			files, err := spark.Ask(engines.Request{Do: "run", SQL: fmt.Sprintf("print(spark.sql(%q).first()[0] > 0)", call)})
			expect.NoError(t, err)
			expect.Prints(t, files, "[True]", call)
		}
	}
}

// storesPerson reports whether any data file in the catalog's storage has the name of a user, even in a deleted row.
func (c *copying) storesPerson(t *testing.T, id int) bool {
	t.Helper()
	storage := c.unity.Storage
	query := fmt.Sprintf(`CREATE SECRET (TYPE s3, KEY_ID '%s', SECRET '%s', ENDPOINT '%s', URL_STYLE 'path', USE_SSL false);
		SELECT 1 FROM read_parquet('%s/**/*.parquet', union_by_name = true) AS r WHERE r::VARCHAR LIKE '%%person %d,%%'`,
		s3.Root.Name, s3.Root.Secret, strings.TrimPrefix(storage.Endpoint, "http://"), storage.URL(c.warehouse), id)

	rows, err := c.unity.duckdb.Ask(engines.Request{Do: "run", SQL: query})
	expect.NoError(t, err)
	return len(rows) > 0
}
