package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/cdctest"
	"sluice.io/sluice/internal/testkit/proc"
)

// commandsOf returns the commands of a runbook by heading; those before the first one are under "".
func commandsOf(t *testing.T, name string) map[string]string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(proc.Root(t), "deploy", "runbooks", name))
	if err != nil {
		t.Fatal(err)
	}

	out, heading := map[string]string{}, ""
	for line := range strings.Lines(string(text)) {
		if h, ok := strings.CutPrefix(line, "## "); ok {
			heading = strings.TrimSpace(h)
		} else if strings.HasPrefix(line, "    ") {
			out[heading] += line
		}
	}

	return out
}

// follow runs commands of a runbook as an operator of the node would, in its own places.
func (n *node) follow(t *testing.T, servers, commands string) {
	t.Helper()
	if commands == "" {
		t.Fatal("the runbook has no such commands")
	}

	commands = strings.NewReplacer("/srv/", n.dir+"/", "localhost:9092", servers).Replace(commands)
	cmd := exec.Command("bash", "-e", "-o", "pipefail", "-c", commands)
	cmd.Env = append(os.Environ(), "SLUICE_URL="+n.rest, "PATH="+filepath.Dir(proc.Sluice(t))+":"+os.Getenv("PATH"), "NO_PROXY=127.0.0.1",
		"no_proxy=127.0.0.1")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s\n%s", err, commands, out)
	}
}

// TestRunbookCommands runs the commands of reset-a-connector.md and move-a-lake.md exactly as written, one after the
// other, under load. Those of docs/upgrading.md and lost-majority.md need several nodes: see TestClusterRoll and
// TestClusterRecover.
func TestRunbookCommands(t *testing.T) {
	t.Parallel()
	br := broker.Start(t)
	n := newNode(t, br.Servers())
	n.start(t)
	n.ready(t)
	const topic = "shop.public.orders"
	br.Topic(topic, 1)
	pos, first := 0, 0
	put := func() {
		var recs []*kgo.Record
		for range 10 {
			pos++
			change := cdctest.Event{After: cdctest.ID(pos), Pos: pos, Server: "shop", DB: "db", Table: "orders"}
			recs = append(recs, broker.Rec(topic, 0, cdctest.ID(pos), change.String()))
		}
		br.Put(recs...)
	}

	lake := n.lake
	has := func(what string) {
		t.Helper()
		want := fmt.Sprintf("bronze %d, silver %d", pos-first, pos-first)
		proc.Eventually(t, time.Minute, what+": "+want, func() (bool, string) {
			count := func(table string) int {
				out, _ := exec.Command(proc.Sluice(t), "table", "cat", filepath.Join(lake, table, topic), "--output", "json").Output()
				return strings.Count(string(out), "\n")
			}
			got := fmt.Sprintf("bronze %d, silver %d", count("bronze"), count("silver"))
			return got == want, got + n.failedTasks(t, "shop-lake")
		})
	}

	goesOn := func(what string) {
		t.Helper()
		has(what)
		put()
		has(what + ", and continues")
	}
	reset := commandsOf(t, "reset-a-connector.md")

	n.put(t, "shop-lake", map[string]string{"connector.class": "LakehouseSink", "topics": topic})
	put()
	goesOn("the connector runs")
	n.follow(t, br.Servers(), reset["Rebuild silver"])
	goesOn("silver is built again")
	n.follow(t, br.Servers(), reset["Read a topic again"])
	has("no record is stored twice")
	n.follow(t, br.Servers(), reset["Start from the beginning"])
	goesOn("everything is new")

	if err := br.DeleteTopic(topic); err != nil {
		t.Fatal(err)
	}

	br.Forget()
	br.Topic(topic, 1)
	beforeTopic := pos // these records stay in the tables
	put()
	proc.Eventually(t, time.Minute, "the task has failed and says that the topic is another one", func() (bool, string) {
		trace := n.failedTasks(t, "shop-lake")
		return strings.Contains(trace, "deleted and created again"), trace
	})

	n.follow(t, br.Servers(), reset["The topic was deleted and created again"])
	goesOn("the new topic is read")

	n.follow(t, br.Servers(), commandsOf(t, "move-a-lake.md")[""])
	lake = filepath.Join(n.dir, "moved")
	goesOn("the lake is moved")

	// The connector with the other name uses the lake of the node's settings again.
	for _, tables := range []string{"bronze", "silver"} { // the node keeps writing its heartbeat beside them
		if err := os.RemoveAll(filepath.Join(n.lake, tables)); err != nil {
			t.Fatal(err)
		}
		if err := os.Rename(filepath.Join(lake, tables), filepath.Join(n.lake, tables)); err != nil {
			t.Fatal(err)
		}
	}

	lake = n.lake
	n.follow(t, br.Servers(), reset["Rename a connector"])
	goesOn("under another name")
	n.follow(t, br.Servers(), "sluice connector pause shop-lake2")
	proc.Eventually(t, time.Minute, "nothing is read", func() (bool, string) {
		_, text := n.call(t, "GET", "/connectors/shop-lake2/status", nil)
		return !strings.Contains(text, "RUNNING"), text
	})

	put()
	if at := pos - beforeTopic; at != 50 {
		t.Fatalf("the topic ends at %d, the runbook continues at 50", at)
	}

	n.follow(t, br.Servers(), reset["Skip records"])
	first += 10
	goesOn("after a skip")
	if err := n.Stop(time.Minute); err != nil {
		t.Errorf("SIGTERM: %v", err)
	}
}
