//go:build real

package e2e

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/testkit/proc"
)

// firstSink has Debezium run the configuration of docs/first-sink.md against what its defaults get wrong. Then the node takes
// over from it with the same configuration, as docs/migrating.md says.
func (n *node) firstSink(t *testing.T, db *postgres, connect string) {
	t.Helper()
	page, err := os.ReadFile(filepath.Join(proc.Root(t), "docs", "first-sink.md"))
	if err != nil {
		t.Fatal(err)
	}

	_, text, _ := strings.Cut(string(page), "```json\n")
	text, _, _ = strings.Cut(text, "```")
	text = strings.NewReplacer(`"localhost"`, `"127.0.0.1"`, `"5432"`, `"`+db.port+`"`, `"app"`, `"postgres"`,
		`"database.dbname": "shop"`, `"database.dbname": "postgres"`, `"shop"`, `"guide"`, "public.", "guide.").Replace(text)
	file := filepath.Join(t.TempDir(), "shop.json")
	documents, err := config.Documents(text)
	if err == nil {
		err = os.WriteFile(file, []byte(text), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}

	db.exec(t, `create schema guide;
		create table guide.orders (id int primary key, n int default 5, note text) partition by range (id);
		create table guide.low partition of guide.orders for values from (0) to (100);
		create table guide.high partition of guide.orders default;
		create table guide.customers (id int primary key, n int, note text);
		insert into guide.orders values (1, 1, 'a'), (200, 2, 'b'); insert into guide.customers values (1, 1, 'a'), (2, 2, 'b')`)

	mustSluice(t, "source", "check", file)
	create(t, connect, "guide", documents[0].Config)
	n.put(t, "guide-lake", map[string]string{"connector.class": "LakehouseSink", "topics.regex": `guide\..+\..+`})
	equal := func() {
		t.Helper()
		for _, table := range []string{"orders", "customers"} {
			rows := db.exec(t, "select concat(id, '|', coalesce(n::text, 'null'), '|', note) from guide."+table)
			n.awaitRows(t, "silver/guide.guide."+table, slices.Sorted(strings.FieldsSeq(rows)))
		}
	}

	equal()
	db.exec(t, "update guide.orders set n = null where id = 1; insert into guide.orders values (300, 3, 'c')")
	db.exec(t, "truncate guide.customers; insert into guide.customers values (3, 3, 'c')")
	equal()

	mustSluice(t, "source", "check", "--replace", file)
	debezium, path := &node{rest: connect}, "/connectors/guide"
	debezium.awaitAnswer(t, "PUT", path+"/stop", nil, "")
	debezium.awaitAnswer(t, "GET", path+"/status", nil, `"tasks":[]`)
	proc.Eventually(t, waitTimeout, "Debezium leaves its slot", func() (bool, string) {
		out := db.exec(t, "select active from pg_replication_slots where slot_name = 'debezium_shop'")
		return out == "f", out
	})

	offsets := debezium.awaitAnswer(t, "GET", path+"/offsets", nil, "lsn")
	db.exec(t, "delete from guide.orders where id = 200; update guide.customers set note = 'between'")
	mustSluice(t, "connector", "create", "guide", "--file", file, "--initial-state", "stopped", "--url", n.rest)
	if status, body := n.call(t, "PATCH", path+"/offsets", json.RawMessage(offsets)); status != 200 {
		t.Fatalf("PATCH of %s: %d %s", offsets, status, body)
	}

	mustSluice(t, "connector", "resume", "guide", "--url", n.rest)
	db.exec(t, "insert into guide.orders values (2, null, 'after')")
	equal()
	if status := n.awaitAnswer(t, "GET", "/sluice/v1"+path+"/source", nil, `"phase":"streaming"`); strings.Count(status, `"rows":0,`) != 2 {
		t.Errorf("tables were copied again: %s", status)
	}
	mustSluice(t, "source", "verify", "guide", "--url", n.rest)

}
