//go:build real

package e2e

import (
	"bytes"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/stores"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/cdctest"
	"sluice.io/sluice/internal/testkit/proc"
	"sluice.io/sluice/internal/testkit/s3"
)

// TestLakeOnSeaweedFS lists, backs up, restores and erases from 50 tables whose names are prefixes of each other, in a store that lists by
// directory.
func TestLakeOnSeaweedFS(t *testing.T) {
	server := s3.Start(t, "seaweedfs")
	for k, v := range server.Env() {
		t.Setenv(k, v)
	}

	open := func(url string) objstore.Bucket {
		b, err := stores.Open(t.Context(), url)
		if err != nil {
			t.Fatal(err)
		}
		return b
	}

	br := broker.Start(t)
	serve := func(lake string) *node {
		n := newNode(t, br.Servers())
		n.lake = lake
		n.env = []string{"SLUICE_LAKE_URL=" + lake}
		n.start(t)
		n.ready(t)
		return n
	}

	secretOf := map[string]string{"orders": "Zq7xK2vW9", "orders-eu": "Jm4pT8cR3"}
	n := serve(server.URL("lake"))
	var tables []string
	columnOf := map[string]string{"orders": "name", "orders-eu": "city"} // Equal tables would look like one that was renamed.

	tablesOf := map[string]int{}
	for topic, column := range columnOf {
		br.Topic(topic, 1)
		for id, value := range []string{topic, secretOf[topic]} {
			change := cdctest.Event{After: fmt.Sprintf(`{"id":%d,%q:%q}`, id, column, value), LSN: id + 1, Table: topic}
			br.Put(broker.Rec(topic, 0, cdctest.ID(id), change.String()))
		}
		tables = append(tables, "bronze/"+topic, "silver/"+topic)
		tablesOf[topic] += 2
	}

	n.put(t, "shop", map[string]string{
		"connector.class":    "LakehouseSink",
		"topics":             "orders,orders-eu",
		"commit.interval.ms": "200",
		"commit.cost.limit":  "0",
	})

	awaitRows := func(lake objstore.Bucket, rows int64) {
		t.Helper()
		for _, path := range tables {
			proc.Eventually(t, time.Minute, fmt.Sprint(path, " has ", rows, " rows"), func() (bool, string) {
				table, err := delta.Open(t.Context(), lake, path)
				if err != nil {
					return false, err.Error()
				}
				got, _ := table.Cached().NumRecords()
				return got == rows, fmt.Sprint(got)
			})
		}
	}

	awaitRows(open(n.lake), 2)
	for name := "g"; len(tables) < 50; name += []string{"-", ".", "0"}[len(tables)%3] + "g" {
		topic := "orders"
		if len(tables)%8 == 1 {
			topic = "orders-eu"
		}

		n.put(t, name, map[string]string{
			"connector.class":  "LakehouseGold",
			"gold.interval.ms": "1000",
			"gold.query":       fmt.Sprintf(`SELECT %s, count(*) AS n FROM silver.%q GROUP BY 1`, columnOf[topic], topic),
		})
		tablesOf[topic]++
		tables = append(tables, "gold/"+name)
	}

	awaitRows(open(n.lake), 2)

	listed, _ := sluice(t, "table", "list", n.lake)
	for _, path := range tables {
		if !slices.ContainsFunc(strings.Fields(listed), func(word string) bool { return strings.HasSuffix("/"+word, "/"+path) }) {
			t.Fatalf("%s is not listed:\n%s", path, listed)
		}
	}

	backup, restored := server.URL("backup"), server.URL("restored")
	mustSluice(t, "backup", n.lake, backup)
	n.Kill()
	mustSluice(t, "backup", n.lake, backup) // An update must keep all tables.
	mustSluice(t, "backup", backup, restored)
	lake := open(restored)
	awaitRows(lake, 2)

	withSecret := func(secret string) (found []string) {
		for info, err := range lake.List(t.Context(), "", "") {
			if err != nil {
				t.Fatal(err)
			}
			if data, _ := lake.Get(t.Context(), info.Key); bytes.Contains(data, []byte(secret)) { // It may just have been deleted.
				found = append(found, info.Key)
			}
		}
		return found
	}

	n = serve(restored)
	proc.Eventually(t, time.Minute, "the connectors are restored", func() (bool, string) {
		_, body := n.call(t, "GET", "/connectors", nil)
		return strings.Count(body, ",") == len(tables)-4, body
	})

	t.Setenv("SLUICE_URL", n.rest)
	erased := []string{"orders-eu"}
	if os.Getenv("SLUICE_FULL") != "" { // An erasure takes seconds for each table that it reaches.
		erased = append(erased, "orders")
	}

	for _, topic := range erased {
		if found := withSecret(secretOf[topic]); len(found) < tablesOf[topic] {
			t.Fatalf("before the erasure, the value is only in %q", found)
		}
		mustSluice(t, "table", "erase", "silver/"+topic, "--key", "id=1", "--yes")
		if found := withSecret(secretOf[topic]); len(found) > 0 {
			t.Errorf("the erased value is still in %q", found)
		}
	}
}
