package e2e

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"sluice.io/sluice/internal/testkit/faultproxy"
	"sluice.io/sluice/internal/testkit/proc"
)

const (
	fleetPartitions = 5
	// fleetTasks is the number of tasks of each connector.
	fleetTasks = fleetPartitions + 1
	// fleetSamples is how often the requests of an operator are timed.
	fleetSamples = 3
	// The leader looks for the topics of a new connector more often during its first minute, so the cluster is idle only after that.
	fleetSettles, fleetIdles = time.Minute, 20 * time.Second
)

// BenchmarkFleet runs many connectors with default settings on three nodes, and prints what they cost while idle and in a rolling restart.
// Each has a topic of five partitions, and every tenth gets a record every 30 seconds. The broker is 10 ms away.
//
//	SLUICE_BENCH_CONNECTORS  their number (1000)
//	SLUICE_BENCH_STORE       disk, s3 for an object store with the delays of S3, or both (disk,s3)
//	SLUICE_BENCH_ENDPOINT    a server without delays in place of MinIO, which has a bucket "lake" and accepts any keys
//	SLUICE_BENCH_PROFILE     a directory for the nodes' logs, and for CPU and heap profiles of each phase
//	SLUICE_BENCH_HOLD        seconds for which the cluster keeps running at the end, for a look at its console (0)
func BenchmarkFleet(b *testing.B) {
	for store := range strings.SplitSeq(cmp.Or(os.Getenv("SLUICE_BENCH_STORE"), "disk,s3"), ",") {
		b.Run(store, func(b *testing.B) {
			f := startFleet(b, store)
			f.register()
			traffic := f.startTraffic()
			time.Sleep(fleetSettles)

			f.measureIdle()
			for i := range fleetSamples {
				f.measureRequests(f.connectors + i)
			}
			f.restartAll()
			f.checkRows(traffic())
			f.reportIncidents()

			if hold := envInt(b, "SLUICE_BENCH_HOLD", 0); hold > 0 {
				fmt.Printf("The console is at %s for %d seconds.\n", f.nodes[0].rest, hold)
				time.Sleep(time.Duration(hold) * time.Second)
			}
		})
	}
}

// fleet is a cluster with many connectors.
type fleet struct {
	*cluster
	b          *testing.B
	store      string
	connectors int
	metadata   *metadataCounter
	output     string // the directory for logs and profiles

	// expectedTerm is Raft's term if only the stops of leaders have caused elections.
	expectedTerm float64
}

func startFleet(b *testing.B, store string) *fleet {
	f := &fleet{b: b, store: store, connectors: envInt(b, "SLUICE_BENCH_CONNECTORS", 1000), metadata: &metadataCounter{}}
	parent := cmp.Or(os.Getenv("SLUICE_BENCH_PROFILE"), b.TempDir())
	f.check(os.MkdirAll(parent, 0o755))
	output, err := os.MkdirTemp(parent, store+"-")
	f.check(err)
	f.output = output
	b.Setenv("SLUICE_TEST_LOGS", output)
	b.Setenv("SLUICE_MEMORY_LIMIT", "25%") // The three nodes have the default together.

	f.cluster = prepare(b, 3, stack{brokerListener: f.metadata.wrap})
	switch store {
	case "disk":
	case "s3":
		f.useSlowS3(b)
	default:
		b.Fatalf("SLUICE_BENCH_STORE has %q: use disk or s3", store)
	}

	for _, n := range f.nodes {
		n.env = append(n.env, "SLUICE_KAFKA_CLIENT_ID="+n.id)
	}
	for i := range f.connectors + fleetSamples {
		f.topic(fleetName(i), fleetPartitions)
	}
	f.kafka.Set(faultproxy.Fault{Delay: 5 * time.Millisecond}) // each way

	f.startAll(b, []int{0, 1, 2})
	f.whole(b)
	f.expectedTerm = f.nodes[0].metric(b, "sluice_raft_term")
	return f
}

// fleetName returns the name of a connector, which is also that of its topic and its tables.
func fleetName(i int) string { return fmt.Sprintf("app%04d", i) }

func fleetConfig(i int) map[string]string {
	return map[string]string{"connector.class": "LakehouseSink", "topics": fleetName(i)}
}

func (f *fleet) check(err error) {
	f.b.Helper()
	if err != nil {
		f.b.Fatal(err)
	}
}

// figure prints a result at once, since go test would show only the first lines of a benchmark's log.
func (f *fleet) figure(format string, args ...any) {
	fmt.Printf("FIGURE %d connectors, %s: %s\n", f.connectors, f.store, fmt.Sprintf(format, args...))
}

// timed returns how long a step takes.
func (f *fleet) timed(step func()) time.Duration {
	began := time.Now()
	step()
	return time.Since(began).Round(10 * time.Millisecond)
}

// request returns the body of an answer, which must be a success.
func (f *fleet) request(n *node, method, path string) string {
	status, body := n.call(f.b, method, path, nil)
	if status/100 != 2 {
		f.b.Fatalf("%s %s on %s: %d %s", method, path, n.id, status, body)
	}
	return body
}

// register creates the connectors, 25 at a time.
func (f *fleet) register() {
	defer f.profile("start", f.nodes)()

	took := f.timed(func() {
		var clients errgroup.Group
		clients.SetLimit(25)

		for i := range f.connectors {
			clients.Go(func() error {
				status, body := f.nodes[i%3].call(f.b, "PUT", "/connectors/"+fleetName(i)+"/config", fleetConfig(i))
				if status != http.StatusCreated {
					return fmt.Errorf("create %s: %d %s", fleetName(i), status, body)
				}
				return nil
			})
		}

		f.check(clients.Wait())
		f.awaitRunning()
	})
	f.figure("all are registered and run after %s", took)
}

// awaitRunning waits until all tasks run, and each node has at least half of an even share.
func (f *fleet) awaitRunning() {
	proc.Eventually(f.b, 3*time.Minute, "the tasks run on all nodes", func() (bool, string) {
		time.Sleep(time.Second)
		var all map[string]struct {
			Status struct {
				Tasks []struct {
					State  string
					Worker string `json:"worker_id"`
				}
			}
		}

		status, body := f.nodes[0].call(f.b, "GET", "/connectors?expand=status", nil)
		if status != http.StatusOK {
			return false, body
		}
		f.check(json.Unmarshal([]byte(body), &all))

		running := 0
		byNode := map[string]int{}
		for _, connector := range all {
			for _, task := range connector.Status.Tasks {
				if task.State == "RUNNING" {
					running++
					byNode["http://"+task.Worker]++
				}
			}
		}

		uneven := slices.ContainsFunc(f.nodes, func(n *node) bool { return byNode[n.rest] < running/len(f.nodes)/2 })
		return running == f.connectors*fleetTasks && !uneven, fmt.Sprint("running: ", byNode)
	})
}

// leaderFirst returns the nodes, beginning with the leader.
func (f *fleet) leaderFirst() []*node {
	leader := f.leader(f.b)
	if leader < 0 {
		f.b.Fatal("the cluster has no leader")
	}
	return slices.Concat(f.nodes[leader:], f.nodes[:leader])
}

func (f *fleet) measureIdle() {
	nodes := f.leaderFirst()
	defer f.profile("idle", nodes)()

	requests := make([]float64, len(nodes))
	cores := make([]float64, len(nodes))
	for i, n := range nodes {
		requests[i] = float64(f.metadata.of(n.id))
		cores[i] = n.cpu(f.b).Seconds()
	}
	time.Sleep(fleetIdles)

	var megabytes []int
	for i, n := range nodes {
		requests[i] = (float64(f.metadata.of(n.id)) - requests[i]) / fleetIdles.Seconds()
		cores[i] = (n.cpu(f.b).Seconds() - cores[i]) / fleetIdles.Seconds()
		megabytes = append(megabytes, n.megabytes(f.b, "VmRSS"))
	}
	if requests[0] == 0 {
		f.b.Error("the leader's Metadata requests were not counted")
	}

	f.figure("Metadata requests a second: %.1f by the leader %s, %.1f by the others", requests[0], nodes[0].id, requests[1:])
	f.figure("idle cores: %.2f of the leader, %.2f of the others; MB of each node: %d", cores[0], cores[1:], megabytes)
}

// measureRequests times what an operator does with one more connector, on a node that is not the leader.
func (f *fleet) measureRequests(i int) {
	n := f.leaderFirst()[1]
	path := "/connectors/" + fleetName(i)
	await := func(state string) {
		proc.Eventually(f.b, time.Minute, "the connector and its tasks are "+state, func() (bool, string) {
			status := f.request(n, "GET", path+"/status")
			return strings.Count(status, `"`+state+`"`) == 1+fleetTasks, status
		})
	}

	registered := f.timed(func() { n.put(f.b, fleetName(i), fleetConfig(i)) })
	running := registered + f.timed(func() { await("RUNNING") })
	accepted := f.timed(func() { f.request(n, "PUT", path+"/pause") })
	paused := accepted + f.timed(func() { await("PAUSED") })
	f.request(n, "DELETE", path)
	f.figure("one more is registered in %s and runs after %s; pausing it takes %s, and %s with its tasks", registered, running, accepted,
		paused)

	expanded := f.timed(func() { f.request(n, "GET", "/connectors?expand=status") })
	overview := f.timed(func() { f.request(n, "GET", "/sluice/v1/connectors") })
	metrics := f.timed(func() { f.request(n, "GET", "/metrics") })
	f.figure("the expanded status takes %s, the overview %s, and the metrics %s", expanded, overview, metrics)
}

// restartAll restarts each node as soon as the previous one is ready, as Kubernetes does.
func (f *fleet) restartAll() {
	const applied = "sluice_raft_applied_index"
	before := f.nodes[0].metric(f.b, applied)
	defer f.profile("restart", f.nodes[2:])()

	var stops []time.Duration
	var peak int
	took := f.timed(func() {
		for i, n := range f.nodes {
			if f.leader(f.b) == i {
				f.expectedTerm++
			}
			peak = max(peak, n.megabytes(f.b, "VmHWM"))
			stops = append(stops, f.timed(func() { f.check(n.Stop(2 * time.Minute)) }))
			f.startAll(f.b, []int{i})
			f.whole(f.b)
		}

		f.awaitRunning()
	})

	entries := f.nodes[0].metric(f.b, applied) - before
	f.figure("a rolling restart takes %s and %.2f Raft entries for each task; the nodes stop in %s, with at most %d MB until then", took,
		entries/float64(f.connectors*fleetTasks), stops, peak)
}

// reportIncidents counts what should not happen in a healthy cluster.
func (f *fleet) reportIncidents() {
	paths, err := filepath.Glob(filepath.Join(f.output, "sluice-serve-*.log"))
	f.check(err)

	var logs strings.Builder
	for _, path := range paths {
		text, err := os.ReadFile(path)
		f.check(err)
		logs.Write(text)
	}

	count := func(messages ...string) (lines int) {
		for _, message := range messages {
			lines += strings.Count(logs.String(), message)
		}
		return lines
	}

	if count("node is up") != 2*len(f.nodes) {
		f.b.Fatalf("%s does not have the logs of both runs of each node", f.output)
	}

	reports := count("this node cannot reach", "is stalled", "contact with the leader")
	moves := count("; reassigning it", "half of shutdown.timeout has passed", "longer than shutdown.timeout")
	elections := f.nodes[0].metric(f.b, "sluice_raft_term") - f.expectedTerm
	f.figure("%d false reports, %.0f elections that no stop has caused, %d forced moves (machine: %s)", reports, elections, moves,
		loadAverage())
}

// profile starts to save profiles of some nodes, if that was requested. The result waits for them.
func (f *fleet) profile(phase string, nodes []*node) (wait func()) {
	var saving sync.WaitGroup
	if os.Getenv("SLUICE_BENCH_PROFILE") == "" {
		return saving.Wait
	}

	save := func(n *node, kind, path string) {
		status, body := n.call(f.b, "GET", "/debug/pprof/"+path, nil)
		if status != http.StatusOK {
			f.b.Logf("%s has returned no %s profile of the phase %s: %s", n.id, kind, phase, body)
			return
		}
		if err := os.WriteFile(filepath.Join(f.output, phase+"-"+n.id+"."+kind), []byte(body), 0o600); err != nil {
			f.b.Error(err)
		}
	}

	for _, n := range nodes {
		saving.Go(func() {
			save(n, "cpu", "profile?seconds=15")
			save(n, "heap", "heap")
		})
	}

	return saving.Wait
}
