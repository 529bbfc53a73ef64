package node

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice.io/sluice/internal/testkit/broker"
)

// routedSink is a node with the connector r of the Iceberg sink's class, whose catalog refuses all requests.
type routedSink struct {
	*testNode
	t      *testing.T
	broker *broker.Broker
}

const (
	dynamicRoutes = ".tables.dynamic-enabled=true .tables.route-field=to "
	staticRoutes  = ".tables=db.a,db.b .tables.route-field=to .table.db.a.route-regex=db.a|both .table.db.b.route-regex=db.b|both "
	noticesOfR    = "/sluice/v1/connectors/r/notices"
)

func startRoutedSink(t *testing.T, props string, records ...string) routedSink {
	catalog := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(catalog.Close)
	b := broker.Start(t)
	s := routedSink{startNode(t, b.Servers(), nil, "iceberg.interval", "20ms"), t, b}
	icebergExample{name: "r", props: props, records: records}.start(b, s.testNode, catalog.URL)
	return s
}

func routedEvent(id int, to string) string { return fmt.Sprintf(`{"id":%d,"to":%q}`, id, to) }

func (s routedSink) send(values ...string) {
	for _, value := range values {
		s.broker.Put(broker.Rec("r", 0, "", value))
	}
}

func (s routedSink) awaitIDs(table, want string) {
	s.t.Helper()
	s.awaitSelected(s.t, "r/"+table, icebergTable{selected: "id", rows: want})
}

func (s routedSink) patch(key, value string) {
	s.t.Helper()
	s.call("PATCH", "/connectors/r/config?reveal=true", object(key, value), http.StatusOK)
}

// rebuildWith requests the rebuild of a table with one setting, and checks that the answer contains some text.
func (n *testNode) rebuildWith(path, key, value string, status int, want string) {
	n.tb.Helper()
	answer := n.call("POST", "/sluice/v1/tables/"+url.PathEscape(path)+"/rebuild", `{"settings":`+object(key, value)+`}`, status)
	if !strings.Contains(answer, want) {
		n.tb.Errorf("the answer lacks %q: %s", want, answer)
	}
}

func TestRebuildOfARoutedTableSparesItsSiblings(t *testing.T) {
	t.Parallel()
	s := startRoutedSink(t, dynamicRoutes, routedEvent(1, "db.a"), routedEvent(2, "db.b"))
	s.awaitIDs("db.b", "[[2]]")
	s.rebuildWith("silver/r/db.a", "silver.filter", "after.id > 0", http.StatusBadRequest, "topic.override.r.silver.filter")
	s.rebuildWith("silver/r/db.a", "silver.columns.exclude", "mail", http.StatusBadRequest, "topic.override.r.silver.columns.exclude=mail")
	s.rebuildWith("silver/r/db.a", "iceberg.table.db.b.id-columns", "id", http.StatusBadRequest, "cannot be set")

	s.rebuildWith("silver/r/db.a", "silver.partition.by", "id", http.StatusAccepted, "")
	s.until("/connectors/r/config", `"iceberg.table.db.a.partition-by":"id"`)
	s.until("/iceberg/v1/namespaces/silver/tables/r_db_a", `"name":"id","transform":"identity"`)
	s.send(routedEvent(3, "db.b"))
	s.awaitIDs("db.b", "[[2],[3]]")

	s.rebuildWith("silver/r/db.a", "topic.override.r.silver.filter", "after.id > 0", http.StatusAccepted, "also apply to silver/r/db.b")
}

func TestRebuildNamesTheOtherTablesOfItsTopic(t *testing.T) {
	t.Parallel()
	b := broker.Start(t)
	b.Topic("db", 1)
	for _, table := range []string{"a", "b"} {
		b.Put(broker.Rec("db", 0, `{"id":1}`, debeziumEvent(table, "c", "null", `{"id":1}`)))
	}

	n := startNode(t, b.Servers(), nil)
	n.sink("a", "silver.path", "silver/${table}")
	n.until("/sluice/v1/tables", `"silver/b"`)
	n.rebuildWith("silver/a", "silver.filter", "after.id > 0", http.StatusAccepted, "also apply to silver/b")
}

func TestIDColumnsOfOneTableSpareItsSiblings(t *testing.T) {
	t.Parallel()
	s := startRoutedSink(t, staticRoutes, routedEvent(1, "both"), routedEvent(1, "both"))
	s.awaitIDs("db.b", "[[1],[1]]")
	s.patch("iceberg.table.db.a.id-columns", "id")
	s.until(noticesOfR, "has one row for each record")
	s.send(routedEvent(1, "both"))
	s.awaitIDs("db.b", "[[1],[1],[1]]")
	s.rebuildWith("silver/r/db.a", "iceberg.table.db.a.id-columns", "id", http.StatusAccepted, "")
	s.send(routedEvent(2, "both"))
	s.awaitIDs("db.a", "[[1],[2]]")
	s.awaitIDs("db.b", "[[1],[1],[1],[2]]")
}

func TestOwnIDColumnsOfOneTableKeepTheKeysOfItsSiblings(t *testing.T) {
	t.Parallel()
	s := startRoutedSink(t, staticRoutes+".tables.default-id-columns=id", routedEvent(1, "both"), routedEvent(2, "both"))
	s.awaitIDs("db.a", "[[1],[2]]")
	s.awaitIDs("db.b", "[[1],[2]]")
	s.rebuildWith("silver/r/db.a", "silver.keys", "ot", http.StatusBadRequest, "the table has no column")
	s.rebuildWith("silver/r/db.a", "silver.keys", "to", http.StatusAccepted, "")
	s.send(routedEvent(1, "both"), routedEvent(3, "both"))
	s.awaitIDs("db.a", "[[3]]")
	s.awaitIDs("db.b", "[[1],[2],[3]]")
	s.patch("iceberg.table.db.a.id-columns", "id,to")
	s.until(noticesOfR, "has the key (to)")
}

func TestRoutedTablesReportRowsThatAFilterDropped(t *testing.T) {
	t.Parallel()
	const lost = `"kind":"rows-lost","table":"silver/r/`
	t.Run("copies", func(t *testing.T) {
		t.Parallel()
		s := startRoutedSink(t, staticRoutes+"silver.filter=after.id>0", routedEvent(1, "both"))
		s.awaitIDs("db.b", "[[1]]")
		s.send(routedEvent(0, "both"), routedEvent(2, "both"))
		s.awaitIDs("db.b", "[[1],[2]]")
		s.patch("silver.filter", "")
		s.until(noticesOfR, lost+"db.a")
		s.until(noticesOfR, lost+"db.b")
	})

	t.Run("dynamic", func(t *testing.T) {
		t.Parallel()
		s := startRoutedSink(t, dynamicRoutes+"silver.filter=after.id>0", routedEvent(1, "db.a"), routedEvent(0, "db.b"),
			routedEvent(0, "db.c"), routedEvent(2, "db.b"))
		s.awaitIDs("db.b", "[[2]]")
		s.send(routedEvent(0, "db.b"), routedEvent(3, "db.b"))
		s.awaitIDs("db.b", "[[2],[3]]")
		if tables := s.call("GET", "/sluice/v1/tables", "", http.StatusOK); strings.Contains(tables, "db.c") {
			t.Errorf("a row that was dropped has created a table: %s", tables)
		}

		s.patch("silver.filter", "")
		s.awaitIDs("db.c", "[[0]]")
		if notices := s.until(noticesOfR, lost+"db.b"); strings.Count(notices, lost) != 1 {
			t.Errorf("notices: %s", notices)
		}
	})

	t.Run("transform", func(t *testing.T) {
		t.Parallel()
		s := startRoutedSink(t, dynamicRoutes+`transforms=f transforms.f.type=org.apache.kafka.connect.transforms.Filter
			transforms.f.predicate=p predicates=p predicates.p.type=org.apache.kafka.connect.transforms.predicates.HasHeaderKey
			predicates.p.name=skip`, routedEvent(1, "db.a"))
		s.awaitIDs("db.a", "[[1]]")
		skipped := broker.Rec("r", 0, "", routedEvent(2, "db.a"))
		skipped.Headers = []kgo.RecordHeader{{Key: "skip"}}
		s.broker.Put(skipped)
		s.send(routedEvent(3, "db.a"))
		s.awaitIDs("db.a", "[[1],[3]]")
		s.patch("predicates.p.name", "other")
		s.send(routedEvent(4, "db.a"))
		s.until(noticesOfR, lost+"db.a")
	})
}

// userEvent returns Debezium's event of a new row with an id and two more columns.
func userEvent(id int, hasSchema bool, first, second string) string {
	row := fmt.Sprintf(`{"id":%d,%q:"secret",%q:"x"}`, id, first, second)
	if !hasSchema {
		return debeziumEvent("users", "c", "null", row)
	}
	_, event, _ := strings.Cut(typedDebeziumEvent(id, "c", "null", row), "|")
	return strings.ReplaceAll(event, `{"field":"item",`, fmt.Sprintf(`{"field":%q,"type":"string"},{"field":%q,`, first, second))
}

func TestRenamedColumnsBehindDebeziumTransform(t *testing.T) {
	t.Parallel()
	const keyed = ".tables=db.a .tables.default-id-columns=id" + icebergTransform + "DebeziumTransform "
	for _, hasSchema := range []bool{true, false} {
		t.Run(fmt.Sprint("notice, schema ", hasSchema), func(t *testing.T) {
			t.Parallel()
			s := startRoutedSink(t, keyed, userEvent(1, hasSchema, "mail", "city"))
			s.awaitIDs("db.a", "[[1]]")
			s.send(userEvent(2, hasSchema, "email", "town"))
			s.until(noticesOfR, "silver.columns.renames=")
			s.rebuildWith("silver/r/db.a", "silver.columns.renames", "mail:email,city:town", http.StatusAccepted, "")
			s.awaitSelected(t, "r/db.a", icebergTable{selected: "id, town", rows: `[[1,"x"],[2,"x"]]`})
		})

		t.Run(fmt.Sprint("mask, schema ", hasSchema), func(t *testing.T) {
			t.Parallel()
			s := startRoutedSink(t, keyed+"silver.columns.mask=mail silver.columns.mask.salt=s", userEvent(1, hasSchema, "mail", "city"))
			s.awaitIDs("db.a", "[[1]]")
			s.send(userEvent(2, hasSchema, "email", "city"))
			s.until(noticesOfR, "email is awaiting review, because it may be mail")
			s.awaitIDs("db.a", "[[1],[2]]")
			s.patch("silver.columns.mask", "mail,email")
			s.awaitSelected(t, "r/db.a", icebergTable{selected: "id, length(email)", rows: `[[1,null],[2,64]]`})
		})
	}
}

func TestMaskedColumnStaysHiddenBehindDMSTransform(t *testing.T) {
	t.Parallel()
	s := startRoutedSink(t, ".tables=db.a silver.columns.mask=mail silver.columns.mask.salt=s"+icebergTransform+"DmsTransform",
		dmsEvent("insert", `{"id":1,"mail":"secret"}`))
	s.awaitIDs("db.a", "[[1]]")
	s.send(dmsEvent("insert", `{"id":2,"email":"secret"}`))
	s.until(noticesOfR, "email is awaiting review, because it may be mail")
	s.awaitIDs("db.a", "[[1],[2]]")
	if rows := s.rowsOf("silver/r/db.a"); strings.Contains(rows, "secret") {
		t.Errorf("the rows are %s", rows)
	}
}

func TestAdviceNamesThePropertiesOfTheIcebergSink(t *testing.T) {
	t.Parallel()
	s := startRoutedSink(t, ".tables=db.a .tables.default-id-columns=sqe", `{"seq":1}`)
	s.until(noticesOfR, "iceberg.tables.default-id-columns refers to the column")
	notices := s.until(noticesOfR, "iceberg.catalog.uri")
	if strings.Contains(notices, "--patch silver.keys") || strings.Contains(notices, "catalog.url") {
		t.Errorf("notices: %s", notices)
	}
}

func TestTablesOfADeletedSinkGetNoSecondEntry(t *testing.T) {
	t.Parallel()
	fake, catalogURL := fakeCatalog(t)
	b := broker.Start(t)
	n := startNode(t, b.Servers(), nil, "catalog.url", catalogURL, "catalog.interval", "10ms")
	start := func(name string) {
		icebergExample{name: name, props: ".tables=db." + name, records: []string{`{"id":1}`}}.start(b, n,
			strings.TrimPrefix(catalogURL, "iceberg+"))
		awaitRecords(t, fake, "db."+name, "1")
	}

	start("first")
	n.call("DELETE", "/connectors/first", "", http.StatusNoContent)
	start("second") // The publisher has then routed all tables again.
	n.until("/metrics", `table="silver/first/db.first"} 0`)
	if fake.Table("silver.first_db_first").UUID != "" {
		t.Error("the table of the deleted sink is published under a second name")
	}
}
