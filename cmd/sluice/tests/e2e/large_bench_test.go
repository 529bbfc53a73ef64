package e2e

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"text/tabwriter"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/cdc/formats"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore/stores"
	"sluice.io/sluice/internal/testkit/proc"
	"sluice.io/sluice/internal/testkit/s3"
	"sluice.io/sluice/worker/silver"
)

// BenchmarkLargeTable prints what moves, requests and queries cost on three nodes with one table of four partitions and random keys,
// an interval of a second, and 1 000 changes a second. A pause is the longest time without a commit of silver, and the worst of all rounds
// is printed.
//
//	SLUICE_BENCH_S3_ROWS    sizes of the table in an object store with the delays of S3 (1000000,10000000); 0: none
//	SLUICE_BENCH_DISK_ROWS  sizes on a disk, for the pauses of one round (100000000); 0: none
//	SLUICE_BENCH_MOVES      rounds (2)
//	SLUICE_BENCH_SECONDS    how long requests are counted (20)
//	SLUICE_BENCH_MEMORY     memory.limit of each node (25%, so that they have the default together)
//	SLUICE_BENCH_ENDPOINT   a server without delays in place of MinIO, which has a bucket "lake" and accepts any keys
func BenchmarkLargeTable(b *testing.B) {
	var r report
	for _, lake := range []struct{ name, sizes string }{
		{"S3", cmp.Or(os.Getenv("SLUICE_BENCH_S3_ROWS"), "1000000,10000000")},
		{"disk", cmp.Or(os.Getenv("SLUICE_BENCH_DISK_ROWS"), "100000000")},
	} {
		for size := range strings.SplitSeq(lake.sizes, ",") {
			rows, err := strconv.Atoi(size)
			if err != nil || rows < 0 || rows%4 != 0 {
				b.Fatalf("%q is not a number of rows for four equal partitions", size)
			}
			if rows == 0 {
				continue
			}

			b.Run(lake.name+"/"+size, func(b *testing.B) {
				r.columns = append(r.columns, lake.name+", "+size+" rows")
				for b.Loop() {
					startLarge(b, &r, rows, lake.name == "S3").measure()
				}
			})
		}
	}

	if err := r.print(); err != nil {
		b.Fatal(err)
	}
}

// report is a table of figures.
type report struct {
	columns, lines []string
	cells          map[[2]string]string
}

// set puts a figure into the last column, and prints it at once.
func (r *report) set(line, format string, args ...any) {
	if !slices.Contains(r.lines, line) {
		r.lines = append(r.lines, line)
	}
	if r.cells == nil {
		r.cells = map[[2]string]string{}
	}
	column, text := r.columns[len(r.columns)-1], fmt.Sprintf(format, args...)
	r.cells[[2]string{line, column}] = text
	fmt.Printf("%s %s: %s: %s (machine: %s)\n", time.Now().Format(time.TimeOnly), column, line, text, loadAverage())
}

func (r *report) print() error {
	text := "\n\t" + strings.Join(r.columns, "\t") + "\n"
	for _, line := range r.lines {
		text += line
		for _, column := range r.columns {
			text += "\t" + cmp.Or(r.cells[[2]string{line, column}], "-")
		}
		text += "\n"
	}

	w := tabwriter.NewWriter(os.Stdout, 0, 0, 3, ' ', 0)
	if _, err := w.Write([]byte(text)); err != nil {
		return err
	}
	return w.Flush()
}

// large is a cluster with one large table.
type large struct {
	*cluster
	b       *testing.B
	report  *report
	wide    *wide
	slow    *s3.Slow // nil on a disk
	props   map[string]string
	peak    int // the most memory that a node has had, in KiB
	deleted int // rows

	mu      sync.Mutex
	commits []seenCommit // of silver
}

// seenCommit is when a commit was seen, and how many requests the nodes had sent to the object store until then.
type seenCommit struct {
	at       time.Time
	requests int64
}

const (
	largeTopic = "bench.public.t1"
	largeTable = "silver/" + largeTopic
	largeTask  = "shop/t/" + largeTable
	// throughKafka is how many rows the nodes load. The others are in the table before.
	throughKafka = 1_000_000
	largeLimit   = 10 * time.Minute
)

// startLarge returns a cluster that has loaded its table.
func startLarge(b *testing.B, r *report, rows int, onS3 bool) *large {
	l := &large{
		cluster: newCluster(b, 3),
		b:       b,
		report:  r,
		props:   map[string]string{"connector.class": "LakehouseSink", "name": "shop", "topics": largeTopic, "commit.interval.ms": "1000"},
	}

	l.load = &shopLoad{}
	b.Setenv("SLUICE_MEMORY_LIMIT", cmp.Or(os.Getenv("SLUICE_BENCH_MEMORY"), "25%"))
	if onS3 {
		l.slow = l.useSlowS3(b)
	}

	l.wide = newWide(b, l.cluster, 1, 4, rows)
	l.wide.randomKeys = true
	began := time.Now()
	l.wide.first = max(0, rows-throughKafka)
	if l.wide.first > 0 {
		l.preload()
		debug.FreeOSMemory()
	}

	l.wide.fill(b)
	l.startAll(b, []int{0, 1, 2})
	l.whole(b)
	l.nodes[0].put(b, "shop", l.props)
	l.nodes[0].caughtUp(b, "shop", l.wide.ends, l.wide.feeds(), largeLimit)
	b.Logf("%d rows are loaded after %s", rows, time.Since(began).Round(time.Second))
	return l
}

// useSlowS3 puts the lake into an object store. Only the nodes reach it through the proxy that delays and counts.
func (c *cluster) useSlowS3(b *testing.B) *s3.Slow {
	server := &s3.Server{Endpoint: os.Getenv("SLUICE_BENCH_ENDPOINT")}
	if server.Endpoint == "" {
		server = s3.Start(b, "minio")
	}
	slow := s3.Slowed(b, server.Endpoint)
	for k, v := range server.Env() {
		b.Setenv(k, v)
	}

	at := server.URL(fmt.Sprint("bench-", time.Now().UnixMilli()))
	for _, n := range c.nodes {
		n.lake, n.env = at, []string{"SLUICE_LAKE_URL=" + at + "?endpoint=" + slow.Endpoint}
	}

	bucket, err := stores.Open(b.Context(), at)
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = bucket.Close() })
	c.lake.bucket = bucket
	return slow
}

func (l *large) check(err error) {
	l.b.Helper()
	if err != nil {
		l.b.Fatal(err)
	}
}

// preload merges the rows before those of the topic into silver. They are copies of a few decoded events, which are older than all others.
func (l *large) preload() {
	ctx := l.b.Context()
	cfg, err := config.Parse(l.props, config.Defaults{LakeURL: "file:///unused"})
	l.check(err)
	dec, err := formats.Default().New(cfg.Format, cdc.OptionsOf(cfg))
	l.check(err)
	var models []connectors.Change
	for id := range 5000 {
		e := l.wide.event(largeTopic, id, 'c')
		models, err = dec.Decode(models, &connectors.Record{Topic: largeTopic, Key: e.Key, Value: e.Value})
		l.check(err)
	}

	clear(l.wide.ends[largeTopic])
	m, err := silver.Open(ctx, silver.Options{
		Bucket:    l.lake.bucket,
		Path:      largeTable,
		Connector: "shop",
		Config:    cfg,
		DataDir:   l.b.TempDir(),
		Behind:    func() bool { return true },
	})

	l.check(err)
	const batch = 500_000
	width := len(models[0].After.Values)
	for from := 0; from < l.wide.first; from += batch {
		n := min(batch, l.wide.first-from)
		changes := make([]connectors.Change, n)
		records := make([]connectors.Record, n)

		values := make([]connectors.Value, n*width)
		for i := range changes {
			id := from + i
			c := models[i%len(models)]
			row := values[i*width : (i+1)*width]
			copy(row, c.After.Values)
			row[0] = connectors.Int(schema.Long, l.wide.key(id))
			records[i] = connectors.Record{Topic: largeTopic, Partition: int32(id) % l.wide.parts}
			c.Position, c.SourceTsNs = models[0].Position, models[0].SourceTsNs // positions that go back would begin an epoch
			c.Record, c.Key.Values, c.After.Values = &records[i], row[:1], row
			changes[i] = c
		}

		_, err := m.Merge(ctx, []silver.Batch{{ProgressKey: "preload", Version: int64(from / batch), Changes: changes}})
		l.check(err)
	}

	l.check(m.Close(ctx))
}

// measure takes all figures.
func (l *large) measure() {
	b := l.b
	defer l.watch()()
	stop := sync.OnceFunc(l.wide.update(1000))
	defer stop()

	rounds := 1
	if l.slow != nil {
		rounds = envInt(b, "SLUICE_BENCH_MOVES", 2)
		l.requests("")
		l.queries()
	}

	l.pause("pause after SIGTERM of the owner", rounds, l.calm, func(owner *node) { l.check(owner.Stop(largeLimit)) })
	l.pause("pause after a change of the configuration", rounds, l.calm, func(*node) {
		l.props["commit.max.bytes"] = strconv.Itoa(64<<20 + int(time.Now().Unix()%1000))
		l.nodes[0].put(b, "shop", l.props)
	})
	l.pause("pause after SIGKILL of the owner", rounds, l.calm, (*node).Kill)
	if l.slow == nil {
		l.killDuringCompaction()
	}

	_, keys := l.nodes[0].call(b, "GET", "/connector-plugins/LakehouseSink/config", nil)
	if strings.Contains(keys, "silver.standby.replicas") { // older binaries lack it
		l.props["silver.standby.replicas"] = "1"
		l.nodes[0].put(b, "shop", l.props)
		ready := func() { l.calm(); l.standby(b, largeTask, l.owner().Node, largeLimit); l.calm() }
		if l.slow != nil {
			ready()
			l.requests(", with a standby")
		}
		l.pause("pause after SIGKILL, with a standby", rounds, ready, (*node).Kill)
	}

	l.notePeak()
	l.report.set("peak memory of a node", "%d MB", l.peak>>10)
	stop()
	l.verify()
}

// verify checks that the table has all rows, and that events change those that were preloaded.
func (l *large) verify() {
	l.check(l.client.ProduceSync(l.b.Context(), l.wide.event(largeTopic, 0, 'u')).FirstErr())
	l.nodes[0].caughtUp(l.b, "shop", l.wide.ends, l.wide.feeds(), largeLimit)

	for query, want := range map[string]string{
		"SELECT count(*) AS n FROM %s":     fmt.Sprintf(`"n":%d}`, l.wide.rows-l.deleted),
		"SELECT note FROM %s WHERE id = 0": fmt.Sprintf("seen %d times", l.wide.next),
	} {
		proc.Eventually(l.b, time.Minute, query, func() (bool, string) {
			got := l.sql(l.nodes[0], query)
			return strings.Contains(got, want), got
		})
	}
}

// sql answers a query whose %s stands for the table.
func (l *large) sql(n *node, query string) string {
	status, body := n.call(l.b, "POST", "/sluice/v1/sql", map[string]string{"sql": fmt.Sprintf(query, `silver."`+largeTopic+`"`)})
	if status != 200 {
		l.b.Fatalf("%s: %d %s", query, status, body)
	}
	return body
}

// queries asks all nodes in turn, each time for another row.
func (l *large) queries() {
	const times = 15
	var byKey, count []time.Duration
	for i := range times {
		began := time.Now()
		l.sql(l.nodes[i%3], "SELECT * FROM %s WHERE id = "+strconv.FormatInt(l.wide.key(l.wide.rows/times*i), 10))
		between := time.Now()
		l.sql(l.nodes[i%3], "SELECT count(*) FROM %s")
		byKey, count = append(byKey, between.Sub(began)), append(count, time.Since(between))
		time.Sleep(300 * time.Millisecond) // so that most queries meet a new version
	}

	l.report.set("one row by its key, median", "%.3f s", quantile(byKey, .5).Seconds())
	l.report.set("count(*), median", "%.3f s", quantile(count, .5).Seconds())
}

// requests counts the requests of the nodes, once all tasks are on one of them or a minute has passed.
func (l *large) requests(with string) {
	nodes := func() int { return len(slices.Compact(slices.Sorted(maps.Values(l.taskNodes(l.b))))) }
	for began := time.Now(); nodes() > 1 && time.Since(began) < time.Minute; {
		time.Sleep(time.Second)
	}

	l.calm()
	writes := l.slow.Writes.Load()
	reads := l.slow.Reads.Load()
	lists := l.slow.Lists.Load()
	began := time.Now()
	time.Sleep(time.Duration(envInt(l.b, "SLUICE_BENCH_SECONDS", 20)) * time.Second)
	seconds := time.Since(began).Seconds()
	l.report.set("PUT a second"+with, "%.1f", float64(l.slow.Writes.Load()-writes)/seconds)
	l.report.set("GET and HEAD a second"+with, "%.1f", float64(l.slow.Reads.Load()-reads)/seconds)
	l.report.set("LIST a second"+with, "%.1f", float64(l.slow.Lists.Load()-lists)/seconds)
	l.report.set("nodes with tasks"+with, "%d", nodes())
}

// watch notes the commits of silver that merge something, until stop is called.
func (l *large) watch() (stop func()) {
	table, err := delta.Open(l.b.Context(), l.lake.bucket, largeTable)
	l.check(err)
	quit, done := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(done)

		for last := int64(-1); ; {
			select {
			case <-quit:
				return
			case <-time.After(40 * time.Millisecond):
			}

			s, err := table.Snapshot(l.b.Context())
			if err != nil {
				l.b.Errorf("watch silver: %v", err)
				return
			}

			if at, _ := s.Txn("sluice/shop/bronze/" + largeTopic); at != last {
				last = at
				l.mu.Lock()
				l.commits = append(l.commits, seenCommit{time.Now(), l.requestsSoFar()})
				l.mu.Unlock()
			}
		}
	}()
	return func() { close(quit); <-done }
}

func (l *large) requestsSoFar() int64 {
	if l.slow == nil {
		return 0
	}
	return l.slow.Writes.Load() + l.slow.Reads.Load() + l.slow.Lists.Load()
}

// seen returns the commits.
func (l *large) seen() []seenCommit {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.commits
}

// running returns the tasks as a living node sees them.
func (l *large) running() []ownedTask {
	tasks, _ := l.nodes[slices.IndexFunc(l.nodes, (*node).running)].tasks(l.b)
	return tasks
}

// owner returns the table's task, or the zero value if it is not known.
func (l *large) owner() ownedTask {
	for _, t := range l.running() {
		if t.Name == largeTask {
			return t
		}
	}
	return ownedTask{}
}

// calm waits for three commits of silver during which all tasks run and none moves.
func (l *large) calm() {
	var before []ownedTask
	from := 0
	proc.Eventually(l.b, largeLimit, "the cluster is calm", func() (bool, string) {
		time.Sleep(200 * time.Millisecond)
		tasks := l.running()
		same := slices.EqualFunc(tasks, before, func(t, was ownedTask) bool { return t.Epoch == was.Epoch && t.State == "RUNNING" })
		if !same || len(tasks) == 0 {
			before, from = tasks, len(l.seen())
		}
		return len(l.seen()) >= from+3, fmt.Sprint(tasks)
	})
}

// pause reports the longest time without a commit from an event until the cluster is calm again. A node that has ended starts again
// without its indexes, so that no round profits from an earlier one.
func (l *large) pause(line string, rounds int, prepare func(), event func(owner *node)) {
	worst, mostRequests := time.Duration(0), int64(0)
	for range rounds {
		prepare()
		l.notePeak()
		task, from := l.owner(), len(l.seen())-1
		owner := l.nodes[slices.Index(l.ids(), task.Node)]
		event(owner)
		proc.Eventually(l.b, largeLimit, "the table has another run", func() (bool, string) {
			time.Sleep(200 * time.Millisecond)
			now := l.owner()
			return now.Epoch > task.Epoch, fmt.Sprint(now)
		})

		l.calm()
		longest, requests, commits := time.Duration(0), int64(0), l.seen()[from:]
		for i := range commits[1:] {
			if gap := commits[i+1].at.Sub(commits[i].at); gap > longest {
				longest, requests = gap, commits[i+1].requests-commits[i].requests
			}
		}

		l.b.Logf("%s: %s, %d requests", line, longest.Round(time.Millisecond), requests)
		worst, mostRequests = max(worst, longest), max(mostRequests, requests)
		if !owner.running() {
			l.check(os.RemoveAll(filepath.Join(owner.dir, "data", "index")))
			owner.start(l.b)
			owner.ready(l.b)
			l.whole(l.b)
		}
	}

	l.report.set(line, "%.1f s", worst.Seconds())
	if l.slow != nil {
		l.report.set("requests of all nodes in the "+line, "%d", mostRequests)
	}
}

// notePeak notes the most memory that a running node has had.
func (l *large) notePeak() {
	for _, n := range l.nodes {
		text, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", n.Pid()))
		l.check(err)
		_, rest, _ := strings.Cut(string(text), "VmHWM:")
		kib := 0
		_, err = fmt.Sscan(rest, &kib)
		l.check(err)
		l.peak = max(l.peak, kib)
	}
}

// standby waits until a node other than the owner has the index of a table task ready, and returns that node's id.
func (c *cluster) standby(tb testing.TB, task, owner string, limit time.Duration) (id string) {
	tb.Helper()
	proc.Eventually(tb, limit, "a standby of "+task+" is ready", func() (bool, string) {
		time.Sleep(200 * time.Millisecond)
		_, body := c.nodes[0].call(tb, "GET", "/sluice/v1/cluster", nil)
		var got struct {
			Conditions []struct {
				Node    string
				Indexes []struct {
					Task  string
					Ready bool
				}
			}
		}

		_ = json.Unmarshal([]byte(body), &got) // an error has no conditions
		for _, n := range got.Conditions {
			for _, x := range n.Indexes {
				if x.Task == task && x.Ready && n.Node != owner {
					id = n.Node
				}
			}
		}

		return id != "", body
	})
	return id
}
