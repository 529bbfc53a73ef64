package bench

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/testkit/ports"
	"sluice.io/sluice/internal/testkit/proc"
	"sluice.io/sluice/worker/gold"
)

// goldNode is a node that can be restarted, and that keeps the table gold/result.
type goldNode struct {
	servedNode
	id, binary, peer string
	flags            []string
	result           *delta.Table
}

// newGoldNode returns a node that has not started yet. The node reaches the lake by lakeURL, and the benchmark by lake.
func newGoldNode(b *testing.B, id, binary, lakeURL string, lake objstore.Bucket, broker string) *goldNode {
	rest := ports.Address(b)
	n := &goldNode{id: id, binary: binary, peer: ports.Address(b)}
	n.servedNode = servedNode{b: b, dir: b.TempDir(), url: "http://" + rest, lake: lake}
	n.flags = []string{"serve", "--node-id", id, "--data-dir", n.dir, "--lake-url", lakeURL, "--kafka-bootstrap-servers", broker,
		"--rest-listen", rest, "--peer-listen", n.peer, "--peer-advertised", n.peer, "--memory-limit", "2GiB"}
	return n
}

func (n *goldNode) launch() { n.Process = proc.Start(n.b, n.id, nil, n.binary, n.flags...) }

func (n *goldNode) start() {
	n.launch()
	n.awaitReady()
}

func (n *goldNode) awaitReady() {
	proc.Eventually(n.b, loadTimeout, "the node is ready", func() (bool, string) {
		time.Sleep(200 * time.Millisecond) // Each request counts towards the node's CPU time.
		_, err := n.get("/readyz")
		return err == nil, fmt.Sprint(err)
	})
}

func (n *goldNode) stop() { check(n.b, n.Stop(time.Minute)) }

// command runs the command line against the node.
func (n *goldNode) command(args ...string) {
	output, err := exec.CommandContext(n.b.Context(), n.binary, slices.Concat(args, []string{"--url", n.url})...).CombinedOutput()
	if err != nil {
		n.b.Fatalf("%q: %v\n%s", args, err, output)
	}
}

// query runs a query on the node. The command line would read a local lake itself.
func (n *goldNode) query(text string) {
	client := http.Client{Timeout: loadTimeout}
	response, err := client.Post(n.url+"/sluice/v1/sql", "application/json", bytes.NewReader(marshal(object{"sql": text})))
	check(n.b, err)
	defer response.Body.Close()

	answer, err := io.ReadAll(response.Body)
	check(n.b, err)
	if response.StatusCode != http.StatusOK {
		n.b.Fatalf("%s: %s", text, answer)
	}
}

func (n *goldNode) keep(query string, interval time.Duration) {
	config := map[string]string{"connector.class": "LakehouseGold", "gold.query": query}
	config["gold.interval.ms"] = fmt.Sprint(interval.Milliseconds())
	check(n.b, put(n.b.Context(), n.url+"/connectors/result/config", config))
}

// awaitResult waits until the gold table reflects a version of its source, or a later one.
func (n *goldNode) awaitResult(source *delta.Snapshot) {
	n.awaitVersion(source.Table(), source.Version)
}

// awaitLastChange is like awaitResult, but does not wait for compactions, which a gold table records only after a minute.
func (n *goldNode) awaitLastChange(source *delta.Snapshot) {
	const recentCommits = 10

	changed := source.Version
	for commit, err := range source.Table().Commits(n.b.Context(), max(source.Version-recentCommits, 0), source.Version) {
		check(n.b, err)
		for _, add := range commit.Adds {
			if add.DataChange {
				changed = commit.Version
			}
		}
	}

	n.awaitVersion(source.Table(), changed)
}

func (n *goldNode) awaitVersion(source *delta.Table, wanted int64) {
	proc.Eventually(n.b, loadTimeout, "the gold table is current", func() (bool, string) {
		if n.result == nil {
			var err error
			n.result, err = delta.Open(n.b.Context(), n.lake, "gold/result")
			return false, fmt.Sprint(err)
		}

		s, err := n.result.Snapshot(n.b.Context())
		check(n.b, err)
		version, _ := s.Txn(gold.AppID("result", source.Path()))
		return version >= wanted, fmt.Sprint("it reflects version ", version)
	})
}

// metric returns the sum of the metrics whose names match a pattern.
func (n *goldNode) metric(pattern string) (sum float64) {
	metrics, err := n.get("/metrics")
	check(n.b, err)
	for _, found := range regexp.MustCompile(`(?m)^`+pattern+`\S* (\S+)$`).FindAllStringSubmatch(string(metrics), -1) {
		sum += n.number(found[1])
	}
	return sum
}

func (n *goldNode) stateMegabytes() float64 {
	return n.metric("sluice_gold_state_(?:memory|file)_bytes") / 1e6
}

// goldUsage is what a process has used so far.
type goldUsage struct{ cpuMillis, readKB float64 }

// usage adds up the threads, since the CPU time of a process is only reported in ticks of 10 ms.
func (n *goldNode) usage() goldUsage {
	used := goldUsage{readKB: n.number(string(between(n.procFile("io"), "rchar:", "\n"))) / 1e3}
	threads, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/schedstat", n.Pid()))
	check(n.b, err)
	for _, path := range threads {
		text, err := os.ReadFile(path)
		check(n.b, err)
		used.cpuMillis += n.number(strings.Fields(string(text))[0]) / 1e6
	}
	return used
}

// addUsage adds the figures of what the node has used beyond base.
func (n *goldNode) addUsage(figures *samples, what string, base goldUsage) {
	now := n.usage()
	figures.add(what+": CPU ms", now.cpuMillis-base.cpuMillis)
	figures.add(what+": kB read", now.readKB-base.readKB)
}
