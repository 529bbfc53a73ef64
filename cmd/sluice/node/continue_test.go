package node

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io/fs"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/apache/arrow/go/v17/arrow"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/iceberg/export"
	"sluice.io/sluice/internal/lake/objstore/file"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/icebergrest"
	"sluice.io/sluice/internal/testkit/proc"
	"sluice.io/sluice/worker/backup"
	"sluice.io/sluice/worker/erase"
)

// oldWriter has stored the events 0 to 3 of the topic db in a Delta table, two from each partition. The topic also has the events 4 and 5.
type oldWriter struct {
	t     *testing.T
	br    *broker.Broker
	table *delta.Table
	dir   string
}

func (w *oldWriter) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w *oldWriter) send(id int) {
	event := fmt.Sprintf(`{"id":%d,"at":"1970-01-01T00:00:0%[1]dZ","region":"r%d","buyer":{"age":3}}`, id, id%2)
	w.br.Put(broker.Rec("db", int32(id%2), "", event))
}

// newOldWriter writes the table with some txns, which have the version 1.
func newOldWriter(t *testing.T, txns ...string) *oldWriter {
	w := &oldWriter{t: t, br: broker.Start(t), dir: filepath.Join(t.TempDir(), "old")}
	w.br.Topic("db", 2)
	for id := range 6 {
		w.send(id)
	}

	bucket, err := file.Open(filepath.Dir(w.dir))
	w.must(err)
	column := func(name string, t schema.Type) schema.Field {
		return schema.Field{Name: name, Type: t, Nullable: true}
	}
	stored := schema.Schema{Fields: []schema.Field{column("id", schema.Of(schema.Integer)), column("at", schema.Of(schema.Timestamp))}}
	all := append(slices.Clone(stored.Fields), column("region", schema.Of(schema.String)),
		column("buyer", schema.StructOf(column("age", schema.Of(schema.Integer)))))
	options := delta.CreateOptions{Schema: schema.Schema{Fields: all}, PartitionColumns: []string{"region"}}
	w.table, err = delta.Create(t.Context(), bucket, "old", options)
	w.must(err)

	c := w.table.NewCommit(w.table.Cached())
	for p := range int64(2) {
		b := columnar.NewBuilder(stored)
		for _, id := range []int64{p, p + 2} {
			b.AppendInt(0, id)
			b.AppendInt(1, id*1e6)
		}

		records := func(yield func(arrow.Record, error) bool) { yield(b.NewRecord(), nil) }
		region := delta.NewPartition(delta.PartitionValue{Name: "region", Value: fmt.Sprint("r", p)})
		add, err := rows.WriteFile(t.Context(), c.Base(), fmt.Sprint("data/", p, ".parquet"), stored, records,
			rows.WriteOptions{Partition: region})
		w.must(err)
		c.Append(add)
	}

	for _, txn := range txns {
		c.Progress(txn, -1, 1)
	}
	w.must(c.Do(t.Context()).Err)
	return w
}

// files returns the content of the old table's files.
func (w *oldWriter) files() map[string]string {
	files := map[string]string{}
	w.must(filepath.WalkDir(w.dir, func(path string, entry fs.DirEntry, err error) error {
		content, _ := os.ReadFile(path) // A directory has none.
		files[path] = string(content)
		return err
	}))
	return files
}

func (w *oldWriter) settings(more ...string) []string {
	return append([]string{"cdc.format", "append", "silver.continue", w.dir, "silver.partition.by", "region"}, more...)
}

// wantEvents waits until a table has the events with some IDs, each with the values that belong to it.
func (n *testNode) wantEvents(t *testing.T, table string, ids ...int) {
	t.Helper()
	var want []string
	for _, id := range ids {
		want = append(want, fmt.Sprintf(`[%d,%[1]d,"r%d"]`, id, id%2))
	}
	n.awaitSelected(t, table, icebergTable{selected: `id, CAST(epoch("at") AS INT) AS s, region`, rows: "[" + strings.Join(want, ",") + "]"})
}

var validationFindings = regexp.MustCompile(`"error_count":\d+|"errors":\[".*?"\]|Sluice copies[^"]*`)

// validate returns the errors of a configuration, and what continuing would do.
func (n *testNode) validate(props ...string) string {
	class := props[slices.Index(props, "connector.class")+1]
	report := n.call("PUT", "/connector-plugins/"+class+"/config/validate?reach=true", object(props...), http.StatusOK)
	return strings.Join(validationFindings.FindAllString(report, -1), "\n")
}

func TestContinuedTableHasEachRecordOnce(t *testing.T) {
	t.Parallel()
	for _, bronze := range []string{"true", "false"} {
		t.Run("bronze="+bronze, func(t *testing.T) {
			t.Parallel()
			w := newOldWriter(t, "my-app-0", "my-app-1")
			originals := w.files()
			n := startNode(t, w.br.Servers(), nil)
			n.sink("a", w.settings("bronze.enabled", bronze)...)
			n.wantEvents(t, "db", 0, 1, 2, 3, 4, 5)
			if notices := n.call("GET", "/sluice/v1/connectors/a/notices", "", http.StatusOK); strings.Contains(notices, "gap") {
				t.Error(notices)
			}

			n.call("POST", "/sluice/v1/tables/silver%2Fdb/rebuild", "", http.StatusAccepted)
			n.until("/sluice/v1/tables/silver%2Fdb", "REBUILD")
			w.send(6)
			n.wantEvents(t, "db", 0, 1, 2, 3, 4, 5, 6)
			w.wantColumns(n)

			if r := w.eraseID(n, 1, "incomplete"); !strings.Contains(r.Problem, w.dir) {
				t.Error(r.Problem)
			}
			n.wantEvents(t, "db", 0, 2, 3, 4, 5, 6)

			n.call("PATCH", "/connectors/a/config", `{"silver.continue":null}`, http.StatusOK)
			n.call("PUT", "/connectors/a/stop", "", http.StatusNoContent)
			n.until("/connectors/a/status", `"tasks":[]`)
			if _, answer := n.try("PATCH", "/connectors/a/offsets", offsetsAt(1)); !strings.Contains(answer, "stored twice") {
				t.Errorf("a reset to before the switch: %s", answer)
			}

			w.wantRowsInBackup(n, 6)
			if !maps.Equal(w.files(), originals) {
				t.Error("the old table was changed")
			}
		})
	}
}

// wantColumns checks that silver has the old table's columns first, with their types.
func (w *oldWriter) wantColumns(n *testNode) {
	bucket, err := file.Open(n.lake)
	w.must(err)
	silver, err := delta.Open(w.t.Context(), bucket, "silver/db")
	w.must(err)

	old, now := w.table.Cached().Schema(), silver.Cached().Schema()
	if now.Index("_rescued_data") >= 0 || !old.Equal(schema.Schema{Fields: now.Fields[:len(old.Fields)]}) {
		w.t.Errorf("the columns are %s, and were %s", now, old)
	}
}

func (w *oldWriter) wantRowsInBackup(n *testNode, want int64) {
	lake, err := file.Open(n.lake)
	w.must(err)
	copied, err := file.Open(w.t.TempDir())
	w.must(err)
	_, err = backup.Run(w.t.Context(), lake, copied, nil)
	w.must(err)

	silver, err := delta.Open(w.t.Context(), copied, "silver/db")
	w.must(err)

	var count int64
	for batch, err := range rows.Scan(w.t.Context(), silver.Cached(), rows.Options{}) {
		w.must(err)
		count += batch.Record.NumRows()
	}
	if count != want {
		w.t.Errorf("the backup has %d rows, want %d", count, want)
	}
}

// offsetsAt returns a request for the same offset in both partitions.
func offsetsAt(offset int) string {
	const one = `{"partition":{"kafka_topic":"db","kafka_partition":%d},"offset":{"kafka_offset":%d}}`
	return fmt.Sprintf(`{"offsets":[`+one+","+one+"]}", 0, offset, 1, offset)
}

func TestTableOfSparkNeedsOffsets(t *testing.T) {
	t.Parallel()
	w := newOldWriter(t, "0a1b2c3d-0000-4000-8000-000000000001")
	n := startNode(t, w.br.Servers(), nil)
	n.sink("a", w.settings()...)
	n.until("/connectors/a/status", "offsets/1 of its checkpoint")

	n.call("PUT", "/connectors/a/stop", "", http.StatusNoContent)
	n.until("/connectors/a/status", `"tasks":[]`)
	n.call("PATCH", "/connectors/a/offsets", offsetsAt(2), http.StatusOK)
	n.call("PUT", "/connectors/a/resume", "", http.StatusAccepted)
	n.wantEvents(t, "db", 0, 1, 2, 3, 4, 5)
	if notices := n.call("GET", "/sluice/v1/connectors/a/notices", "", http.StatusOK); strings.Contains(notices, "gap") {
		t.Error(notices)
	}
}

func TestOldRowsAreErasedAndRebuiltBeforeAnyNewRecord(t *testing.T) {
	t.Parallel()
	w := newOldWriter(t)
	n := startNode(t, w.br.Servers(), nil)
	w.continueAt(n, 3)
	n.wantEvents(t, "db", 0, 1, 2, 3)

	w.must(os.RemoveAll(w.dir))
	w.eraseID(n, 1, erase.Done)
	n.call("POST", "/sluice/v1/tables/silver%2Fdb/rebuild", "", http.StatusAccepted)
	n.until("/sluice/v1/tables/silver%2Fdb", "REBUILD")
	n.wantEvents(t, "db", 0, 2, 3)
}

// continueAt creates the sink with the same offset in both partitions.
func (w *oldWriter) continueAt(n *testNode, offset int) {
	settings := object(append([]string{"connector.class", "LakehouseSink", "topics", "db"}, w.settings()...)...)
	n.call("POST", "/connectors", `{"name":"a","initial_state":"STOPPED","config":`+settings+"}", http.StatusCreated)
	n.call("PATCH", "/connectors/a/offsets", offsetsAt(offset), http.StatusOK)
	n.call("PUT", "/connectors/a/resume", "", http.StatusAccepted)
}

func (w *oldWriter) eraseID(n *testNode, id int, state string) (r erase.Receipt) {
	request := fmt.Sprintf(`{"where":{"column":"id","values":[%d]}}`, id)
	w.must(json.Unmarshal([]byte(n.call("POST", "/sluice/v1/tables/silver%2Fdb/erase", request, http.StatusAccepted)), &r))
	return n.receipt("/sluice/v1/erasures/"+r.ID, state)
}

func TestCatalogCannotNameFilesOutsideOfTheAllowedLakes(t *testing.T) {
	t.Parallel()
	w := newOldWriter(t)
	fake, catalogURL := fakeCatalog(t)
	n := startNode(t, w.br.Servers(), nil, "lake.allowed", "file://"+t.TempDir())
	w.asIcebergSink(fake)
	if report := n.validate(icebergSettings(catalogURL)...); !strings.Contains(report, "is not where the lake could be") {
		t.Error(report)
	}
}

func TestOldRowsExpire(t *testing.T) {
	t.Parallel()
	w := newOldWriter(t, "app-0", "app-1")
	n := startNode(t, w.br.Servers(), nil)
	n.sink("a", w.settings()...)
	n.wantEvents(t, "db", 0, 1, 2, 3, 4, 5)
	n.call("PATCH", "/connectors/a/config", object("silver.retention.ms", "1000"), http.StatusOK)
	n.awaitSelected(t, "db", icebergTable{selected: "count(*) AS n", rows: "[[0]]"})
}

func TestValidateSaysWhatContinuingWouldDo(t *testing.T) {
	t.Parallel()
	w := newOldWriter(t, "app-0", "app-1")
	n := startNode(t, w.br.Servers(), nil)
	n.sink("earlier", "cdc.format", "append", "silver.path", "silver/earlier", "bronze.path", "bronze/earlier",
		"silver.partition.by", "region")
	n.awaitSelected(t, "earlier", icebergTable{selected: "count(*) AS n", rows: "[[6]]"})
	n.call("DELETE", "/connectors/earlier", "", http.StatusNoContent)

	for want, more := range map[string][]string{
		"copies 2 files":                 nil,
		"db:0=2, db:1=2":                 nil,
		"set silver.partition.by=region": {"silver.partition.by", "id"},
		"no Delta table":                 {"silver.continue", w.dir + "/nothing"},
		"appends every record":           {"silver.keys", "id"},
		"Iceberg sink's class":           {"silver.continue", "true"},
		"would not be hidden":            {"silver.columns.mask", "id", "silver.columns.mask.salt", "s"},
		"already exists":                 {"silver.path", "silver/earlier"},
		"values of at would":             {"silver.columns.exclude", "at"},
		"read into bronze/earlier":       {"name", "earlier", "bronze.path", "bronze/earlier", "bronze.enabled", "false"},
		"has already been read":          {"bronze.path", "bronze/earlier"},
		"share a directory":              {"lake.url", "file://" + w.dir},
	} {
		proc.Eventually(t, time.Minute, "validate says "+want, func() (bool, string) {
			report := n.validate(append([]string{"name", "a", "connector.class", "LakehouseSink", "topics", "db"}, w.settings(more...)...)...)
			return strings.Contains(report, want) && strings.Contains(report, `"error_count":0`) == (more == nil), report
		})
	}
}

// asIcebergSink makes the table the entry db.events, which a sink has filled up to offset 1 of its control topic.
func (w *oldWriter) asIcebergSink(fake *icebergrest.Fake) {
	exported, err := export.Load(w.t.Context(), w.table, "file://"+filepath.Dir(w.dir), 0, nil)
	w.must(err)
	fake.Put("db.events", strings.ReplaceAll(string(exported.Metadata), `"delta.version":`,
		`"kafka.connect.offsets.control-iceberg.connect-old.one":"{\"0\":1}","was":`))

	w.br.Topic("control-iceberg", 1)
	w.br.Put(dataWritten("connect-old.one", "events"), dataWritten("connect-other", "events"), dataWritten("connect-old.one", "other"))
	offsets := kadm.Offsets{}
	offsets.AddOffset("db", 0, 2, -1)
	offsets.AddOffset("db", 1, 2, -1)
	w.must(kadm.NewClient(w.br.Client()).CommitAllOffsets(w.t.Context(), "connect-old.one", offsets))
}

// dataWritten returns a control event that lists a file of one row for a table in the namespace db.
func dataWritten(group, table string) *kgo.Record {
	const avro = `{"type":"record","name":"Event","fields":[{"name":"group_id","type":"string"},{"name":"payload","type":{"type":"record",
		"name":"P","fields":[{"name":"table_reference","type":{"type":"record","name":"T","fields":[{"name":"namespace","type":{"type":"array",
		"items":"string"}},{"name":"name","type":"string"}]}},{"name":"data_files","type":{"type":"array","items":{"type":"record","name":"F",
		"fields":[{"name":"record_count","type":"long"}]}}}]}}]}`
	text := func(s string) string { return string(binary.AppendVarint(nil, int64(len(s)))) + s }
	header := binary.BigEndian.AppendUint16([]byte{0xc2, 1}, uint16(len(avro)))
	return broker.Rec("control-iceberg", 0, "", string(header)+avro+text(group)+"\x02"+text("db")+"\x00"+text(table)+"\x02\x02\x00")
}

func icebergSettings(catalogURL string) []string {
	return []string{"name", "a", "connector.class", "org.apache.iceberg.connect.IcebergSinkConnector", "topics", "db",
		"silver.continue", "true",
		"iceberg.catalog.type", "rest", "iceberg.catalog.uri", strings.TrimPrefix(catalogURL, "iceberg+"), "iceberg.tables", "db.events",
		"iceberg.tables.default-partition-by", "region", "iceberg.control.commit.interval-ms", "10", "commit.interval.ms", "20"}
}

func TestEntryOfTheIcebergSinkIsContinued(t *testing.T) {
	t.Parallel()
	w := newOldWriter(t)
	fake, catalogURL := fakeCatalog(t)
	w.asIcebergSink(fake)
	before := fake.Table("db.events")

	var seen sync.Map // Each step of the switch is interrupted once.
	n := startNodeWith(t, Options{Crash: func(phase string) {
		if _, again := seen.LoadOrStore(phase, true); !again && strings.HasPrefix(phase, "continue-") {
			panic(phase)
		}
	}}, w.br.Servers())

	n.call("PUT", "/connectors/a/config", object(icebergSettings(catalogURL)...), http.StatusCreated)
	proc.Eventually(t, time.Minute, "the entry has all records", func() (bool, string) {
		_, status := n.try("POST", "/connectors/a/restart?includeTasks=true&onlyFailed=true", "")
		return fake.Table("db.events").Current().Summary["total-records"] == "6", status
	})
	n.wantEvents(t, "a/db.events", 0, 1, 2, 3, 4, 5)

	after := fake.Table("db.events")
	replace := after.Snapshots[len(before.Snapshots)]
	if replace.ParentID != before.SnapshotID || replace.Summary["operation"] != "replace" || replace.Summary["total-records"] != "4" {
		t.Errorf("the old snapshot is followed by %+v", replace)
	}
	if after.SchemaID != before.SchemaID || after.SpecID != before.SpecID || after.Properties["write.data.path"] == "" {
		t.Errorf("the entry is %+v, and was %+v", after, before)
	}

	// A rebuild begins the history again, but keeps the columns and the way back.
	n.call("POST", "/sluice/v1/tables/silver%2Fa%2Fdb.events/rebuild", "", http.StatusAccepted)
	proc.Eventually(t, time.Minute, "the rebuild is published", func() (bool, string) {
		after = fake.Table("db.events")
		return after.Current().ParentID == 0, fmt.Sprint(after.Snapshots)
	})

	hasOld := slices.ContainsFunc(after.Snapshots, func(s icebergrest.Snapshot) bool { return s.ID == before.SnapshotID })
	if !hasOld || after.SchemaID != before.SchemaID || after.Current().Summary["total-records"] != "6" {
		t.Errorf("after a rebuild, the entry has the schemas %s and the snapshots %v", after.Schemas, after.Snapshots)
	}
	if notices := n.call("GET", "/sluice/v1/connectors/a/notices", "", http.StatusOK); strings.Contains(notices, "catalog-overwritten") {
		t.Error(notices)
	}
}

func TestValidateGivesAllRefusalsAtOnce(t *testing.T) {
	t.Parallel()
	w := newOldWriter(t)
	fake, catalogURL := fakeCatalog(t)
	w.asIcebergSink(fake)
	w.br.Put(dataWritten("connect-old.one", "events"))
	w.must(os.WriteFile(filepath.Join(w.dir, "data", "0.parquet"), nil, 0o600))
	n := startNode(t, w.br.Servers(), nil)

	settings := append(icebergSettings(catalogURL), "iceberg.tables.default-partition-by", "id", "silver.columns.exclude", "at,buyer")
	reasons := []string{"default-partition-by=region", "values of at, buyer would", "is ahead of db.events", "0.parquet"}
	proc.Eventually(t, time.Minute, "validate gives all reasons", func() (bool, string) {
		report := n.validate(settings...)
		return !slices.ContainsFunc(reasons, func(reason string) bool { return !strings.Contains(report, reason) }), report
	})
}

func TestOffsetsThatMayNotBelongToTheTableAreNotUsed(t *testing.T) {
	t.Parallel()
	w := newOldWriter(t)
	fake, catalogURL := fakeCatalog(t)
	w.asIcebergSink(fake)
	n := startNode(t, w.br.Servers(), nil)
	admin := kadm.NewClient(w.br.Client())
	want := func(text string, more ...string) {
		t.Helper()
		proc.Eventually(t, time.Minute, "validate says "+text, func() (bool, string) {
			report := n.validate(append(icebergSettings(catalogURL), more...)...)
			return strings.Contains(report, text), report
		})
	}

	w.br.Topic("second", 1)
	want("second:0=0", "topics", "db,second")
	w.br.Put(broker.Rec("second", 0, "", "{}"))
	want("no offsets for second", "topics", "db,second")
	want("whose offset you have not set is", "topics", "db,second")

	offsets := kadm.Offsets{}
	offsets.AddOffset("control-iceberg", 0, 3, -1)
	_, err := admin.DeleteRecords(t.Context(), offsets)
	w.must(err)
	want("has lost the events")
	w.must(admin.CommitAllOffsets(t.Context(), "connect-old.one-coord", offsets))
	want("db:0=2, db:1=2")

	offsets.AddOffset("db", 0, 1, -1)
	w.must(admin.CommitAllOffsets(t.Context(), "connect-a", offsets))
	want("both connect-a and connect-old.one")
}

func TestDroppedBronzeBeginsAtTheSwitchAgain(t *testing.T) {
	t.Parallel()
	w := newOldWriter(t, "app-0", "app-1")
	n := startNode(t, w.br.Servers(), nil)
	n.sink("a", w.settings()...)
	n.wantEvents(t, "db", 0, 1, 2, 3, 4, 5)
	n.call("PUT", "/connectors/a/stop", "", http.StatusNoContent)
	n.until("/connectors/a/status", `"tasks":[]`)
	n.call("PATCH", "/connectors/a/config", `{"silver.continue":null,"bronze.path":"bronze/again"}`, http.StatusOK)
	n.call("PUT", "/connectors/a/resume", "", http.StatusAccepted)
	w.send(6)
	n.wantEvents(t, "db", 0, 1, 2, 3, 4, 5, 6)
}

func TestGroupThatIsAheadOfItsTableIsRefused(t *testing.T) {
	t.Parallel()
	w := newOldWriter(t)
	fake, catalogURL := fakeCatalog(t)
	w.asIcebergSink(fake)
	n := startNode(t, w.br.Servers(), nil)
	n.call("POST", "/connectors", `{"name":"a","initial_state":"STOPPED","config":`+object(icebergSettings(catalogURL)...)+"}",
		http.StatusCreated)

	w.br.Put(dataWritten("connect-old.one", "events"))
	const want = "connect-old.one is ahead of db.events: the control topic control-iceberg"
	proc.Eventually(t, time.Minute, "validate refuses", func() (bool, string) {
		report := n.validate(icebergSettings(catalogURL)...)
		return strings.Contains(report, want), report
	})

	n.call("PUT", "/connectors/a/resume", "", http.StatusAccepted)
	n.until("/connectors/a/status", want)
	if _, err := os.Stat(filepath.Join(n.lake, "silver")); err == nil || len(fake.Commits()) > 0 || len(w.br.GroupOffsets("connect-a")) > 0 {
		t.Error("the connector has begun")
	}
}

func TestAnOffsetThatIsSetForOnePartitionReplacesThatOfTheOldWriter(t *testing.T) {
	t.Parallel()
	w := newOldWriter(t, "app-0", "app-1")
	w.send(6)
	n := startNode(t, w.br.Servers(), nil)

	const skipEvent4 = `{"offsets":[{"partition":{"kafka_topic":"db","kafka_partition":0},"offset":{"kafka_offset":3}}]}`
	settings := append([]string{"name", "a", "connector.class", "LakehouseSink", "topics", "db"}, w.settings()...)
	n.call("POST", "/connectors", `{"name":"a","initial_state":"STOPPED","config":`+object(settings...)+"}", http.StatusCreated)
	n.call("PATCH", "/connectors/a/offsets", skipEvent4, http.StatusOK)
	if report := n.validate(settings...); !strings.Contains(report, "db:0=3, db:1=2") {
		t.Fatal(report)
	}

	n.call("PUT", "/connectors/a/resume", "", http.StatusAccepted)
	n.wantEvents(t, "db", 0, 1, 2, 3, 5, 6)
}
