package node

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/fstest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/cdctest"
	"sluice.io/sluice/internal/testkit/proc"
	"sluice.io/sluice/worker/erase"
	"sluice.io/sluice/worker/silver/admin"
)

// people writes Debezium's events of a table to the topic db.
type people struct {
	br  *broker.Broker
	pos atomic.Int64
}

// event returns a change of a row. before and after are names; an empty one means that there is no such image.
func (p *people) event(op string, id int, before, after string) *kgo.Record {
	image := func(name string) string {
		if name == "" {
			return "null"
		}
		return fmt.Sprintf(`{"id":%d,"name":%q}`, id, name)
	}
	change := cdctest.Event{Op: op, Before: image(before), After: image(after), Pos: int(p.pos.Add(1)), TsMs: time.Now().UnixMilli()}
	return broker.Rec("db", int32(id%2), cdctest.ID(id), change.String())
}

// move returns the events of a key change.
func (p *people) move(from, to int, name string) []*kgo.Record {
	gone := p.event("d", from, name, "")
	p.pos.Add(-1)
	come := p.event("c", to, "", name)
	gone.Headers = []kgo.RecordHeader{{Key: "__debezium.newkey", Value: come.Key}}
	come.Headers = []kgo.RecordHeader{{Key: "__debezium.oldkey", Value: gone.Key}}
	return []*kgo.Record{gone, {Topic: "db", Partition: gone.Partition, Key: gone.Key}, come}
}

func again(r *kgo.Record) *kgo.Record {
	return &kgo.Record{Topic: r.Topic, Partition: r.Partition, Key: r.Key, Value: r.Value, Headers: r.Headers}
}

// answers waits until the answer to a query has a text.
func (n *testNode) answers(query, want string) {
	n.tb.Helper()
	n.until("/sluice/v1/sql?sql="+url.QueryEscape(query), strings.ReplaceAll(want, "},{", "},\n{"))
}

func (n *testNode) sink(name string, more ...string) {
	n.tb.Helper()
	n.call("PUT", "/connectors/"+name+"/config", object(append([]string{"connector.class", "LakehouseSink", "topics", "db",
		"commit.interval.ms", "20"}, more...)...), 201)
}

// erase requests an erasure and returns the path of its receipt.
func (n *testNode) erase(table, keys string) string {
	n.tb.Helper()
	var r erase.Receipt
	if err := json.Unmarshal([]byte(n.call("POST", "/sluice/v1/tables/"+url.PathEscape(table)+"/erase", `{"keys":`+keys+`}`, 202)),
		&r); err != nil {
		n.tb.Fatal(err)
	}
	return "/sluice/v1/erasures/" + r.ID
}

func (n *testNode) receipt(path, state string) (r erase.Receipt) {
	n.tb.Helper()
	if err := json.Unmarshal([]byte(n.until(path, `"state":"`+state+`"`)), &r); err != nil {
		n.tb.Fatal(err)
	}
	return r
}

func (n *testNode) wantNoFileWith(text string) {
	n.tb.Helper()
	if left := n.filesWith(text); len(left) > 0 {
		n.tb.Fatalf("files that still have %s:\n%s", text, strings.Join(left, "\n"))
	}
}

// An erasure reaches every kind of table and file while merges go on, although it is interrupted after each of its steps.
func TestEraseLeavesNoValue(t *testing.T) {
	t.Parallel()
	p := &people{br: broker.Start(t)}
	p.br.Topic("db", 2)
	var node atomic.Pointer[testNode]
	var crashed sync.Map
	n := startNodeWith(t, Options{Crash: func(phase string) {
		if !strings.HasPrefix(phase, "erase-") {
			return
		}
		if _, before := crashed.LoadOrStore(phase, true); !before {
			node.Load().erasures.Wake()
			panic(phase)
		}
	}}, p.br.Servers())

	node.Store(n)
	n.sink("a", "silver.change.data.feed", "true")
	n.sink("h", "bronze.path", "raw/${topic}", "silver.path", "history/${topic}", "silver.scd.type", "2", "silver.merge.mode", "copy-on-write")
	n.call("PUT", "/connectors/names/config", object("connector.class", "LakehouseGold", "gold.interval.ms", "50",
		"gold.query", "SELECT name, count(*) AS n FROM silver.db GROUP BY name"), 201)
	everywhere := func(name string) {
		t.Helper()
		for _, table := range []string{"silver.db", "history.db", "gold.names"} {
			n.answers("SELECT name FROM "+table, `"`+name+`"`)
		}
	}

	// Key 3 belongs to three people in turn. The second one moves to key 8, and is erased with the one who has key 7.
	first := p.event("c", 7, "", "zzSECRET-1")
	p.br.Put(first, p.event("c", 1, "", "Ann"), p.event("c", 3, "", "Earlier"), p.event("d", 3, "Earlier", ""))
	moving := p.event("c", 3, "", "SECRET-moves")
	p.br.Put(moving)
	everywhere("SECRET-moves")
	p.br.Put(p.event("u", 7, "zzSECRET-1", "SECRET-2"), broker.Rec("db", 1, `{"id":7}`, `{"op":"u","after":{"name":"SECRET-3"`))
	p.br.Put(p.move(3, 8, "SECRET-moves")...)
	late := p.event("u", 7, "SECRET-2", "SECRET-late")
	p.br.Put(p.event("c", 3, "", "Later"), p.event("c", 2, "", "Bob"))
	everywhere("Later")
	everywhere("Bob")
	n.answers("SELECT count(*) AS n FROM bronze._dead_letters", `"n":2`)

	had := strings.Join(n.filesWith("SECRET"), "\n")
	for _, kind := range []string{"bronze/db/", "raw/db/", "bronze/_dead_letters/", "silver/db/_delta_log/", "silver/db/_change_data/",
		"history/db/", "gold/names/gold-", "gold/names/_delta_log/"} {
		if !strings.Contains(had, kind) {
			t.Fatalf("the search finds nothing in %s even before the erasure:\n%s", kind, had)
		}
	}

	stop, changes := make(chan struct{}), 0
	var busy sync.WaitGroup
	busy.Go(func() {
		for name := "Ann"; ; changes++ {
			select {
			case <-stop:
				return
			case <-time.After(25 * time.Millisecond):
			}
			next := fmt.Sprint("Ann ", changes)
			p.br.Put(p.event("u", 1, name, next))
			name = next
		}
	})

	end := sync.OnceFunc(func() { close(stop); busy.Wait() })
	defer end()

	r := n.receipt(n.erase("silver/db", `[{"id":7},{"id":"8"},{"id":99}]`), erase.Done)
	end()
	n.wantNoFileWith("SECRET")
	var cleaned []string
	for _, c := range r.Tables {
		cleaned = append(cleaned, c.Path)
	}

	tables := []string{"bronze/db", "raw/db", "history/db", "silver/db", "bronze/_dead_letters", "gold/names"}
	if !slices.Equal(cleaned, tables) || r.Keys != 3 || r.NotFound != 1 || r.Records != 7 {
		t.Errorf("receipt: %+v", r)
	}

	// Repeated and late events stay out, also of a rebuilt table and of a new connector. A new row gets in.
	p.br.Put(again(first), again(moving), late, p.event("c", 8, "", "New"), p.event("c", 5, "", "Eve"))
	everywhere("New")
	everywhere("Eve")
	last := fmt.Sprint("Ann ", changes-1)
	want := fmt.Sprintf(`[{"id":1,"name":%q},{"id":2,"name":"Bob"},{"id":3,"name":"Later"},{"id":5,"name":"Eve"},{"id":8,"name":"New"}]`, last)
	n.answers("SELECT id, name FROM silver.db ORDER BY id", want)
	n.answers("SELECT name FROM history.db WHERE id = 3 ORDER BY name", `[{"name":"Earlier"},{"name":"Later"}]`)
	n.answers("SELECT count(*) AS n FROM history.db WHERE id = 1", fmt.Sprintf(`"n":%d}`, changes+1))
	n.answers(`SELECT count(*) AS n, count(DISTINCT event_id) AS ids, count(kafka_key) AS keyed FROM bronze.db`,
		fmt.Sprintf(`[{"n":%d,"ids":%[1]d,"keyed":%d}]`, changes+17, changes+7))
	n.call("POST", "/sluice/v1/connectors/a/rebuild?table=silver/db", "", 202)
	n.sink("b", "bronze.path", "new/raw", "silver.path", "new/rows")
	n.until("/sluice/v1/tables/silver%2Fdb", `"REBUILD"`)
	n.answers("SELECT id, name FROM silver.db ORDER BY id", want)
	n.answers(`SELECT id, name FROM "new"."rows" ORDER BY id`, want)
	n.wantNoFileWith("SECRET")
}

// An erasure that cannot go on says what it waits for, and ends when that is done. Tables of a paused connector need not wait.
func TestEraseWaitsForGold(t *testing.T) {
	t.Parallel()
	p := &people{br: broker.Start(t)}
	p.br.Topic("db", 2)
	n := startNode(t, p.br.Servers(), nil)
	n.sink("a", "silver.path", "silver/${table}", "silver.delete.mode", "soft")
	n.call("PUT", "/connectors/names/config", object("connector.class", "LakehouseGold", "gold.interval.ms", "50",
		"gold.query", "SELECT name, count(*) AS n FROM silver.t GROUP BY name"), 201)
	other := p.event("c", 7, "", "Order")
	other.Value = []byte(strings.Replace(string(other.Value), `"table":"t"`, `"table":"orders"`, 1))
	p.br.Put(p.event("c", 7, "", "SECRET"), other, p.event("d", 7, "SECRET", ""), p.event("c", 1, "", "Ann"))
	n.answers("SELECT name FROM gold.names ORDER BY name", `[{"name":"Ann"},{"name":"SECRET"}]`)
	n.answers("SELECT name FROM silver.orders", "Order")

	for body, want := range map[string]string{
		`{}`:                             "must list the keys",
		`{"keys":[{"id":null}]}`:         "must be a string",
		`{"keys":[{"name":"x"}]}`:        "not a key column",
		`{"keys":[{"id":1},{"id":"x"}]}`: "key 2 of 2",
	} {
		if text := n.call("POST", "/sluice/v1/tables/silver%2Ft/erase", body, 400); !strings.Contains(text, want) {
			t.Errorf("%s: %s", body, text)
		}
	}

	n.call("POST", "/sluice/v1/tables/bronze%2Fdb/erase", `{"keys":[{"id":7}]}`, 400)
	n.call("POST", "/sluice/v1/tables/silver%2Fnone/erase", `{"keys":[{"id":7}]}`, 404)
	n.call("GET", "/sluice/v1/erasures/none", "", 404)

	for _, name := range []string{"a", "names"} {
		n.call("PUT", "/connectors/"+name+"/pause", "", 202)
	}
	path := n.erase("silver/t", `[{"id":7}]`)
	if r := n.receipt(path, erase.Waiting); !strings.Contains(r.Problem, "sluice connector resume names") {
		t.Fatalf("%+v", r)
	}

	n.until("/sluice/v1/connectors/a/notices", "erasure-waits")
	n.call("PUT", "/connectors/names/resume", "", 202)
	n.erasures.Wake()
	if r := n.receipt(path, erase.Done); len(r.Tables) != 3 {
		t.Errorf("bronze, silver/t and gold are concerned, and no other table: %+v", r.Tables)
	}

	n.wantNoFileWith("SECRET")
	n.answers("SELECT name FROM silver.t", `[{"name":"Ann"}]`)
	n.answers("SELECT id, name FROM silver.orders", `[{"id":7,"name":"Order"}]`)
	n.answers("SELECT count(after) AS n FROM bronze.db", `[{"n":2}]`)
	n.until("/sluice/v1/connectors/a/notices", `[]`)
}

// An erasure reaches the pending events of the merge, the table of an unfinished rebuild, previews, derived metadata and lost files.
func TestEraseReachesWhatLiesBeside(t *testing.T) {
	t.Parallel()
	p := &people{br: broker.Start(t)}
	p.br.Topic("db", 2)
	n := startNode(t, p.br.Servers(), nil)
	n.sink("a", "silver.scd.type", "2", "silver.partition.by", "name")
	p.br.Put(p.event("c", 1, "", "Ann"), p.event("c", 3, "", "SECRET-row"), p.event("d", 7, "SECRET-unmatched", ""),
		p.event("c", 5, "", "Eve"))
	n.answers("SELECT name FROM silver.db", "Eve")
	proc.Eventually(t, time.Minute, "the state has the delete", func() (bool, string) {
		files := strings.Join(n.filesWith("SECRET-unmatched"), " ")
		return strings.Contains(files, "silver/db/_sluice/state/"), files
	})

	n.call("PUT", "/connectors/a/stop", "", 204)
	n.until("/connectors/a/status", `"tasks":[]`)
	lake, err := n.lakes.get(t.Context(), "file://"+n.lake)
	if err != nil {
		t.Fatal(err)
	}

	rebuild, err := admin.BeginRebuild(t.Context(), lake, "silver/db", nil)
	if err != nil {
		t.Fatal(err)
	}

	table := filepath.Join(n.lake, "silver/db")
	copied := filepath.Join(t.TempDir(), "copy")
	err = os.CopyFS(copied, os.DirFS(table))
	for _, folder := range []string{rebuild, "preview-1", "_iceberg"} {
		err = errors.Join(err, os.CopyFS(filepath.Join(table, folder), os.DirFS(copied)))
	}

	err = errors.Join(err, os.RemoveAll(filepath.Join(table, "_iceberg", "_delta_log")),
		os.CopyFS(filepath.Join(table, "other"), fstest.MapFS{"_delta_log/x": {}, "rows": {Data: []byte("of another table")}}))
	for _, path := range n.filesWith("SECRET-row") {
		path = filepath.Join(n.lake, path)
		if strings.HasSuffix(path, ".parquet") { // as if a commit had failed, or a writer was killed
			dir, name := filepath.Split(path)
			err = errors.Join(err, os.Link(path, dir+"lost-"+name), os.Link(path, dir+".sluice-tmp-"+name))
		}
	}

	if err != nil {
		t.Fatal(err)
	}

	n.receipt(n.erase("silver/db", `[{"id":3},{"id":7}]`), erase.Done)
	n.wantNoFileWith("SECRET")
	if len(n.filesWith("of another table")) != 1 {
		t.Error("a table below the erased one has lost its file")
	}
	n.call("PUT", "/connectors/a/resume", "", 202)
	n.until("/sluice/v1/tables/silver%2Fdb", `"REBUILD"`)
	n.answers("SELECT name FROM silver.db ORDER BY name", `[{"name":"Ann"},{"name":"Eve"}]`)
}
