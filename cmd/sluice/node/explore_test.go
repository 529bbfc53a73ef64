package node

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestExploreTopics(t *testing.T) {
	t.Parallel()
	br := broker.Start(t)
	br.Topic("orders", 2)
	br.Topic("quiet", 1)
	br.Put(broker.Rec("orders", 1, `{"id":1}`, `{"op":"c","before":null,"after":{"id":1,"who":"ana"},"source":{"ts_ms":1,"table":"orders"}}`))
	br.Topic("visits", 1)
	br.Put(broker.Rec("visits", 0, "", `{"at":"2026-03-14T09:26:53Z","code":"20260314","note":"2026-03-14T09:26:53Z"}`))
	br.Put(broker.Rec("visits", 0, "", `{"at":"2026-03-14T10:26:53.5+01:00","note":"none"}`))

	br.Topic("weights", 1)
	br.Put(broker.Rec("weights", 0, "", "\x00\x00\x00\x00\x01\x54")) // 42 in Avro, with the schema 1
	schemas := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, object("schema", `{"type":"record","name":"Weight","fields":[{"name":"kg","type":"long"}]}`))
	}))
	defer schemas.Close()

	n := startNode(t, br.Servers(), nil)
	const validate, sample = "/connector-plugins/LakehouseSink/config/validate?warnings=true", "/sluice/v1/topics/orders/sample"
	const fromURL = "/sluice/v1/database/config"

	passwords := filepath.Join(t.TempDir(), "pgpass") // which a caller must not be able to read
	if err := os.WriteFile(passwords, []byte("*:*:*:*:hush\n"), 0o600); err != nil {
		t.Fatal(err)
	}

	sink := func(more ...string) string {
		return object(append([]string{"name", "a", "connector.class", "LakehouseSink", "cdc.format", "debezium"}, more...)...)
	}

	for _, x := range []struct {
		method, path, body string
		status             int
		want               string
	}{
		{"GET", "/sluice/v1/topics", "", 200, `[{"name":"orders","partitions":2},{"name":"quiet","partitions":1},`},
		{"POST", "/sluice/v1/topics/visits/sample", sink("cdc.format", "auto"), 200, "set cdc.format=append"},
		{"POST", "/sluice/v1/topics/visits/sample", sink("cdc.format", "append"), 200, `"timestamps":["at"]`},
		{"POST", sample, sink(), 200, `"table":"silver/orders","key":["id"],"columns":[{"name":"id","type":"long"`},
		{"POST", sample, sink("silver.path", "silver/${table}_x"), 200, `"table":"silver/orders_x","key":["id"]`},
		{"POST", sample, sink("silver.keys", "number"), 200, `"records":1,"dead_letters":1,"dead_letter_reason":"`},
		{"POST", sample, sink("silver.scd.type", "3"), 400, "silver.scd.type"},
		{"POST", "/sluice/v1/topics/quiet/sample", sink(), 200, `"records":0,"dead_letters":0,"record":null`},
		{"POST", "/sluice/v1/topics/none/sample", sink(), 404, "the broker has no topic none"},
		{"POST", "/sluice/v1/database/tables", sink(), 400, "PostgresSource"},
		{"POST", fromURL, object("url", "postgres://app:hush@db:6432/shop?sslmode=require"), 200, `{"config":{` +
			`"connector.class":"PostgresSource","database.dbname":"shop","database.hostname":"db","database.password":"hush",` +
			`"database.port":"6432","database.sslmode":"require","database.user":"app","name":"shop","topic.prefix":"shop"},"remarks":[]}`},
		{"POST", fromURL, object("url", "postgres://app@db/shop?passfile="+passwords), 200, `"database.hostname":"db","database.user":"app"`},
		{"POST", fromURL, object("url", "postgres://app@db"), 400, "does not specify a database"},
		{"POST", "/sluice/v1/database/sink", sink(), 400, "PostgresSource"},
		{"POST", "/sluice/v1/database/sink", object("name", "shop", "connector.class", "MySQLSource", "topic.prefix", "eu.shop",
			"database.hostname", "127.0.0.1", "database.user", "app"), 200, `"name":"shop-lake","silver.snapshot.sweep.max.percent":"100",` +
			`"topics.regex":"eu\\.shop\\..+\\..+","transactions.source":"shop"}`},
		{"GET", "/sluice/v1/disk", "", 200, `{"lake_bytes":`},
		{"PUT", validate, sink("topics", "quiet,ordrs"), 200, `"warnings":["topics lists ordrs, but the broker has no such topic, ` +
			`or its ACLs hide it from this user. Create the topic, or allow Describe and Read on it. Did you mean orders?"]`},
		{"PUT", validate, sink("topics.regex", "order"), 200, "topics.regex matches no topic"},
		{"PUT", validate + "&sample=true", sink("topics.regex", "vis.*", "nonsense", "1"), 200, `"warnings":["no sampled record would become`},
		{"PUT", validate + "&sample=true", sink("topics", "orders,visits"), 200, `"records":3,"rows":1,`},
		{"POST", "/sluice/v1/topics/weights/sample", sink("cdc.format", "append", "value.converter", "io.confluent.connect.avro.AvroConverter",
			"value.converter.schema.registry.url", schemas.URL), 200, `"rows":[["42"`},
		{"PUT", validate + "&sample=true", sink("topics", "weights", "cdc.format", "auto", "silver.keys", "kg", "value.converter",
			"AvroConverter", "value.converter.schema.registry.url", schemas.URL), 200, "weights (format: plain rows; key: kg)"},
		{"GET", "/sluice/v1/tables", "", 200, "[]"},
	} {
		if got := n.call(x.method, x.path, x.body, x.status); !strings.Contains(got, x.want) {
			t.Errorf("%s %s lacks %s: %s", x.path, x.body, x.want, got[max(0, len(got)-900):])
		}
	}

	got := n.call("PUT", validate, sink("topics", "orders"), 200)
	if strings.Contains(got, `"warnings"`) || strings.Contains(got, `"sample"`) {
		t.Error("a topic that exists has a warning, or a sample that was not requested")
	}
}

func TestValidationSuggestsNoOtherNameForADeniedTopic(t *testing.T) {
	t.Parallel()

	br := broker.Start(t)
	br.Topic("wages", 1)
	answer := expect.Must(kmsg.NewPtrMetadataRequest().RequestWith(t.Context(), br.Client()))
	answer.Topics = []kmsg.MetadataResponseTopic{{Topic: new("pages"), ErrorCode: kerr.TopicAuthorizationFailed.Code}}
	br.ControlKey(kmsg.Metadata.Int16(), func(request kmsg.Request) (kmsg.Response, error, bool) {
		br.KeepControl()
		own := *answer
		own.SetVersion(request.GetVersion())
		asked := request.(*kmsg.MetadataRequest).Topics
		return &own, nil, len(asked) == 1 && *asked[0].Topic == "pages"
	})

	got := startNode(t, br.Servers(), nil).call("PUT", "/connector-plugins/LakehouseSink/config/validate?warnings=true",
		object("name", "a", "connector.class", "LakehouseSink", "topics", "pages,wage"), 200)
	expect.Contains(t, got, "topics lists pages, but the broker's ACLs deny")
	expect.Equal(t, strings.Count(got, "Did you mean wages?"), 1)
}
