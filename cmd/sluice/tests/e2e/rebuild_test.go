package e2e

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/cdctest"
	"sluice.io/sluice/internal/testkit/proc"
)

// TestRebuildOneOfManyTables rebuilds one of the tables of a topic. Their task stores its progress in bronze, and does
// not normally read earlier versions again.
func TestRebuildOneOfManyTables(t *testing.T) {
	t.Parallel()
	b := broker.Start(t)
	n := newNode(t, b.Servers())
	n.start(t)
	n.ready(t)
	const topic = "shop.all"
	b.Topic(topic, 1)
	pos := 0
	put := func(rows int) {
		var recs []*kgo.Record
		for range rows {
			pos++
			change := cdctest.Event{After: cdctest.ID(pos), Pos: pos, Server: "shop", DB: "db", Table: []string{"a", "b"}[pos%2]}
			recs = append(recs, broker.Rec(topic, 0, cdctest.ID(pos), change.String()))
		}

		b.Put(recs...)
	}

	has := func(what string, each int) {
		t.Helper()
		proc.Eventually(t, 20*time.Second, what, func() (bool, string) {
			got := ""
			for _, table := range []string{"silver/db/a", "silver/db/b"} {
				out, _ := exec.Command(proc.Sluice(t), "table", "cat", n.at(table), "--output", "json").CombinedOutput()
				got += fmt.Sprintf("%d rows ", strings.Count(string(out), `"id":`))
			}
			return got == fmt.Sprintf("%d rows %d rows ", each, each), got
		})
	}

	n.put(t, "c", map[string]string{
		"connector.class":    "LakehouseSink",
		"topics":             topic,
		"commit.interval.ms": "20",
		"silver.path":        "silver/${database}/${table}",
	})

	put(10)
	has("ten rows in two tables", 5)
	put(10)
	has("twenty rows", 10)

	for round := range 2 {
		out, err := exec.Command(proc.Sluice(t), "table", "rebuild", n.at("silver/db/a"), "--connector", "c", "--yes", "--url",
			n.rest).CombinedOutput()
		if err != nil {
			t.Fatalf("rebuild: %v\n%s", err, out)
		}
		has("the table is there again", 10+round)
		put(2)
		has("it continues", 11+round)
	}
}
