//go:build real

package e2e

import (
	"bytes"
	"encoding/csv"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore/stores"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/internal/testkit/ports"
	"sluice.io/sluice/internal/testkit/proc"
)

// This file has the lake of BenchmarkWaitedFor, and the ways to measure Sluice and its peers on it.

const waitedSilver, waitedBronze = "silver/shop.public.orders", "bronze/shop.public.orders"

// An order has 30 columns. Twelve are optional, and each of those is set in a third of the rows.
const (
	createWaitedTables = `
CREATE TABLE customers (id int PRIMARY KEY, country text);
INSERT INTO customers SELECT n, 'country ' || n %% 50 FROM generate_series(0, %d) AS n;
CREATE TABLE orders (id bigint PRIMARY KEY, customer int, version int, quantity int, token uuid, status text, email text, name text,
	street text, city text, total numeric(12,2), tax numeric(12,2), shipping numeric(12,2), discount numeric(12,2), placed timestamptz,
	changed timestamptz, paid boolean, options jsonb, note text, coupon text, phone text, carrier text, tracking text, referrer text,
	shipped timestamptz, delivered timestamptz, due date, points int, warehouse int, weight double precision);
SELECT setseed(0.5);`
	insertWaitedOrders = `
INSERT INTO orders SELECT n, random() * %d, 0, 1 + random() * 9, md5(n::text)::uuid, (ARRAY['new', 'packed', 'sent'])[1 + n %% 3],
	left(md5('e' || n), 10) || '@example.org', 'Customer ' || left(md5('n' || n), 8), n %% 200 || ' Main Street', 'City ' || n %% 900,
	random() * 900, random() * 90, random() * 9, random() * 20, t, t, n %% 2 = 0, jsonb_build_object('gift', n %% 7 = 0, 'lane', n %% 12),
	CASE WHEN random() < 0.33 THEN CASE WHEN n %% 5000 < 3 THEN 'Leave it at the porch' ELSE 'Ring twice ' || md5('r' || n) END END,
	CASE WHEN random() < 0.33 THEN 'SAVE' || n %% 30 END, CASE WHEN random() < 0.33 THEN '+1 555 ' || n END,
	CASE WHEN random() < 0.33 THEN 'carrier ' || n %% 5 END, CASE WHEN random() < 0.33 THEN upper(left(md5('t' || n), 18)) END,
	CASE WHEN random() < 0.33 THEN 'https://example.org/' || n %% 1000 END, CASE WHEN random() < 0.33 THEN t + interval '1 day' END,
	CASE WHEN random() < 0.33 THEN t + interval '3 days' END, CASE WHEN random() < 0.33 THEN t::date + 30 END,
	CASE WHEN random() < 0.33 THEN n %% 500 END, CASE WHEN random() < 0.33 THEN n %% 9 END, CASE WHEN random() < 0.33 THEN random() * 30 END
FROM generate_series(%d, %d) AS n, LATERAL (SELECT timestamptz '2026-01-01 00:00Z' + n * interval '17.3 seconds') AS times(t);`
)

// waitedSite is a node whose lake has a number of orders. Nine tenths have come with a first copy, and a fifth was updated afterwards.
type waitedSite struct {
	*node
	b      *testing.B
	orders int
}

// newWaitedSite lets start attach a node to a database, and waits until its lake has all orders.
func newWaitedSite(b *testing.B, orders int, start func(*testing.B, *benchDatabase) *node) *waitedSite {
	d, customers, copied := benchPostgres(b), orders/10, orders/10*9
	d.exec(fmt.Sprintf(createWaitedTables, customers))
	d.exec(fmt.Sprintf(insertWaitedOrders, customers, 1, copied))

	s := &waitedSite{node: start(b, d), b: b, orders: orders}
	s.awaitResult("SELECT count(*) FROM orders", fmt.Sprint(copied))

	d.exec(fmt.Sprintf(insertWaitedOrders, customers, copied+1, orders))
	d.exec("UPDATE orders SET version = 1, status = 'paid', changed = changed + interval '1 hour' WHERE id % 5 = 0")
	s.awaitResult("SELECT count(*), sum(version) FROM orders", fmt.Sprint(orders, ",", orders/5))
	return s
}

func startWaitedMirror(b *testing.B, d *benchDatabase) *node {
	dir, rest := b.TempDir(), ports.Address(b)
	n := &node{rest: "http://" + rest, lake: filepath.Join(dir, "lake")}
	n.args = []string{"mirror", d.url, "--data", dir, "--rest-listen", rest, "--peer-listen", ports.Address(b)}
	n.start(b)
	n.ready(b)
	return n
}

func startWaitedSink(b *testing.B, d *benchDatabase) *node {
	kafka := broker.Start(b)
	kafka.Topic("shop.public.orders", benchPartitions)
	kafka.Topic("shop.public.customers", benchPartitions)

	// Kafka Connect can neither create nor describe a topic on this broker.
	config := d.source(d.debezium, "shop", "orders|customers")
	maps.DeleteFunc(config, func(key, _ string) bool { return strings.HasPrefix(key, "topic.creation.") })
	maps.Copy(config, map[string]string{"max.batch.size": "8192", "max.queue.size": "32768", "poll.interval.ms": "500"})
	startBenchConnect(b, kafka.Servers()).put(b, "shop", config)

	n := newNode(b, kafka.Servers())
	n.start(b)
	n.ready(b)
	n.put(b, "shop", map[string]string{"connector.class": "LakehouseSink", "topics.regex": `shop\.public\..*`})
	return n
}

// awaitResult waits until a query has one row, as CSV.
func (s *waitedSite) awaitResult(query, want string) {
	proc.Eventually(s.b, benchTimeout, query, func() (bool, string) {
		time.Sleep(2 * time.Second)
		out, _ := exec.CommandContext(s.b.Context(), proc.Sluice(s.b), "sql", "--lake", s.lake, "-o", "csv", query).CombinedOutput()
		return strings.HasSuffix(strings.TrimSpace(string(out)), "\n"+want), string(out)
	})
}

// awaitRest waits until the node has finished its compactions.
func (s *waitedSite) awaitRest(quiet time.Duration) {
	proc.Eventually(s.b, benchTimeout, "the node rests", func() (bool, string) {
		before := s.cpu(s.b)
		time.Sleep(quiet)
		used := s.cpu(s.b) - before
		return used <= quiet/25, used.String()
	})
}

// outcome is the result of one job, and what it has cost.
type outcome struct {
	Rows      [][]string
	Seconds   float64
	Megabytes int
}

// measure adds what the node has used meanwhile to the outcome of a job. Its memory is that of the larger process.
func (s *waitedSite) measure(job func() outcome) outcome {
	s.awaitRest(time.Second)
	expect.Nil(s.b, os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", s.Pid()), []byte("5"), 0)) // This resets its peak memory.

	before := s.cpu(s.b)
	o := job()
	onNode := (s.cpu(s.b) - before).Seconds()
	if onNode > o.Seconds {
		o.Megabytes = s.megabytes(s.b, "VmHWM")
	}
	o.Seconds += onNode
	return o
}

// command runs a command of Sluice.
func (s *waitedSite) command(stdout io.Writer, args ...string) outcome {
	var stderr bytes.Buffer
	cmd := exec.CommandContext(s.b.Context(), proc.Sluice(s.b), append(args, "--url", s.rest)...)
	cmd.Stdout = stdout
	cmd.Stderr = &stderr
	if err := cmd.Run(); err != nil {
		s.b.Fatalf("%q: %v\n%s", args, err, &stderr)
	}

	state := cmd.ProcessState
	peakKB := state.SysUsage().(*syscall.Rusage).Maxrss
	return outcome{Seconds: (state.UserTime() + state.SystemTime()).Seconds(), Megabytes: int(peakKB >> 10)}
}

// query runs sluice sql.
func (s *waitedSite) query(sql string) outcome {
	var out bytes.Buffer
	o := s.command(&out, "sql", "-o", "csv", sql)
	o.Rows = expect.Must(csv.NewReader(&out).ReadAll())[1:]
	return o
}

// peerJob is a job of testdata/waited.py. Its result is that of Check, or else that of SQL.
type peerJob struct {
	Tables     map[string]string
	SQL, Check string
	Removals   []peerRemoval
	Exports    bool
	// Output is the file that it writes. SQL and Check call it OUTPUT.
	Output string
}

type peerRemoval struct {
	Files     []string
	Condition string
}

func (s *waitedSite) peer(job peerJob) (o outcome) {
	job.Tables = map[string]string{
		"orders":    s.at(waitedSilver),
		"customers": s.at("silver/shop.public.customers"),
		"events":    s.at(waitedBronze),
	}
	job.Output = filepath.Join(filepath.Dir(s.lake), "peer")
	job.SQL = strings.ReplaceAll(job.SQL, "OUTPUT", "'"+job.Output+"'")
	job.Check = strings.ReplaceAll(job.Check, "OUTPUT", "'"+job.Output+"'")

	cmd := exec.CommandContext(s.b.Context(), filepath.Join(os.Getenv("READERS_HOME"), "venv", "bin", "python"), "testdata/waited.py")
	cmd.Stdin = bytes.NewReader(expect.Must(json.Marshal(job)))
	cmd.Stderr = os.Stderr
	expect.Nil(s.b, json.Unmarshal(expect.Must(cmd.Output()), &o))
	return o
}

// snapshot returns the newest version of a table.
func (s *waitedSite) snapshot(path string) (*delta.Snapshot, error) {
	bucket := expect.Must(stores.Open(s.b.Context(), s.lake))
	defer bucket.Close()

	table, err := delta.Open(s.b.Context(), bucket, path)
	if err != nil {
		return nil, err
	}
	return table.Cached(), nil
}

func (s *waitedSite) files(path string) (names []string) {
	for file := range expect.Must(s.snapshot(path)).Files() {
		names = append(names, filepath.Join(s.at(path), file.Path))
	}
	return names
}
