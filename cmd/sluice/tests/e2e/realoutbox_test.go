//go:build real

package e2e

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/internal/testkit/proc"
)

// TestOutboxOfPostgres runs a service that changes its tables and writes to its outbox in the same transactions, some
// of which are rolled back. Debezium, configured as in the manual, sends the rows and is restarted, and the node is
// killed twice. The event store must have exactly the committed events, once and in order. The same worker then sends an outbox
// in the other forms that are in use.
func TestOutboxOfPostgres(t *testing.T) {
	home := os.Getenv("SLUICE_DEBEZIUM")
	if home == "" || os.Getenv("SLUICE_POSTGRES") == "" {
		t.Skip("SKIPPED: SLUICE_DEBEZIUM and SLUICE_POSTGRES do not name Kafka Connect's plugins and PostgreSQL's programs")
	}

	k := proc.StartKafka(t, t.TempDir())
	db := startPostgres(t, "off")
	const customers, transactions = 4, 400
	db.exec(t, `create table customers (id int primary key, moves int not null);
		create table outbox (id uuid primary key, aggregatetype varchar(255) not null, aggregateid varchar(255) not null,
			type varchar(255) not null, payload jsonb not null);
		insert into customers select i, 0 from generate_series(0, 3) i`)

	connect := startConnect(t, home, k.Addr)
	create(t, connect, "shop", map[string]string{
		"connector.class":   "io.debezium.connector.postgresql.PostgresConnector",
		"tasks.max":         "1",
		"database.hostname": "127.0.0.1",
		"database.port":     db.port,
		"database.user":     "postgres",
		"database.password": "x",
		"database.dbname":   "postgres",
		"topic.prefix":      "shop",
		"plugin.name":       "pgoutput",
		"poll.interval.ms":  "20",
		"topic.creation.default.replication.factor":           "1",
		"topic.creation.default.partitions":                   "2",
		"table.include.list":                                  "public.outbox",
		"transforms":                                          "outbox",
		"transforms.outbox.type":                              "io.debezium.transforms.outbox.EventRouter",
		"transforms.outbox.table.fields.additional.placement": "type:header:eventType",
	})

	n := newNode(t, k.Addr)
	n.start(t)
	n.ready(t)
	n.put(t, "crm", map[string]string{
		"connector.class":      "EventStore",
		"events.partitions":    "2",
		"events.outbox.topics": `outbox\.event\..*`,
		"events.model":         `{customer: {events: {Moved: {set: "{'moves': int(data.n)}"}}}}`,
	})

	proc.Eventually(t, time.Minute, "Debezium reads the log", func() (bool, string) {
		out := db.exec(t, "select count(*) from pg_replication_slots where active")
		return out == "1", out
	})

	var work strings.Builder
	want := make([][]int, customers)
	for i := range transactions {
		c, end := i*7%customers, "commit"
		if i%9 == 5 {
			end = "rollback"
		} else {
			want[c] = append(want[c], i)
		}
		fmt.Fprintf(&work, `begin; update customers set moves = %d where id = %d;
			insert into outbox values (gen_random_uuid(), 'customer', 'C%d', 'Moved', '{"n": %d}'); %s; delete from outbox; select pg_sleep(0.01);`,
			i, c, c, i, end)
	}

	service := exec.Command(filepath.Join(db.bin, "psql"), "-h", "127.0.0.1", "-p", db.port, "-U", "postgres", "-v", "ON_ERROR_STOP=1", "-q")
	service.Stdin = strings.NewReader(work.String())
	worked := make(chan error, 1)
	go func() {
		out, err := service.CombinedOutput()
		if err != nil {
			err = fmt.Errorf("%w: %s", err, out)
		}
		worked <- err
	}()

	events := func(customer int) (moves []int, problem string) {
		status, text := n.call(t, "GET", fmt.Sprintf("/sluice/v1/events/crm/customer/C%d/events?limit=1000", customer), nil)
		var list []struct {
			Data struct{ N int } `json:"event_data"`
		}
		if err := json.Unmarshal([]byte(text), &list); status != http.StatusOK || err != nil {
			return nil, text
		}

		for _, e := range list {
			moves = append(moves, e.Data.N)
		}
		return moves, ""
	}

	for range 2 {
		had, _ := events(0)
		proc.Eventually(t, time.Minute, "rows become events", func() (bool, string) {
			now, problem := events(0)
			return len(now) > len(had)+5, problem + n.failedTasks(t, "crm")
		})

		n.Kill()
		if resp, err := http.Post(connect+"/connectors/shop/restart?includeTasks=true", "application/json", nil); err != nil {
			t.Fatal(err)
		} else {
			resp.Body.Close()
		}

		n.start(t)
		n.ready(t)
	}

	if err := <-worked; err != nil {
		t.Fatal(err)
	}

	for c := range customers {
		proc.Eventually(t, time.Minute, "all that was committed is in the store", func() (bool, string) {
			got, problem := events(c)
			if len(got) > len(want[c]) || (len(got) == len(want[c]) && !slices.Equal(got, want[c])) {
				t.Fatalf("customer %d has the events %v, want %v", c, got, want[c])
			}
			return slices.Equal(got, want[c]), fmt.Sprintf("%d of %d events %s %s", len(got), len(want[c]), problem, n.failedTasks(t, "crm"))
		})
	}

	n.outboxForms(t, db, connect, startRegistry(t, home))
}

// outboxForms has Debezium send one outbox table in each usual form. Each must give the same events.
func (n *node) outboxForms(t *testing.T, db *postgres, connect, registry string) {
	db.exec(t, `create table box (id uuid primary key, aggregatetype text not null, aggregateid text not null, type text not null,
			payload jsonb, occurred_at timestamptz not null, fee numeric(6,2), key text);
		insert into box select gen_random_uuid(), a, '7', t, p::jsonb, '2019-05-04 10:00Z', 12.51, 'k' from (values
			('order', 'Placed', '{"total": 5}'), ('customer', 'Created', '{"name": "Bo"}'), ('order', 'Cancelled', null)) v(a, t, p)`)

	const router, text = "transforms.outbox.", "org.apache.kafka.connect.storage.StringConverter"
	routed := func(place string, more ...string) map[string]string {
		m := map[string]string{
			"transforms":                                 "outbox",
			router + "type":                              "io.debezium.transforms.outbox.EventRouter",
			router + "table.expand.json.payload":         fmt.Sprint(place == "envelope"),
			router + "table.fields.additional.placement": strings.ReplaceAll("type:*:eventType,occurred_at:*,fee:*,key:*", "*", place),
		}

		for i := 0; i < len(more); i += 2 {
			m[more[i]] = more[i+1]
		}
		return m
	}

	avro := routed("envelope", "schema.name.adjustment.mode", "avro")
	inAvro(avro, registry)
	avro["value.converter.apicurio.registry.find-latest"] = "false" // each expanded payload has its own schema
	forms := map[string]struct{ source, store map[string]string }{
		"text":    {source: routed("header", "key.converter", text, "value.converter", text)},
		"schemas": {source: routed("envelope")},
		"plain": {routed("envelope", "value.converter", "org.apache.kafka.connect.json.JsonConverter", "value.converter.schemas.enable",
			"false", "decimal.handling.mode", "string"), map[string]string{"format.outbox.envelope": "true"}},
		"avro": {avro, map[string]string{
			"value.converter":                     "io.confluent.connect.avro.AvroConverter",
			"value.converter.schema.registry.url": registry + "/apis/ccompat/v7",
		}},
		"rows": {map[string]string{"message.key.columns": "public.box:aggregatetype,aggregateid"},
			map[string]string{"events.outbox.topics": `rows\.public\.box`}},
	}

	for name, f := range forms {
		maps.Copy(f.source, map[string]string{
			"connector.class":    "io.debezium.connector.postgresql.PostgresConnector",
			"database.hostname":  "127.0.0.1",
			"database.port":      db.port,
			"database.user":      "postgres",
			"database.password":  "x",
			"database.dbname":    "postgres",
			"plugin.name":        "pgoutput",
			"topic.prefix":       name,
			"slot.name":          name,
			"table.include.list": "public.box",
			"snapshot.mode":      "initial_only",
			"topic.creation.default.replication.factor": "1",
			"topic.creation.default.partitions":         "1",
			router + "route.topic.replacement":          name + ".${routedByValue}.events",
		})
		create(t, connect, name, f.source)
	}

	for name, f := range forms {
		store := map[string]string{"connector.class": "EventStore", "events.partitions": "1", "events.outbox.topics": name + `\..*\.events`}
		maps.Copy(store, f.store)
		n.put(t, name, store)
	}

	for name := range forms {
		for aggregate, want := range map[string]string{"order": "Placed map[total:5], Cancelled map[]", "customer": "Created map[name:Bo]"} {
			proc.Eventually(t, 2*time.Minute, "the events of "+aggregate+" 7 in the form "+name, func() (bool, string) {
				_, answer := n.call(t, "GET", "/sluice/v1/events/"+name+"/"+aggregate+"/7/events", nil)
				var list []struct {
					Type     string            `json:"event_type"`
					Data     map[string]any    `json:"event_data"`
					Metadata map[string]string `json:"metadata"`
				}
				if err := json.Unmarshal([]byte(answer), &list); err != nil {
					return false, answer + n.failedTasks(t, name)
				}

				var got []string
				for _, e := range list {
					if m := e.Metadata; m["fee"] != "12.51" || m["key"] != "k" || !strings.HasPrefix(m["occurred_at"], "2019-05-04T10:00:00") {
						t.Errorf("%s: the metadata of %s is %v", name, e.Type, m)
					}
					got = append(got, fmt.Sprint(e.Type, " ", e.Data))
				}

				return strings.Join(got, ", ") == want, answer + n.failedTasks(t, name)
			})
		}
	}
}
