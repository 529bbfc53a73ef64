package cli

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/cdctest"
	"sluice.io/sluice/internal/testkit/proc"
)

// TestNewUser types what a new user would: names instead of paths, YAML, the tab key, and mistakes.
func TestNewUser(t *testing.T) {
	o, br := newOperator(t)
	o.run(0, "status", `health +ok`, "1 of 1 alive", "lake +file://", "no connectors")
	for _, topic := range []string{"shop.public.orders", "shop.old.orders", "shop.public.users"} {
		br.Topic(topic, 1)
		br.Put(broker.Rec(topic, 0, `{"id":7}`, cdctest.Event{After: `{"id":7,"city":"Faro"}`, LSN: 1}.String()))
	}

	o.file("etc/compose.yaml", "services:\n  kafka: {image: kafka}\n")
	o.file("etc/shop.yaml", "topics: [shop.public.orders, shop.old.orders, shop.public.users] # all\ncommit:\n  interval.ms: 50ms\n")
	o.run(0, "connector apply "+filepath.Join(o.dir, "etc"), "shop created", "commit.interval.ms=50\n", "compose.yaml is skipped")
	o.until("table list", `(?s)(silver/shop\.\w+\.\w+ +\d+ +1 .*){3}`)

	o.run(0, "table cat users", "users is silver/shop.public.users", "7 +Faro")
	o.run(0, `table info bronze."shop.public.users"`, "kafka_key")
	o.run(0, "table history silver.shop_public_users", "is silver/shop.public.users")
	o.run(0, "table why public.orders --key id=7", "the table matches")
	o.run(0, "table verify users", "users is bronze/shop.public.users")
	o.run(0, "table diff old.orders public.orders --columns id,city", "the same 1 row")
	o.run(2, "table vacuum orders", "orders matches 2 tables; specify one in full: silver/shop.old.orders, silver/shop.public.orders")
	o.run(2, "sql @"+o.file("both.sql", "SELECT city FROM orders"), `in full: silver\.shop\.old\.orders, silver\.shop\.public\.orders`)
	o.run(1, "table cat usres", `there is no table "usres"; did you mean users\?`)
	o.run(2, "table erase users --key id=7", "silver/shop.public.users", "Add --yes")
	o.run(0, "sql @"+o.file("short.sql", "SELECT city FROM users"), "Faro")
	o.run(0, "sql @"+o.file("show.sql", "SHOW TABLES")+" --url "+o.url, `silver\.shop\.public\.users`)
	o.run(0, "connector apply --dry-run "+o.file("typo.yaml", "topics: [shop.public.usres]\nowner: {team: a}\n"),
		"warning: typo .*shop.public.users", "warning: typo .*owner.team")
	o.run(0, "connector validate connector.class=LakehouseGold gold.query=@"+o.file("g.sql", "SELECT city FROM silver.shop.public.users"),
		"gold.query: .*city", "valid")
	t.Chdir(o.dir) // the lake is below it
	o.run(0, "sql @show.sql", `\nsilver\.shop\.public\.users\n`, "!lake")
	o.until("status -o json", `(?s)"name": "shop".*"problems": \[\]|"problems": \[\].*"name": "shop"`)

	o.run(0, "__complete connector pause s", "^shop\n")
	o.run(0, "__complete table cat us", "^users\n:4")
	o.run(0, "__complete table cat silver/shop.p", "^silver/shop.public.orders\nsilver/shop.public.users\n:4")
	o.run(0, "__complete table why users --key i", "^id=\n:6")
	o.run(0, "__complete table cat users --columns id,c", "^id,city\n")
	o.until("__complete connector letters shop --topic shop.o", "^shop.old.orders\n") // tasks report their topics a little later
	o.run(0, "__complete connector put shop silver.ke", "^silver.keys.former=\nsilver.keys=\n:6")
	o.run(0, "__complete connector create x cdc.format=max", "^cdc.format=maxwell\n")
	o.run(0, "__complete connector create x connector.class=LakehouseGold gold.q", "^gold.query=\n")
	o.run(0, "__complete connector create x topics=a,shop.o", "^topics=a,shop.old.orders\n")
	o.run(0, "__complete status -o j", "^json\n:4")
	o.run(0, "__complete sql -o p", "^parquet\n:4")
	o.run(0, "__complete cluster drain n", "^n1\n")

	for line, want := range map[string]string{
		"connector status shpo":          `there is no connector "shpo"; did you mean shop\?`,
		"connector plugins LakehouseSnk": `there is no plugin "LakehouseSnk"; did you mean LakehouseSink\?`,
		"connector create a":             "the connector has no topics: set .*connector.class.*",
		"connector create a topic=x":     `there is no property topic; did you mean topics\?`,
		"connector create a topics=x silver.foo=1": "there is no property silver.foo; `sluice connector plugins LakehouseSink` lists " +
			"all properties",
		"connector create a topics.regex=*":                `topics.regex is "\*": .* use \.\* instead of \*`,
		"connector create a topics=x cdc.format=debzium":   `cdc.format is "debzium": did you mean debezium\?`,
		"connector create a topics=x commit.interval.ms=x": `commit.interval.ms is "x": use milliseconds, or a duration such as 5s`,
		"connector create a connector.class=Lake":          `there is no connector.class "Lake"; use one of LakehouseSink, .*`,
		"connector create shop topics=x":                   "connector shop already exists; change it with .*",
		"connector put shop silver.scd.type=2":             "put replaces the whole configuration.* add --patch",
		"connector offsets reset shop":                     "shop is not stopped.* run `sluice connector stop shop` first",
	} {
		o.run(1, line, "^sluice: "+want+"\n$")
	}

	// Through this proxy the tables have other ids, as if the node were on another machine that has the same folder.
	node, err := url.Parse(o.url)
	if err != nil {
		t.Fatal(err)
	}

	proxy := httputil.NewSingleHostReverseProxy(node)
	far := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.URL.Path, "/sluice/v1/tables/") && r.URL.Query().Has("lake") {
			fmt.Fprint(w, `{"id":"another"}`)
			return
		}
		r.Host = node.Host
		proxy.ServeHTTP(w, r)
	}))
	defer far.Close()

	o.env = append(o.env, "SLUICE_URL="+far.URL)
	o.run(1, "table vacuum users", "cannot be read from this machine", "run the command on the node")
	whole := o.file("whole.sql", "SELECT id, city, NULL AS nothing FROM silver.shop.public.users WHERE city = ?")
	o.run(0, "sql --param Faro @"+whole, `id +city +nothing\n[- ]+\n7 +Faro +NULL\n\(1 row\)`)
	o.run(0, "sql --param Faro -o csv @"+whole, "7,Faro,")
	o.run(0, "sql --param Porto @"+whole, `\(0 rows\)`)
	o.run(0, "sql @"+filepath.Join(o.dir, "short.sql"), "Faro")

	br.Put(broker.Rec("shop.public.users", 0, "", "no JSON"))
	o.until("status", "(?s)health +attention.*dead.letter")
	o.run(1, "status --check", "the health is ")
	o.run(0, "connector pause shop")
	o.until("sql @"+whole+" --param Faro",
		"warning: the result may be stale or wrong, since connector shop, which writes silver/shop.public.users, is paused")
	o.until("table list", `bronze/shop.*, silver/shop.*: connector shop is paused`)
}

func TestKafkaConnectIsNamed(t *testing.T) {
	connect := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		answer, known := map[string]string{"/": `{"version":"4.3.1","commit":"1","kafka_cluster_id":"k"}`, "/connectors": "{}"}[r.URL.Path]
		if !known {
			w.WriteHeader(http.StatusNotFound)
			answer = `{"error_code":404,"message":"HTTP 404 Not Found"}`
		}
		_, _ = io.WriteString(w, answer)
	}))
	defer connect.Close()

	o := &operator{t: t, env: []string{"SLUICE_URL=" + connect.URL}}
	const said = `is Kafka Connect 4\.3\.1, not Sluice.*specify a Sluice node with --url`
	for _, line := range []string{"status", "table list", "table cat orders", "dashboard list", "cluster members"} {
		o.run(1, line, "^sluice: .*"+said)
	}
	o.run(0, "connector list", "no connectors", "note: .*"+said)
}

// Lists of tables leave out the parameters of a lake, without which another store would be asked.
func TestLakeOfNodeHasItsParameters(t *testing.T) {
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.WriteString(w, map[string]string{
			"/connector-plugins/LakehouseSink/config": `[{"name":"lake.url","default_value":"s3://b/l?region=node"}]`,
			"/connectors/plain/config":                `{}`,
			"/connectors/own/config":                  `{"lake.url":"s3://b/l?region=own"}`,
			"/connectors/secret/config":               `{"lake.url":"${env:LAKE}"}`,
		}[r.URL.Path])
	}))
	defer node.Close()

	f := &tableFinder{a: &app{url: node.URL}}
	for connector, want := range map[string]string{"": "s3://b/l?region=node", "plain": "s3://b/l?region=node", "own": "s3://b/l?region=own"} {
		if got, err := f.lakeOf(t.Context(), lakeTable{Lake: "s3://b/l", Connector: connector}); got != want || err != nil {
			t.Errorf("%q: %s, %v", connector, got, err)
		}
	}
	if got, err := f.lakeOf(t.Context(), lakeTable{Lake: "s3://b/l", Connector: "secret"}); err == nil {
		t.Errorf("a reference is taken for a lake: %s", got)
	}
}

// TestStoredQueriesKeepTheirTables creates a gold table and a dashboard with a short name, which a later table makes ambiguous.
func TestStoredQueriesKeepTheirTables(t *testing.T) {
	t.Parallel()
	o, br := newOperator(t)
	addTable := func(topic string) {
		br.Topic(topic, 1)
		br.Put(broker.Rec(topic, 0, `{"id":7}`, cdctest.Event{After: `{"id":7}`, LSN: 1}.String()))
		o.run(0, "connector create "+topic+" commit.interval.ms=20 topics="+topic)
		o.until("table list", "silver/"+topic+` +\d+ +1 `)
	}

	addTable("shop.public.orders")
	query := "connector.class=LakehouseGold gold.query=@" + o.file("g.sql", `SELECT count(*), max(id) AS "Last Order" FROM orders`)
	board := o.file("board.yaml", `{title: T, tiles: [{chart: number, sql: "SELECT count(*) AS n FROM orders"}]}`)
	o.run(0, "connector create totals "+query)
	o.run(0, "dashboard apply "+board)
	o.until("table list", `gold/totals +\d+ +1 `)
	o.run(0, "sql @"+o.file("q.sql", `SELECT count + "Last Order" FROM totals`), `\b8\b`)

	addTable("shop.old.orders")
	proc.Eventually(t, time.Minute, "the name to become ambiguous", func() (bool, string) {
		answer, err := http.Get(o.url + "/sluice/v1/sql?sql=SELECT+1+FROM+orders")
		if err != nil {
			return false, err.Error()
		}
		defer answer.Body.Close()
		return answer.StatusCode == http.StatusBadRequest, answer.Status
	})

	o.run(1, "connector create other "+query, "orders matches 2 tables")
	o.run(0, "connector put totals "+query)
	o.run(0, "dashboard apply "+board)
	o.run(0, "connector get totals", "FROM silver.shop.public.orders")
	o.run(0, "dashboard show board", "FROM silver.shop.public.orders")
}

func TestSettingAGoldQueryAgainResolvesAShortNameWhoseTableHasAppeared(t *testing.T) {
	t.Parallel()
	o, br := newOperator(t)
	br.Topic("shop", 2)
	o.run(0, "connector create shop commit.interval.ms=20 topics=shop silver.path=silver/shop/orders")
	o.until("connector status shop", "silver/shop/orders")

	query := "connector.class=LakehouseGold gold.query=@" + o.file("g.sql", "SELECT count(*) AS n FROM later")
	o.run(0, "connector validate name=misspelt connector.class=LakehouseGold gold.query=@"+o.file("m.sql", "SELECT count(*) FROM ordres"),
		`did you mean silver."shop/orders"`)
	o.run(0, "connector create totals "+query, "Set gold.query again")

	br.Topic("later", 2)
	br.Put(broker.Rec("later", 1, `{"id":7}`, cdctest.Event{After: `{"id":7}`, LSN: 1}.String()))
	o.run(0, "connector create later commit.interval.ms=20 topics=later silver.path=silver/shop/later")
	o.until("table list", `silver/shop/later +\d+ +1 `)

	o.run(0, "connector put totals "+query, "!does not exist")
	o.until("table list", `gold/totals +\d+ +1 `)
}
