package node_test

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"sluice.io/sluice/cmd/sluice/cli"
	"sluice.io/sluice/cmd/sluice/node"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/coordinator"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore/stores"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/cdctest"
	"sluice.io/sluice/internal/testkit/ports"
	"sluice.io/sluice/internal/testkit/proc"
)

// lineageTable is a table of the test, with its connector and its path on the console's board.
type lineageTable struct{ path, connector, entry string }

// lineageTables are a plain silver table, one whose path has a variable, a read model, and gold over each of them and over gold. Each
// has the tile with its index.
var lineageTables = []lineageTable{
	{"silver/shop.a", "plain", "silver/shop.a"}, {"gold/ga", "ga", "gold/ga"}, {"gold/top", "top", "gold/top"},
	{"many/rooms", "many", "many/${table}"}, {"gold/gm", "gm", "gold/gm"},
	{"silver/store.cart", "store", "silver/store.${table}"}, {"gold/gs", "gs", "gold/gs"},
}

type healthAnswer struct {
	Path, Connector, Health string
	Reason                  string `json:"health_reason"`
}

// pipeline is a node with the tables above, and with a viewer of their dashboard.
type pipeline struct {
	*node.TestNode
	t    *testing.T
	home string

	mu    sync.Mutex
	tiles map[int]string // the reasons of the stale tiles
}

func (p *pipeline) call(method, path, body string) string {
	p.t.Helper()
	status, text := p.Try(method, path, body)
	if status >= 300 {
		p.t.Fatalf("%s %s: %d %s", method, path, status, text)
	}
	return text
}

func (p *pipeline) get(path string, into any) {
	p.t.Helper()
	if err := json.Unmarshal([]byte(p.call("GET", path, "")), into); err != nil {
		p.t.Fatal(err)
	}
}

// sluice runs a command, and returns what it prints as its result and as warnings.
func (p *pipeline) sluice(args ...string) (result, warnings string) {
	p.t.Helper()
	var out, errs bytes.Buffer
	env := []string{"HOME=" + p.home, "SLUICE_URL=" + p.URL()}
	if code := cli.Main(cli.Streams{In: strings.NewReader(""), Out: &out, Err: &errs}, env, args, "v1"); code != 0 {
		p.t.Fatalf("sluice %q exits with %d: %s", args, code, &errs)
	}
	return out.String(), errs.String()
}

// stream passes the data of the events with a name to next, until that returns false or ctx ends.
func (p *pipeline) stream(ctx context.Context, path, event string, next func(data []byte) bool) {
	req, err := http.NewRequestWithContext(ctx, "GET", p.URL()+path, nil)
	if err != nil {
		p.t.Error(err)
		return
	}

	req.Header.Set("Accept", "text/event-stream")
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		p.t.Error(err)
		return
	}
	defer resp.Body.Close()

	lines := bufio.NewScanner(resp.Body)
	lines.Buffer(nil, 1<<20)
	for lines.Scan() {
		if lines.Text() == "event: "+event && lines.Scan() && !next(bytes.TrimPrefix(lines.Bytes(), []byte("data: "))) {
			return
		}
	}
}

func startPipeline(t *testing.T) *pipeline {
	br := broker.Start(t)
	for _, topic := range []string{"shop.a", "shop.b", "shop.outbox", "spare"} {
		br.Topic(topic, 1)
	}
	for topic, table := range map[string]string{"shop.a": "a", "shop.b": "rooms", "spare": "spare"} {
		br.Put(broker.Rec(topic, 0, `{"id":1}`, cdctest.Event{After: `{"id":1}`, LSN: 1, Table: table}.String()))
	}

	n := node.StartTestNode(t, coordinator.Timing{Discover: 500 * time.Millisecond}, br.Servers())
	p := &pipeline{TestNode: n, t: t, home: t.TempDir()}
	p.sluice("connector", "create", "plain", "topics=shop.a")
	p.sluice("connector", "create", "many", "topics=shop.b", "silver.path=many/${table}")
	p.sluice("connector", "create", "unrelated", "topics=spare")
	p.sluice("connector", "create", "store", "connector.class=EventStore", "events.partitions=1", "events.model={cart: {events: {Added: }}}",
		`events.outbox.topics=shop\.outbox`)
	proc.Eventually(t, time.Minute, "the store takes an event", func() (bool, string) {
		status, text := p.Try("POST", "/sluice/v1/events/store/cart/1/events", `[{"event_type": "Added", "event_data": {}}]`)
		return status == 200, text
	})

	p.Until("/sluice/v1/tables", `"path":"many/rooms"`) // no configuration names it yet
	for name, from := range map[string]string{"ga": "silver.shop.a", "top": "gold.ga", "gm": "many.rooms", "gs": "silver.store.cart"} {
		p.sluice("connector", "create", name, "connector.class=LakehouseGold", "gold.query=SELECT count(*) AS n FROM "+from)
	}

	var tiles []map[string]string
	for _, x := range lineageTables {
		p.Until("/sluice/v1/tables", `"path":"`+x.path+`"`)
		tiles = append(tiles, map[string]string{"title": x.path, "chart": "table", "sql": countOf(x.path)})
	}
	spec, err := json.Marshal(map[string]any{"title": "All", "tiles": tiles})
	if err != nil {
		t.Fatal(err)
	}

	p.call("PUT", "/sluice/v1/dashboards/all", string(spec))
	var viewer sync.WaitGroup
	t.Cleanup(viewer.Wait)
	viewer.Go(func() {
		p.stream(t.Context(), "/sluice/v1/dashboards/all", "stale", func(data []byte) bool {
			var event struct{ Reasons map[int]string }
			err := json.Unmarshal(data, &event)
			p.mu.Lock()
			defer p.mu.Unlock()
			p.tiles = event.Reasons
			return err == nil
		})
	})
	return p
}

func countOf(path string) string {
	return "SELECT count(*) AS n FROM " + strings.Replace(path, "/", ".", 1)
}

// reporter returns the console's entries for tables, by path.
func (p *pipeline) reporter() map[string]healthAnswer {
	out := map[string]healthAnswer{}
	p.stream(p.t.Context(), "/sluice/v1/watch?of=table", "news", func(data []byte) bool {
		var news struct{ Set map[string]healthAnswer }
		if err := json.Unmarshal(data, &news); err != nil {
			p.t.Error(err)
		}
		for _, entry := range news.Set {
			out[entry.Path] = entry
		}
		return false
	})
	return out
}

// disagreement returns what is wrong with the answers about the tables, or "". want has the health of those that are not ok, and
// reason is what all answers must say about them.
func (p *pipeline) disagreement(want map[string]string, reason *regexp.Regexp) string {
	p.mu.Lock()
	tiles := maps.Clone(p.tiles)
	p.mu.Unlock()
	for i, x := range lineageTables { // the tiles are the last to learn of a change, and cost nothing to ask
		if (tiles[i] != "") != (want[x.path] != "") || (tiles[i] != "" && !reason.MatchString(tiles[i])) {
			return fmt.Sprintf("the tile of %s says %q", x.path, tiles[i])
		}
	}

	var listed, printed []healthAnswer
	p.get("/sluice/v1/tables", &listed)
	text, _ := p.sluice("table", "list", "-o", "json")
	if err := json.Unmarshal([]byte(text), &printed); err != nil {
		p.t.Fatal(err)
	}

	reporter := p.reporter()
	metrics := p.call("GET", "/metrics", "")
	for i, x := range lineageTables {
		health := "ok"
		if want[x.path] != "" {
			health = want[x.path]
		}

		var page, connector healthAnswer
		p.get("/sluice/v1/tables/"+url.PathEscape(x.path), &page)
		if page.Health != health || page.Reason != tiles[i] || page.Connector != x.connector {
			return fmt.Sprintf("the page of %s is %+v, and its tile says %q", x.path, page, tiles[i])
		}
		if !slices.Contains(listed, page) || !slices.Contains(printed, healthAnswer{Path: x.path, Health: health, Reason: page.Reason}) {
			return fmt.Sprintf("the page is %+v, the route lists %+v, and the command %+v", page, listed, printed)
		}

		entry := reporter[x.entry]
		if entry.Health != health || (health != "ok" && !reason.MatchString(entry.Reason)) {
			return fmt.Sprintf("the console has %+v for %s", entry, x.path)
		}

		p.get("/sluice/v1/connectors/"+x.connector+"/health", &connector)
		inherits := page.Reason != "" && !strings.HasPrefix(page.Reason, "connector "+x.connector+",")
		if connector.Health != health || (inherits && !reason.MatchString(connector.Reason)) {
			return fmt.Sprintf("connector %s has %+v", x.connector, connector)
		}

		status := p.call("GET", "/connectors/"+x.connector+"/status", "")
		warns := strings.Contains(status, "its input may be stale")
		if warns != (inherits || strings.Contains(page.Reason, "its input may also be stale")) {
			return "Kafka Connect's status is " + status
		}
		if line := fmt.Sprintf("sluice_connector_health{connector=%q,health=%q} 1", x.connector, health); !strings.Contains(metrics, line) {
			return "the metrics lack " + line
		}

		// A query names a notice by its kind, and leaves out the text.
		cause := cmp.Or(regexp.MustCompile(`has the notice [a-z-]+`).FindString(page.Reason), page.Reason)
		if _, warning := p.sluice("sql", countOf(x.path)); (warning == "") != (health == "ok") || !strings.Contains(warning, cause) {
			return fmt.Sprintf("sluice sql warns about %s: %q", x.path, warning)
		}
	}

	return ""
}

// expect waits until all answers agree. tables are those that are not ok, each with its health unless that is attention.
func (p *pipeline) expect(state, tables, reason string, meanwhile ...func()) {
	p.t.Helper()
	want := map[string]string{}
	for word := range strings.FieldsSeq(tables) {
		path, health, _ := strings.Cut(word, "=")
		want[path] = cluster.ParseHealth(health).String()
	}

	pattern := regexp.MustCompile(reason)
	proc.Eventually(p.t, 2*time.Minute, state, func() (bool, string) {
		for _, f := range meanwhile {
			f()
		}
		wrong := p.disagreement(want, pattern)
		if wrong != "" {
			time.Sleep(200 * time.Millisecond)
		}
		return wrong == "", wrong
	})
}

// TestEverybodyReadsTheSameHealth takes a pipeline through incidents, and asks REST, the metrics, the console, a dashboard and the
// command line about each table.
func TestEverybodyReadsTheSameHealth(t *testing.T) {
	t.Parallel()
	p := startPipeline(t)
	coord := p.Coordinator()
	const plain, many, store = "silver/shop.a gold/ga gold/top ", "many/rooms gold/gm ", "silver/store.cart gold/gs "
	p.sluice("connector", "pause", "unrelated")
	p.expect("an unrelated sink is paused", "", "")

	// The source has no database, so the test raises its notices. Its task stalls after half a minute, which affects all its topics.
	source := map[string]string{
		"name":              "shop",
		"connector.class":   "PostgresSource",
		"topic.prefix":      "shop",
		"database.hostname": "127.0.0.1",
		"database.port":     fmt.Sprint(ports.Free(t)),
		"database.user":     "app",
		"database.dbname":   "shop",
	}

	createSource := func() cluster.Connector {
		c, err := coord.Create(t.Context(), "shop", source, cluster.TargetPaused)
		if err != nil {
			t.Fatal(err)
		}
		return c
	}

	createSource()
	p.expect("the source is paused", plain+many+store, "connector shop, which writes the topic .*, is paused")
	p.call("DELETE", "/connectors/shop", "")
	p.expect("the source is deleted", plain+many+store, "source-deleted: The connector shop, which wrote the topic .*, is deleted")
	shop := createSource()
	for _, topic := range []string{"shop.a", "shop.b", "shop.outbox"} {
		key := notice.Key{Kind: "source-table-stale", Table: topic}
		coord.Reporter("shop", shop.Version).Raise(notice.Notice{Key: key, Text: "Rows are missing."})
	}

	p.call("PUT", "/connectors/shop/resume", "")
	p.expect("the source has a notice", plain+many+store, "connector shop, which writes the topic .*, has (the notice source-|a stalled task)")
	if err := coord.Delete(t.Context(), "shop"); err != nil { // unlike REST, this raises no notice
		t.Fatal(err)
	}

	p.sluice("connector", "pause", "many")
	p.expect("a sink with ${table} is paused", many, "connector many, which writes many/.*, is paused")
	p.sluice("connector", "resume", "many")
	p.sluice("connector", "pause", "store")
	p.expect("an event store is paused", store, "connector store, which writes silver/store.*, is paused")
	p.sluice("connector", "resume", "store")

	stall := func() { // as the node of the task reports it
		st, _ := coord.Status("plain")
		task := st.Tasks[0]
		task.Trace = cluster.TraceStalled + "no progress"
		if err := coord.Report(t.Context(), []cluster.TaskStatus{task}); err != nil {
			t.Fatal(err)
		}
	}

	p.expect("a sink is stalled", "silver/shop.a=stalled gold/ga gold/top",
		"connector plain, which writes silver/shop.a, has a stalled task", stall)
	p.sluice("connector", "restart", "plain", "--tasks")
	p.expect("all causes have ended", "", "")
}

// TestTablesThatNobodyWrites removes a topic from a sink with variables in its path. TestIncidents has the case without variables.
func TestTablesThatNobodyWrites(t *testing.T) {
	t.Parallel()
	p := startPipeline(t)
	p.Until("/sluice/v1/tables/many%2Frooms", `"inputs":[{"topic":"shop.b"},{"table":"bronze/shop.b"}]`)
	if rows, _ := p.sluice("table", "cat", "rooms", "--columns", "id"); !strings.Contains(rows, "1") {
		t.Errorf("the table rooms has %s", rows)
	}

	for _, c := range []struct{ sink, topic, table, gold string }{
		{"many", "shop.b", "many/rooms", "gm"},
	} {
		p.sluice("connector", "put", c.sink, "--patch", "topics=shop.outbox", "bronze.path="+c.sink+"/bronze/${topic}")
		reason := fmt.Sprintf("connector %s, which wrote %s, ", c.sink, c.table)
		for _, path := range []string{"tables/" + url.PathEscape(c.table), "tables/gold%2F" + c.gold, "connectors/" + c.gold + "/health"} {
			if text := p.Until("/sluice/v1/"+path, reason); !strings.Contains(text, `"health":"attention"`) {
				t.Errorf("%s: %s", path, text)
			}
		}

		p.Until("/sluice/v1/tables/"+url.PathEscape(c.table), `"inputs":[],"abandoned":true`)
		if list, _ := p.sluice("table", "list"); !regexp.MustCompile(`(?m)^`+c.table+` .* abandoned$`).MatchString(list) ||
			!strings.Contains(list, reason) {
			t.Errorf("table list prints %s", list)
		}
		if _, warning := p.sluice("sql", countOf(c.table)); !strings.Contains(warning, reason) {
			t.Errorf("sluice sql warns: %q", warning)
		}
		p.sluice("connector", "put", c.sink, "--patch", "topics="+c.topic, "bronze.path=bronze/${topic}")
	}

	p.expect("the topics are back", "", "")

	// Another program's table is not abandoned, even if its path fits that of a sink.
	lake, err := stores.Open(t.Context(), "file://"+p.LakeDir())
	if err != nil {
		t.Fatal(err)
	}
	defer lake.Close()

	columns := schema.Schema{Fields: []schema.Field{{Name: "n", Type: schema.Of(schema.Long), Nullable: true}}}
	if _, err := delta.Create(t.Context(), lake, "many/theirs", delta.CreateOptions{Schema: columns}); err != nil {
		t.Fatal(err)
	}
	p.Until("/sluice/v1/tables/many%2Ftheirs", `"kind":"foreign","connector":""`)
	p.sluice("connector", "put", "gm", "--patch", "gold.query="+countOf("many/theirs"))
	p.Until("/sluice/v1/tables/gold%2Fgm", `"health":"ok","inputs":[{"table":"many/theirs"}]`)
	p.expect("gold reads a foreign table", "", "")
}
