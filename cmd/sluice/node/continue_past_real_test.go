//go:build real

package node

import (
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/engines"
	"sluice.io/sluice/internal/testkit/proc"
)

// writePasts gives each of pastTables the events 0 to 3, each of which is on a day of its own. Its variables are catalog and directory.
const writePasts = `
import datetime, uuid, pyarrow as pa, pyarrow.parquet as pq
from pyiceberg.transforms import BucketTransform, DayTransform, IdentityTransform
from pyiceberg.io.pyarrow import parquet_file_to_data_file
from pyiceberg.typedef import Record
from pyiceberg.types import LongType, StringType

def rows(ids, name="user-id", **more):
    at = [datetime.datetime(2026, 1, 1 + i, tzinfo=datetime.timezone.utc) for i in ids]
    return pa.table({"id": ids, "at": at, name: [f"u{i}" for i in ids], "items": [[{"n": i}] for i in ids], **more})

def file(table, name, data):
    path = f"{directory}/{table.name()[1]}-{name}.parquet"
    pq.write_table(data, path)
    return path

def add_to_partition(table, data, *values):  # PyIceberg would need an extension to compute them.
    unpartitioned = table.metadata.model_copy(update={"default_spec_id": 0})
    added = parquet_file_to_data_file(table.io, unpartitioned, file(table, data["id"][0], data))
    added[3], added.spec_id = Record(*values), table.spec().spec_id
    with table.transaction() as tx, tx.update_snapshot().fast_append() as append:
        append.append_data_file(added)

catalog.create_namespace("past")
t = catalog.create_table("past.added", rows([0], "who").schema)
t.add_files([file(t, 0, rows([0, 1], "who"))])
t.update_schema().rename_column("who", "user-id").commit()
t.add_files([file(t, 1, rows([2, 3]))])
t.update_sort_order().desc("user-id", IdentityTransform()).commit()

t = catalog.create_table("past.changed", rows([0], "who", secret=["s"]).schema)
t.append(rows([0, 1, 9], "who", secret=["s"] * 3))
t.delete("id = 9")
t.update_schema().rename_column("who", "user-id").delete_column("secret").commit()
t.update_schema().add_column("secret", StringType()).commit()
t.update_spec().add_identity("id").commit()
t.append(rows([2, 3]))

t = catalog.create_table("past.bucketed", rows([0]).schema)
t.add_files([file(t, 0, rows([0, 1]))])
t.update_spec().add_field("id", BucketTransform(4)).add_field("at", DayTransform()).commit()
for i in 2, 3:
    add_to_partition(t, rows([i]), BucketTransform(4).transform(LongType())(i), 20454 + i)

data = rows([0, 1, 2, 3], clock=[datetime.time(i, 30) for i in range(4)],
            key=pa.array([uuid.UUID(int=i).bytes for i in range(4)], pa.uuid()))
t = catalog.create_table("past.typed", data.schema)
t.append(data)
t.update_spec().add_field("key", BucketTransform(4)).commit()

t = catalog.create_table("past.moved", rows([0], "who").schema)
t.update_spec().add_identity("who").commit()
t.append(rows([0, 1, 2, 3], "who"))
t.update_schema().rename_column("who", "user-id").commit()
`

// pastTables has the partitions of each table after the switch, and what a Python expression then makes of its rows.
var pastTables = map[string]struct{ partitions, expression, want string }{
	"added":    {"", `r["items"][0]["n"]`, "0 1 2 3 4 5"},
	"changed":  {"identity", `r["secret"]`, "None None None None None None"},
	"moved":    {"identity", `r["id"]`, "0 1 2 3 4 5"},
	"bucketed": {"day", `r["at"].day`, "1 2 3 4 5 6"},
	"typed":    {"", `r["clock"] + r["key"][-2:]`, "00:30:0000 01:30:0001 02:30:0002 03:30:0003 04:30:0004 05:30:0005"},
}

// pyIceberg runs programs that have a catalog.
type pyIceberg struct {
	*testing.T
	engine *engines.Engine
	url    string
}

func (p pyIceberg) run(program string) string {
	p.Helper()
	open := fmt.Sprintf("from pyiceberg.catalog import load_catalog\ncatalog = load_catalog('c', uri=%q)\n", p.url)
	lines, err := p.engine.Ask(engines.Request{Do: "run", SQL: open + program})
	if err != nil {
		p.Fatal(err)
	}
	return strings.Join(lines, "\n")
}

// print returns the values of an expression for the table t. rows(…) returns the sorted rows of a scan.
func (p pyIceberg) print(table, expression string) string {
	p.Helper()
	return p.run(fmt.Sprintf("t = catalog.load_table(%q)\nrows = lambda **o: t.scan(**o).to_arrow().sort_by('id').to_pylist()\nprint(%s)",
		"past."+table, expression))
}

func (p pyIceberg) want(table, expression, want string) {
	p.Helper()
	if got := p.print(table, expression); got != want {
		p.Errorf("%s: %s is\n%s, want\n%s", table, expression, got, want)
	}
}

// testTablesWithAPast continues tables of PyIceberg with one sink that says nothing about them, and takes the manual's way back.
func testTablesWithAPast(t *testing.T, catalogURL string) {
	const everything = "rows(), t.schema(), t.spec(), t.sort_order(), sorted(t.properties.items())"
	py := pyIceberg{t, engines.StartIceberg(t, "pyiceberg"), catalogURL}
	py.run(fmt.Sprintf("directory = %q%s", t.TempDir(), writePasts))
	oldRows, before := map[string]string{}, map[string]string{}
	for name := range pastTables {
		oldRows[name] = py.print(name, "rows(snapshot_id=t.current_snapshot().snapshot_id)")
		before[name] = py.print(name, everything)
	}

	n := continuePasts(t, catalogURL)
	for name, c := range pastTables {
		awaitRowCount(t, catalogURL+"/v1/namespaces/past/tables/"+name, 6)
		py.want(name, "*["+c.expression+" for r in rows()]", c.want)
		py.want(name, `t.properties.get("read.parquet.vectorization.enabled")`, "None")

		(&oldWriter{t: t}).rebuildWith(n, "silver/a/past."+name)
		proc.Eventually(t, time.Minute, "the rebuild is published", func() (bool, string) {
			return py.print(name, "t.current_snapshot().parent_snapshot_id") == "None", ""
		})

		n.awaitSelected(t, "a/past."+name, icebergTable{selected: `count(DISTINCT "user-id") AS n`, rows: "[[6]]"})
		py.want(name, `*[r["user-id"] for r in rows(row_filter="at >= '2026-01-02T00:00:00+00:00'")]`, "u1 u2 u3 u4 u5")
		py.want(name, "*["+c.expression+" for r in rows()]", c.want)
		py.want(name, "*[f.transform for f in t.spec().fields]", c.partitions)
		py.want(name, `rows(snapshot_id=int(t.properties["sluice.previous-snapshot"]))`, oldRows[name])
	}

	if notices := n.call("GET", "/sluice/v1/connectors/a/notices", "", http.StatusOK); strings.Contains(notices, "column") {
		t.Error(notices)
	}

	py.checkSortOrders(n)

	page, err := os.ReadFile(filepath.Join(proc.Root(t), "docs", "migrating.md"))
	if err != nil {
		t.Fatal(err)
	}
	wayBack := regexp.MustCompile("(?s)```python\n(.*?previous-snapshot.*?)```").FindStringSubmatch(string(page))[1]

	n.call("DELETE", "/connectors/a", "", http.StatusNoContent)
	time.Sleep(10 * time.Second) // The manual says so, because of the last publication.
	for name := range pastTables {
		py.run(strings.ReplaceAll(wayBack, "db.events", "past."+name))
		py.want(name, everything, before[name])
	}
}

// checkSortOrders checks that an entry has the inherited sort order, and then follows silver.sort.by.
func (p pyIceberg) checkSortOrders(n *testNode) {
	await := func(want string) {
		const order = `t.properties.get("sluice.sorted"), ` +
			`*[f"{t.schema().find_column_name(f.source_id)} {f.direction}" for f in t.sort_order().fields]`
		proc.Eventually(p.T, time.Minute, "the sort order is "+want, func() (bool, string) {
			got := p.print("added", order)
			return got == want, got
		})
	}

	await("true user-id DESC")
	n.call("PATCH", "/connectors/a/config", object("silver.sort.by", "at,id desc"), http.StatusOK)
	await("true at ASC id DESC")
	n.call("PATCH", "/connectors/a/config", object("silver.sort.by", "none"), http.StatusOK)
	await("None")
}

// continuePasts starts the sink, which gets the events 4 and 5.
func continuePasts(t *testing.T, catalogURL string) *testNode {
	b := broker.Start(t)
	b.Topic("db", 2)
	const event = `{"id":%d,"at":"2026-01-0%dT00:00:00Z","user-id":"u%[1]d","items":[{"n":%[1]d}],"key":"0%[1]d","clock":%[3]s}`
	// One partition keeps the events in order. The first one decides the type of clock in the tables that do not have that column yet.
	b.Put(broker.Rec("db", 1, "", fmt.Sprintf(event, 4, 5, `"04:30:00"`)), broker.Rec("db", 1, "", fmt.Sprintf(event, 5, 6, "19800000")))

	n := startNode(t, b.Servers(), nil)
	settings := append(icebergSettings(catalogURL), "iceberg.tables.default-partition-by", "",
		"iceberg.tables", "past."+strings.Join(slices.Sorted(maps.Keys(pastTables)), ",past."))
	proc.Eventually(t, time.Minute, "validate says what will differ", func() (bool, string) {
		report := n.validate(settings...)
		return strings.Contains(report, "bucket[4](id) is left out") && strings.Contains(report, "clock becomes string"), report
	})

	n.call("POST", "/connectors", `{"name":"a","initial_state":"STOPPED","config":`+object(settings...)+"}", http.StatusCreated)
	n.call("PATCH", "/connectors/a/offsets", offsetsAt(0), http.StatusOK)
	n.call("PUT", "/connectors/a/resume", "", http.StatusAccepted)
	return n
}

const writeGenerated = `
import datetime, pyarrow, deltalake
from deltalake import Field
fields = [Field("id", "long"), Field("at", "timestamp"),
          Field("d", "date", metadata={"delta.generationExpression": "CAST(at AS DATE)"})]
table = deltalake.DeltaTable.create(path, deltalake.Schema(fields), partition_by=["d"])
rows = [{"id": i, "at": datetime.datetime(2026, 1, 1 + i // 3, tzinfo=datetime.timezone.utc)} for i in range(4)]
offsets = deltalake.CommitProperties(app_transactions=[deltalake.Transaction(f"ingest-{p}", 1) for p in range(2)])
deltalake.write_deltalake(table, pyarrow.Table.from_pylist(rows), mode="append", commit_properties=offsets)
`

func TestTablesOfRealWritersWithGeneratedPartitionsAreContinued(t *testing.T) {
	engine := engines.Start(t, "delta-rs")
	w := newOldWriter(t)
	w.must(os.RemoveAll(w.dir))
	_, err := engine.Ask(engines.Request{Do: "script", SQL: fmt.Sprintf("path = %q%s", w.dir, writeGenerated)})
	w.must(err)
	originals := w.files()

	n := startNode(t, w.br.Servers(), nil)
	n.sink("a", "cdc.format", "append", "silver.continue", w.dir)
	n.awaitSelected(t, "db", icebergTable{selected: `count(CASE WHEN d = CAST("at" AS DATE) THEN 1 END) AS n`, rows: "[[6]]"})

	found, err := engine.Ask(engines.Request{Do: "read", Path: n.lake + "/silver/db", Where: "d = '1970-01-01'"})
	w.must(err)
	if len(found) != 2 {
		t.Errorf("the new partition has %q", found)
	}
	if notices := n.call("GET", "/sluice/v1/connectors/a/notices", "", http.StatusOK); strings.Contains(notices, "column") {
		t.Error(notices)
	}
	if !maps.Equal(w.files(), originals) {
		t.Error("the old table was changed")
	}
}
