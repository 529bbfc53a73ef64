package cli

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/internal/testkit/broker"
)

// eventRegistry serves two Avro types with equal fields, their union, a Protobuf schema and a JSON Schema, with the IDs 1 to 5.
func eventRegistry(t *testing.T) string {
	avro := func(name string) string {
		return `{"type":"record","namespace":"web","name":"` + name + `","fields":[{"name":"n","type":"int"},{"name":"at","type":"string"}]}`
	}
	schemas := map[string][2]string{
		"1": {"AVRO", avro("Click")},
		"2": {"AVRO", avro("View")},
		"3": {"AVRO", "[" + avro("Click") + "," + avro("View") + "]"},
		"4": {"PROTOBUF", `syntax = "proto3"; package web; message Buy { int32 n = 1; string at = 2; }`},
		"5": {"JSON", `{"title":"Search","type":"object","properties":{"n":{"type":"integer"},"at":{"type":"string"}}}`},
	}

	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s, ok := schemas[path.Base(r.URL.Path)]
		if !ok {
			http.NotFound(w, r)
			return
		}
		_ = json.NewEncoder(w).Encode(map[string]string{"schemaType": s[0], "schema": s[1]})
	}))

	t.Cleanup(server.Close)
	return server.URL
}

// TestAppendedTypes follows events of all schema languages into one table, and into a table for each type.
func TestAppendedTypes(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	s.br.Topic("web", 1)
	const at = "2026-03-14T09:26:53Z"
	for _, value := range []string{
		"\x01\x02\x28" + at,
		"\x02\x02\x28" + at,
		"\x03\x02\x04\x28" + at, // the second branch
		"\x04\x00\x08\x03\x12\x14" + at,
		"\x05" + `{"n":4,"at":"` + at + `"}`,
	} {
		s.br.Put(broker.Rec("web", 0, "u-1", "\x00\x00\x00\x00"+value))
	}

	common := " topics=web cdc.format=append commit.interval.ms=50 silver.partition.by=day(at) value.converter=AvroConverter " +
		"value.converter.schema.registry.url=" + eventRegistry(t)
	s.run(0, "connector create one format.append.metadata=type:kind,key,offset"+common)
	s.run(0, "connector create each bronze.path=bronze/each silver.path=types/${table}"+common)
	s.awaitRows("silver/web", 5)
	got := s.page([]string{"sluice", "sql", "-o", "csv", "SELECT kind, n, at_day, _kafka_key AS k FROM silver.web ORDER BY _kafka_offset"})
	want := "kind,n,at_day,k\n"
	for _, event := range []string{"web.Click,1", "web.View,1", "web.View,2", "web.Buy,3", "Search,4"} {
		want += event + ",2026-03-14,u-1\n"
	}

	if got != want {
		t.Errorf("the table has\n%s\nwant\n%s", got, want)
	}
	types := map[string]int{"Click": 1, "View": 2, "Buy": 1, "Search": 1}
	for name, rows := range types {
		s.awaitRows("types/"+name, rows)
	}

	// The task reads all of bronze again to rebuild one of its tables. The others must not get their rows twice.
	s.run(0, "table rebuild "+s.table("types/Click")+" --yes")
	s.until("table history "+s.table("types/Click"), "REBUILD")
	s.br.Put(broker.Rec("web", 0, "", "\x00\x00\x00\x00\x02\x02\x28"+at))
	types["View"]++

	for name, rows := range types {
		s.awaitRows("types/"+name, rows)
	}
	s.run(0, "connector create typo bronze.path=bronze/typo silver.path=typo/web"+strings.Replace(common, "day(at)", "day(et)", 1))
	s.until("connector notices typo", `(?s)column-unknown.*silver.partition.by`)
	s.until("connector status one", `health: ok`)
	s.until("connector status each", `health: ok`)
}

// TestAppendedTableLife takes a table from dead letters through gold, retention, the Iceberg catalog, a rebuild and a backup.
func TestAppendedTableLife(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	s.br.Topic("clicks", 2)
	for i, days := range []int{0, 0, 3, 40, 41} {
		at := time.Now().AddDate(0, 0, -days).Format(time.RFC3339)
		s.br.Put(broker.Rec("clicks", int32(i%2), "", fmt.Sprintf(`{"page":"/","at":%q}`, at)))
	}

	s.run(0, "connector create clicks topics=clicks commit.interval.ms=50")
	s.until("connector letters clicks", "cdc.format=append")
	s.run(0, "connector put clicks --patch cdc.format=append")
	s.run(0, "connector letters clicks --retry")
	s.awaitRows("silver/clicks", 5)
	s.page([]string{"sluice", "connector", "create", "pages", "connector.class=LakehouseGold",
		"gold.query=SELECT page, count(*) AS n FROM silver.clicks GROUP BY page"})
	s.awaitRows("gold/pages", 1)

	s.run(0, "connector put clicks --patch silver.retention.ms=2592000000 silver.retention.column=at")
	s.awaitRows("silver/clicks", 3)
	s.until("table cat "+s.table("gold/pages"), `/ +3\n`)
	answer, err := http.Get(s.url + "/iceberg/v1/namespaces/silver/tables/clicks")
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()

	if body, _ := io.ReadAll(answer.Body); answer.StatusCode != http.StatusOK || !strings.Contains(string(body), `"name":"page"`) {
		t.Errorf("the catalog answers %s: %s", answer.Status, body)
	}

	s.run(0, "table rebuild "+s.table("silver/clicks")+" --yes silver.partition.by=day(at)")
	s.until("table history "+s.table("silver/clicks"), "REBUILD")
	s.awaitRows("silver/clicks", 3)
	s.until("connector status clicks", `health: ok`)
	backup := filepath.Join(s.dir, "backup")
	s.run(0, "backup "+s.table("")+" "+backup)
	s.run(0, "table info "+filepath.Join(backup, "silver/clicks"), `rows +3\n`)
	s.run(0, "table fsck "+filepath.Join(backup, "silver/clicks"))
}

func TestExpiredEventsAreCounted(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	s.br.Topic("clicks", 1)
	for _, days := range []int{0, 40, 41} {
		at := time.Now().AddDate(0, 0, -days).Format(time.RFC3339)
		s.br.Put(broker.Rec("clicks", 0, "", fmt.Sprintf(`{"at":%q}`, at)))
	}

	s.run(0, "connector create clicks topics=clicks commit.interval.ms=50 cdc.format=append silver.retention.ms=2592000000 "+
		"silver.retention.column=at")
	s.awaitRows("silver/clicks", 1)
	s.until("connector status clicks", `events left out as older than silver.retention.ms: 2\n`)

	answer, err := http.Get(s.url + "/metrics")
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()

	const want = `sluice_silver_expired_events_total{connector="clicks",table="silver/clicks"} 2` + "\n"
	body, _ := io.ReadAll(answer.Body)
	if !strings.Contains(string(body), want) {
		t.Errorf("the metrics lack %s", want)
	}
}

func TestTheStatusHasTheExpiredEventsOfEachTask(t *testing.T) {
	t.Parallel()

	n := newScriptedNode(script{
		"GET /connectors/web/status": {"{}"},
		"GET /sluice/v1/connectors/web/tasks": {
			`[{"id":0,"figures":{"expired_events":1}},{"id":1},{"id":2,"figures":{}},{"id":3,"figures":{"expired_events":7}}]`,
		},
	})

	const expired = ": events left out as older than silver.retention.ms: "
	wantParts(t, n.run(t, exitOK, "connector status web"), "task 0"+expired+"1 task 3"+expired+"7")
}
