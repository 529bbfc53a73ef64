package e2e

import (
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/cdctest"
	"sluice.io/sluice/internal/testkit/proc"
)

// TestKeyDefinitionChanges follows an operator whose source table gets another primary key. Dead letters have the
// command that rebuilds the table with the new key. Then it has all rows of the source, including those of the dead
// letters. Keys for which the table has no column are refused before anything is deleted.
func TestKeyDefinitionChanges(t *testing.T) {
	t.Parallel()
	b := broker.Start(t)
	n := newNode(t, b.Servers())
	n.start(t)
	n.ready(t)
	const topic = "shop.db.t"
	b.Topic(topic, 1)
	pos := 0
	event := func(op, key, before, after string) *kgo.Record {
		pos += 10
		return broker.Rec(topic, 0, key, cdctest.Event{Op: op, Before: before, After: after, Pos: pos, Server: "shop", DB: "db"}.String())
	}

	conf := map[string]string{"connector.class": "LakehouseSink", "topics": topic, "commit.interval.ms": "100"}
	n.put(t, "c", conf)
	b.Put(event("c", `{"id":1}`, "null", `{"id":1,"a":"x","b":2,"v":1}`), event("c", `{"id":2}`, "null", `{"id":2,"a":"y","b":2,"v":2}`),
		event("u", `{"id":1}`, `{"id":1,"a":"x","b":2,"v":1}`, `{"id":1,"a":"x","b":2,"v":3}`))
	table := "silver/" + topic
	n.caughtUp(t, "c", ends{topic: {0: 3}}, feeds{table: {topic}}, time.Minute)

	out, err := exec.Command(proc.Sluice(t), "table", "rebuild", n.at(table), "--yes", "--url", n.rest,
		"silver.keys.former=id").CombinedOutput()
	if err == nil || !strings.Contains(string(out), "would lose 2 rows") {
		t.Fatalf("rebuilt without the events of its rows, and without a snapshot: %s", out)
	}

	// ALTER TABLE t DROP PRIMARY KEY, ADD PRIMARY KEY (a, b)
	b.Put(event("u", `{"a":"x","b":2}`, `{"id":1,"a":"x","b":2,"v":3}`, `{"id":1,"a":"x","b":2,"v":4}`),
		event("d", `{"a":"y","b":2}`, `{"id":2,"a":"y","b":2,"v":2}`, "null"),
		event("c", `{"a":"z","b":2}`, "null", `{"id":2,"a":"z","b":2,"v":5}`))
	const helps = "--yes topic.override.shop.db.t.silver.keys.former=id topic.override.shop.db.t.silver.keys=a,b"
	proc.Eventually(t, time.Minute, "the events are dead letters that say what helps", func() (bool, string) {
		_, list := n.call(t, "GET", "/connectors/c/status", nil)
		out, err := exec.Command(proc.Sluice(t), "table", "cat", n.at("bronze/_dead_letters"), "--output", "json").Output()
		return err == nil && strings.Count(string(out), helps) == 3, list + string(out)
	})

	rebuild := func(keys string) (string, error) {
		out, err := exec.Command(proc.Sluice(t), "table", "rebuild", n.at(table), "--connector", "c", "--yes", "--url", n.rest,
			"topic.override."+topic+".silver.keys="+keys).CombinedOutput()
		return string(out), err
	}
	if out, err := rebuild("a,uuid"); err == nil || !strings.Contains(out, `no column "uuid"`) {
		t.Errorf("rebuilt by a key that no event has: %s", out)
	}
	if rows := source(t, n.cat(t, table)); len(rows) != 2 {
		t.Errorf("after a rebuild that was refused the table has %v", rows)
	}
	if out, err := rebuild("a,b"); err != nil {
		t.Fatalf("rebuild: %v\n%s", err, out)
	}

	want := []string{`{"a":"x","b":2,"id":1,"v":4}`, `{"a":"z","b":2,"id":2,"v":5}`}
	proc.Eventually(t, time.Minute, "the table has the rows of the source", func() (bool, string) {
		out, err := exec.Command(proc.Sluice(t), "table", "cat", n.at(table), "--output", "json").Output()
		if err != nil {
			return false, err.Error()
		}
		rows := source(t, slices.DeleteFunc(strings.Split(string(out), "\n"), func(l string) bool { return l == "" }))
		return slices.Equal(rows, want), fmt.Sprint(rows)
	})

	if trace := n.failedTasks(t, "c"); trace != "" {
		t.Errorf("after the rebuild: %s", trace)
	}
}
