//go:build real

package e2e

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/lake/objstore/stores"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/internal/testkit/proc"
	"sluice.io/sluice/internal/testkit/s3"
)

// oldStore is a cluster with an event store that has a long past.
type oldStore struct {
	*cluster
	b        *testing.B
	began    time.Time
	broker   *kafka.Client
	slow     *s3.Slow
	postgres *postgres
	http     http.Client
	props    map[string]string

	// The past has size events. A measurement of throughput sends a number of commands to a number of active accounts.
	size, commands, active int
	stored                 atomic.Int64 // the events that the store must have
	used, unused           []string
	spaced                 map[int][]*pastAccount // by the distance of their events
}

// BenchmarkOldStore takes an old event store on three nodes, Apache Kafka and the delays of S3 through commands, a changed model, a
// rolling restart and a kill. It fails for a wrong state, but not for a slow one. It needs Linux, and 1.2 GB of disk for a million events.
//
//	SLUICE_BENCH_EVENTS    the events of the past (10 000 000, at least 100 000)
//	SLUICE_BENCH_COMMANDS  the commands of each measurement of throughput (20 000), 40 for each active aggregate
//	SLUICE_BENCH_STATES    the aggregates without commands whose state is also read from their owner (2000)
//	SLUICE_BENCH_START     a file to wait for after the rebuild, since the long steps up to there may share the machine
func BenchmarkOldStore(b *testing.B) {
	if os.Getenv("SLUICE_POSTGRES") == "" {
		b.Skip("SKIPPED: SLUICE_POSTGRES does not name PostgreSQL's programs")
	}

	s := newOldStore(b)
	s.age()
	active := s.take(s.active)
	s.measureReads()

	fmt.Println("REBUILDING")
	s.changeModel()
	s.measureThroughput("directly after the rebuild", "bank", active)
	s.measureYoung("young", active)
	s.awaitTables()

	s.awaitStart()
	s.measureSpaced("first command after a new column", func(id string) { s.command("bank", id, "Deposit") })
	s.measureThroughput("old store", "bank", active)
	s.measureYoung("younger", active)
	s.measurePostgres()

	s.measureOwnWrites("default settings, five busy models", "Flag", active)
	s.props["commit.cost.limit"] = "0"
	s.put("bank")
	s.measureOwnWrites("commit.cost.limit=0, five busy models", "Flag", active)

	delete(s.props, "commit.cost.limit")
	waits := s.during("Deposit", active, func() {
		s.put("bank")
		time.Sleep(3 * time.Second) // All tasks restart, as for a new model.
	})
	s.figure("a changed setting: %s (machine: %s)", describeWaits(waits), loadAverage())

	s.measureRoll(active)
	s.measureKill(active)
	fmt.Println("MEASURED: the remaining checks may share the machine")
	s.verify()
}

func newOldStore(b *testing.B) *oldStore {
	server := s3.Start(b, "minio")
	for name, value := range server.Env() {
		b.Setenv(name, value)
	}

	s := &oldStore{
		b:        b,
		began:    time.Now(),
		cluster:  prepare(b, 3, stack{broker: proc.StartKafka(b, b.TempDir())}),
		slow:     s3.Slowed(b, server.Endpoint),
		http:     http.Client{Timeout: 2 * time.Minute, Transport: &http.Transport{MaxIdleConnsPerHost: bankClients}},
		props:    map[string]string{"connector.class": "EventStore", "events.model": bankModel("")},
		size:     max(envInt(b, "SLUICE_BENCH_EVENTS", 10_000_000), 100_000),
		commands: envInt(b, "SLUICE_BENCH_COMMANDS", 20_000),
		spaced:   map[int][]*pastAccount{},
	}
	s.active = s.commands / 40

	s.broker = expect.Must(kafka.Dial(b.Context(), kafka.Properties{"bootstrap.servers": s.real.Addr}, kafka.Options{}))
	b.Cleanup(s.broker.Close)
	s.lake.bucket = expect.Must(stores.Open(b.Context(), server.URL("bank")))
	b.Cleanup(func() { expect.NoError(b, s.lake.bucket.Close()) })

	for _, n := range s.nodes {
		n.lake = server.URL("bank")
		n.env = []string{"SLUICE_LAKE_URL=" + n.lake + "?endpoint=" + s.slow.Endpoint, "SLUICE_MEMORY_LIMIT=2GiB"}
	}
	return s
}

func (s *oldStore) figure(format string, args ...any) {
	fmt.Printf("FIGURE [%4.0f s] %s\n", time.Since(s.began).Seconds(), fmt.Sprintf(format, args...))
}

// await polls, and says every minute what it sees. It rests longer after an expensive poll.
func (s *oldStore) await(what string, done func() (bool, string)) {
	told := time.Now()
	var rest time.Duration
	proc.Eventually(s.b, 12*time.Hour, what, func() (bool, string) {
		time.Sleep(rest)
		began := time.Now()
		ok, seen := done()
		rest = min(time.Second+10*time.Since(began), 30*time.Second)

		if time.Since(told) > time.Minute {
			told = time.Now()
			fmt.Printf("waiting until %s: %.300s %s\n", what, seen, s.nodes[0].failedTasks(s.b, "bank"))
		}
		return ok, seen
	})
}

// put repeats its request, because a validation can run out of time on a busy machine.
func (s *oldStore) put(store string) {
	s.await("the configuration is accepted", func() (bool, string) {
		status, body := s.nodes[0].call(s.b, "PUT", "/connectors/"+store+"/config", s.props)
		return status == http.StatusOK || status == http.StatusCreated, body
	})
}

func (s *oldStore) awaitStart() {
	file := os.Getenv("SLUICE_BENCH_START")
	if file == "" {
		return
	}

	fmt.Println("READY: the measurements continue when this file exists:", file)
	s.await(file+" exists", func() (bool, string) {
		_, err := os.Stat(file)
		return err == nil, fmt.Sprint(err)
	})
}

// awaitTables waits until the event table and the accounts have all events.
func (s *oldStore) awaitTables() {
	s.await("the event table is complete", func() (bool, string) {
		table, err := s.lake.snapshot("events/bank")
		if err != nil {
			return false, err.Error()
		}
		rows, _ := table.NumRecords()
		return rows >= s.stored.Load(), fmt.Sprint(rows, " rows")
	})

	s.await("the read model is complete", func() (bool, string) {
		query := fmt.Sprintf(`SELECT sum(version) >= %d AS complete, sum(version) AS events FROM silver."bank.account"`, s.stored.Load())
		_, body := s.nodes[0].sql(s.b, query)
		return strings.Contains(body, `"complete":true`), body
	})
}

func (s *oldStore) nodesCPU() (sum time.Duration) {
	for _, n := range s.nodes {
		sum += n.cpu(s.b)
	}
	return sum
}

func (s *oldStore) age() {
	s.startAll(s.b, []int{0, 1, 2})
	s.whole(s.b)
	s.writePast()
	s.figure("the topic has %d events; the first node is at %s", s.stored.Load(), s.nodes[0].rest)

	s.put("bank")
	s.fillPostgres()
	s.figure("PostgreSQL has %d events", s.size)
	s.awaitTables()

	for _, a := range s.spaced[1] {
		s.await("the owners have read the topic", func() (bool, string) {
			status, body := s.nodes[0].call(s.b, "GET", "/sluice/v1/events/bank/account/"+a.id, nil)
			return status == http.StatusOK, body
		})
	}

	s.figure("the owners and the tables have read them in %.0f CPU s", s.nodesCPU().Seconds())
}

// measureYoung measures a new store on the same nodes.
func (s *oldStore) measureYoung(store string, accounts []string) {
	s.put(store)
	s.inParallel(len(accounts), func(i int) { s.command(store, accounts[i], "Open") })
	time.Sleep(5 * time.Second) // Its tables are created.
	s.measureThroughput("young store", store, accounts)

	s.await("the young store is deleted", func() (bool, string) {
		status, body := s.nodes[0].call(s.b, "DELETE", "/connectors/"+store, nil)
		return status == http.StatusNoContent || status == http.StatusNotFound, body
	})
	time.Sleep(5 * time.Second) // Its tasks end.
}

// measureThroughput reports the first command of each account separately, since only that one must find the account.
func (s *oldStore) measureThroughput(when, store string, accounts []string) {
	broker := &node{Process: s.real.Process}
	send := func(which string, count int) time.Duration {
		began, nodesBefore, brokerBefore, readsBefore := time.Now(), s.nodesCPU(), broker.cpu(s.b), s.slow.Reads.Load()
		waits := s.inParallel(count, func(i int) { s.command(store, accounts[i%len(accounts)], "Deposit") })

		cpu := s.nodesCPU() - nodesBefore
		per := func(d time.Duration) float64 { return float64(count) / d.Seconds() }
		s.figure("%s, %s commands: %.0f per CPU second of the nodes (%.0f with Kafka), %.0f a second, %d reads of the lake; %s", when, which,
			per(cpu), per(cpu+broker.cpu(s.b)-brokerBefore), per(time.Since(began)), s.slow.Reads.Load()-readsBefore, describeWaits(waits))
		return cpu
	}

	cpu := send("first", len(accounts)) + send("further", s.commands-len(accounts))
	s.figure("%s, all commands: %.0f per CPU second of the nodes (machine: %s)", when, float64(s.commands)/cpu.Seconds(), loadAverage())
}

// brokerBytes returns the bytes that Kafka's process has written, to sockets and files.
func (s *oldStore) brokerBytes() (written int64) {
	text := expect.Must(os.ReadFile(fmt.Sprintf("/proc/%d/io", s.real.Pid())))
	expect.Must(fmt.Sscanf(string(text), "rchar: %d\nwchar: %d", new(int64), &written))
	return written
}

// measureSpaced reports the median cost of a request for each distance of events. It includes what the cluster does meanwhile.
func (s *oldStore) measureSpaced(what string, request func(id string)) {
	for _, gap := range eventGaps {
		var fromKafka, fromLake []int64
		var times []time.Duration
		cpuBefore := s.nodesCPU()

		for _, a := range s.spaced[gap] {
			began, kafkaBefore, lakeBefore := time.Now(), s.brokerBytes(), s.slow.DataBytes.Load()
			request(a.id)
			times = append(times, time.Since(began))
			fromKafka = append(fromKafka, s.brokerBytes()-kafkaBefore)
			fromLake = append(fromLake, s.slow.DataBytes.Load()-lakeBefore)
		}

		slices.Sort(fromKafka)
		slices.Sort(fromLake)
		count, middle := s.spaced[gap][0].version, len(times)/2
		s.figure("%s, %d events %d records apart: %d bytes from Kafka (%d each), %d from the lake, %v, %v of CPU", what, count, gap,
			fromKafka[middle], fromKafka[middle]/count, fromLake[middle], quantile(times, .5).Round(time.Millisecond),
			((s.nodesCPU() - cpuBefore) / bankPartitions).Round(time.Millisecond))
	}
}

func (s *oldStore) measureReads() {
	s.measureSpaced("reading an aggregate", func(id string) {
		s.request("GET", "bank/account/"+id+"/events?limit=1000", "")
		s.used = append(s.used, id)
	})
}

// changeModel adds a column, and returns as soon as the read model has been rebuilt.
func (s *oldStore) changeModel() {
	began, cpuBefore := time.Now(), s.nodesCPU()
	waits := s.during("Deposit", s.take(100), func() {
		s.props["events.model"] = bankModel(", 'latest': int(data.amount)")
		s.put("bank")
		s.await("the read model is rebuilt", func() (bool, string) {
			_, body := s.nodes[0].sql(s.b, `SELECT latest FROM silver."bank.account" WHERE latest > 0 LIMIT 1`)
			return strings.Contains(body, `{"latest":`), body
		})
	})

	s.figure("a new column: rebuilt in %.0f s and %.0f CPU s; commands meanwhile: %s", time.Since(began).Seconds(),
		(s.nodesCPU() - cpuBefore).Seconds(), describeWaits(waits))
}

// lengthenTails appends 12 000 events to each partition, or fewer to a small store. An owner saves its aggregates every 20 000 events,
// so a move would be unusually cheap without them.
func (s *oldStore) lengthenTails(accounts []string) {
	const each = 50
	requests := min(12_000*bankPartitions, s.size/2) / each
	body := "[" + strings.Join(slices.Repeat([]string{`{"event_type":"Noted","event_data":{"by":"a clerk"}}`}, each), ",") + "]"
	s.inParallel(requests, func(i int) { s.request("POST", "bank/account/"+accounts[i%len(accounts)]+"/events", body) })

	s.stored.Add(int64(requests * each))
	s.awaitTables()
}

// partitionsByNode returns the number of partitions that each node owns.
func (s *oldStore) partitionsByNode() []int {
	var tasks []struct {
		Partitions []int32
		Node       string
	}
	_, body := s.nodes[0].call(s.b, "GET", "/sluice/v1/connectors/bank/tasks", nil)
	expect.NoError(s.b, json.Unmarshal([]byte(body), &tasks))

	counts := make([]int, len(s.nodes))
	for _, task := range tasks {
		if i := slices.Index(s.ids(), task.Node); i >= 0 && len(task.Partitions) == 1 {
			counts[i]++
		}
	}
	return counts
}

func (s *oldStore) measureRoll(accounts []string) {
	s.lengthenTails(accounts)
	before := s.partitionsByNode()
	waits := s.during("Deposit", accounts, func() {
		s.roll(s.b, proc.Sluice(s.b))
		time.Sleep(10 * time.Second) // The last node gets its share.
	})

	s.figure("rolling restart: %s; partitions by node %v, then %v (machine: %s)", describeWaits(waits), before, s.partitionsByNode(),
		loadAverage())
}

// measureKill kills the node that has the most partitions.
func (s *oldStore) measureKill(accounts []string) {
	s.lengthenTails(accounts)
	counts := s.partitionsByNode()
	victim := slices.Index(counts, slices.Max(counts))
	wasLeader := s.leader(s.b) == victim
	waits := s.during("Deposit", accounts, func() {
		time.Sleep(time.Second)
		s.nodes[victim].Kill()
		time.Sleep(10 * time.Second)
	})

	s.figure("kill of a node with %d partitions (leader: %t): %s (machine: %s)", counts[victim], wasLeader, describeWaits(waits),
		loadAverage())
	s.startAll(s.b, []int{victim})
	s.whole(s.b)
}

// measureOwnWrites measures from a command to the answer of a query that shows it, while other clients send the same command.
func (s *oldStore) measureOwnWrites(settings, command string, accounts []string) {
	const warmUps, samples = 2, 15
	var times []time.Duration
	failures := 0
	id := s.take(1)[0]

	s.during(command, accounts[:min(len(accounts), 100)], func() {
		var deadline time.Time
		for i := 0; i <= warmUps || (len(times) < samples && time.Now().Before(deadline)); i++ {
			time.Sleep(time.Duration(i%5) * 200 * time.Millisecond) // Otherwise each command would directly follow a commit.
			began := time.Now()
			if i == warmUps {
				deadline = began.Add(40 * time.Second)
			}

			position := s.command("bank", id, command)
			row, _, err := s.sendOnce("GET", "/rest/v1/bank.account?select=version&aggregate_id=eq."+id, "", "Sluice-Position", position)
			if i >= warmUps {
				times = append(times, time.Since(began))
			}

			if err != nil {
				failures++
				fmt.Println("the query has failed:", err)
			} else if want := fmt.Sprintf(`{"version":%d}`, accountEvents+i+1); !strings.Contains(string(row), want) {
				s.b.Errorf("the query returns %s instead of %s", row, want)
			}
		}
	})

	s.figure("reading your own write, %s: %s; %d queries failed (machine: %s)", settings, describeWaits(times), failures, loadAverage())
}
