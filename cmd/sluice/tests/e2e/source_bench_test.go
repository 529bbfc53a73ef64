//go:build real

package e2e

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore/stores"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/pgserver"
	"sluice.io/sluice/internal/testkit/ports"
	"sluice.io/sluice/internal/testkit/proc"
)

const (
	benchPartitions = 4
	benchTimeout    = 30 * time.Minute
	benchPassword   = "for-the-benchmark"
)

// benchDatabase is a server with the database shop, whose tables have ten columns.
type benchDatabase struct {
	name, url, schema string
	class, debezium   string
	config            map[string]string
	// series is a table with the numbers from %d to %d in its column seq.
	series string
	exec   func(statements string)
}

func benchPostgres(b *testing.B) *benchDatabase {
	s := pgserver.Start(b, "max_wal_size=8GB")
	s.Exec(b, "postgres", "CREATE ROLE app LOGIN SUPERUSER PASSWORD '"+benchPassword+"'; CREATE DATABASE shop")
	return &benchDatabase{
		name:     "PostgreSQL",
		url:      fmt.Sprintf("postgres://app:%s@127.0.0.1:%d/shop", benchPassword, s.Port),
		schema:   "public",
		class:    "PostgresSource",
		debezium: "io.debezium.connector.postgresql.PostgresConnector",
		series:   "generate_series(%d, %d) AS s(seq)",
		config: map[string]string{
			"database.port":               strconv.Itoa(s.Port),
			"database.user":               "app",
			"database.password":           benchPassword,
			"database.dbname":             "shop",
			"plugin.name":                 "pgoutput",
			"publication.autocreate.mode": "filtered",
		},
		exec: func(statements string) { s.Exec(b, "shop", statements) },
	}
}

func benchMariaDB(b *testing.B) *benchDatabase {
	s := proc.StartMariaDB(b, "--innodb-buffer-pool-size=512M", "--innodb-log-file-size=256M", "--default-time-zone=+00:00")
	s.Quiet()
	s.Exec(b, "CREATE DATABASE shop")
	return &benchDatabase{
		name:     "MariaDB",
		url:      s.URL("shop"),
		schema:   "shop",
		class:    "MySQLSource",
		debezium: "io.debezium.connector.mariadb.MariaDbConnector",
		series:   "seq_%d_to_%d",
		config: map[string]string{
			"database.port":         strconv.Itoa(s.Port),
			"database.user":         "root",
			"database.password":     proc.MySQLPassword,
			"database.include.list": "shop",
		},
		exec: func(statements string) { s.Exec(b, "USE shop;"+statements) },
	}
}

func (d *benchDatabase) create(table string) {
	moment := map[string]string{"PostgreSQL": "timestamp(6)", "MariaDB": "datetime(6)"}[d.name]
	d.exec("CREATE TABLE " + table + " (id bigint PRIMARY KEY, customer int, status varchar(20), total decimal(12,2), " +
		"weight double precision, paid boolean, placed " + moment + ", due date, email varchar(80), note text)")
}

func (d *benchDatabase) insert(table string, from, to int) string {
	return "INSERT INTO " + table + " SELECT seq, seq % 9973, 'new', seq * 1.25, seq / 8e0, seq % 2 = 0, '2026-03-14 09:26:53.123456', " +
		"'2026-04-01', concat('customer', seq % 9973, '@example.com'), md5(concat(seq)) FROM " + fmt.Sprintf(d.series, from, to) + ";"
}

// source returns the configuration of a connector that reads some tables into topics with its name.
func (d *benchDatabase) source(class, name, tables string) map[string]string {
	c := map[string]string{
		"connector.class":    class,
		"database.hostname":  "127.0.0.1",
		"topic.prefix":       name,
		"table.include.list": d.schema + `\.(` + tables + ")",
		"topic.creation.default.replication.factor": "1",
		"topic.creation.default.partitions":         strconv.Itoa(benchPartitions),
	}

	maps.Copy(c, d.config)
	return c
}

// benchReader is a process that runs one source.
type benchReader struct {
	*node
	b      *testing.B
	kafka  *kgo.Client
	name   string
	prefix string // of its topics
}

// startBenchConnect starts a standalone worker of Kafka Connect with large batches.
func startBenchConnect(b *testing.B, brokers string) *node {
	dir, address := b.TempDir(), ports.Address(b)
	file := filepath.Join(dir, "connect.properties")
	if err := os.WriteFile(file, []byte(strings.Join([]string{"bootstrap.servers=" + brokers, "listeners=http://" + address,
		"rest.advertised.host.name=127.0.0.1", "offset.storage.file.filename=" + filepath.Join(dir, "offsets"),
		"key.converter=org.apache.kafka.connect.json.JsonConverter", "value.converter=org.apache.kafka.connect.json.JsonConverter",
		"plugin.path=" + filepath.Join(os.Getenv("SLUICE_DEBEZIUM"), "plugins"), "plugin.discovery=service_load",
		"producer.compression.type=zstd", "producer.batch.size=524288", "producer.linger.ms=20"}, "\n")), 0o600); err != nil {
		b.Fatal(err)
	}

	n := &node{
		rest: "http://" + address,
		Process: proc.Start(b, "connect", nil, "java", "-Xmx1g", "-cp",
			filepath.Join(os.Getenv("SLUICE_KAFKA_LIBS"), "*"), "org.apache.kafka.connect.cli.ConnectStandalone", file),
	}
	proc.Eventually(b, 4*time.Minute, "Kafka Connect is up", func() (bool, string) { return answers(n.rest + "/health") })
	return n
}

// rate returns the events per CPU second from start until a table's topic has grown from some records to more.
func (r *benchReader) rate(table string, from, to int, start func()) float64 {
	ask := kmsg.ListOffsetsRequestTopic{Topic: r.prefix + table}
	for p := range int32(benchPartitions) {
		ask.Partitions = append(ask.Partitions, kmsg.ListOffsetsRequestTopicPartition{Partition: p, CurrentLeaderEpoch: -1, Timestamp: -1})
	}

	before, sampled := r.cpu(r.b), time.Now()
	start()
	proc.Eventually(r.b, benchTimeout, ask.Topic+" has all records", func() (bool, string) {
		if time.Since(sampled) > 5*time.Second {
			sampled = time.Now()
			if r.failedTasks(r.b, r.name) != "" {
				r.b.Fatal(r.failedTasks(r.b, r.name))
			}
		}

		has := 0
		answer, err := (&kmsg.ListOffsetsRequest{ReplicaID: -1, Topics: []kmsg.ListOffsetsRequestTopic{ask}}).RequestWith(r.b.Context(), r.kafka)
		if err != nil {
			return false, err.Error()
		}

		for _, topic := range answer.Topics {
			for _, p := range topic.Partitions {
				has += int(max(p.Offset, 0))
			}
		}

		if has > to {
			r.b.Fatalf("%s has %d records, not %d", ask.Topic, has, to)
		}
		return has == to, fmt.Sprint(has, " of ", to)
	})
	return float64(to-from) / max(r.cpu(r.b)-before, 10*time.Millisecond).Seconds()
}

func (r *benchReader) request(method, action string) {
	if status, body := r.call(r.b, method, "/connectors/"+r.name+action, nil); status/100 != 2 {
		r.b.Fatalf("%s %s: %d %s", method, action, status, body)
	}
}

func (r *benchReader) stop() {
	r.request("PUT", "/stop")
	proc.Eventually(r.b, time.Minute, "the connector stops", func() (bool, string) {
		_, body := r.call(r.b, "GET", "/connectors/"+r.name+"/status", nil)
		return strings.Contains(body, "STOPPED") && !strings.Contains(body, "RUNNING"), body
	})
}

// BenchmarkSource measures the sources for PostgreSQL and MariaDB. SLUICE_BENCH_ROWS is the number of rows, and of changes, that Sluice
// and Debezium each read (200 000). SLUICE_BENCH_LARGE_ROWS is that of one transaction, whose table is then mirrored (1 000 000).
func BenchmarkSource(b *testing.B) {
	if os.Getenv("SLUICE_DEBEZIUM") == "" || os.Getenv("SLUICE_KAFKA_LIBS") == "" {
		b.Skip("SKIPPED: SLUICE_DEBEZIUM and SLUICE_KAFKA_LIBS do not name Debezium and Kafka Connect")
	}

	kafka := broker.Start(b)
	connect := startBenchConnect(b, kafka.Servers())
	for i, start := range []func(*testing.B) *benchDatabase{benchPostgres, benchMariaDB} {
		b.Run([]string{"PostgreSQL", "MariaDB"}[i], func(b *testing.B) {
			for b.Loop() {
				d, large := start(b), envInt(b, "SLUICE_BENCH_LARGE_ROWS", 1_000_000)
				d.create("orders")
				d.create("large")
				d.beside(b, connect, kafka, envInt(b, "SLUICE_BENCH_ROWS", 200_000)/20*20, large)
				d.mirror(b, large)
				d.failOver(b)
			}
		})
	}
}

func (d *benchDatabase) figure(format string, args ...any) {
	fmt.Printf("FIGURE %s: %s\n", d.name, fmt.Sprintf(format, args...))
}

// beside has Sluice and Debezium, one after the other, read a snapshot and then a backlog of transactions with ten updates and ten
// inserts each. Both write JSON with schemas, in zstd. Sluice also reads one large transaction.
func (d *benchDatabase) beside(b *testing.B, connect *node, kafka *broker.Broker, rows, large int) {
	reader := func(n *node, name string) *benchReader {
		name += "_" + strings.ToLower(d.name)
		return &benchReader{node: n, b: b, kafka: kafka.Client(), name: name, prefix: name + "." + d.schema + "."}
	}

	ours, theirs := reader(newNode(b, kafka.Servers()), "sluice"), reader(connect, "debezium")
	ours.start(b)
	ours.ready(b)
	idle := ours.megabytes(b, "VmRSS")
	config := d.source(d.debezium, theirs.name, "orders")
	maps.Copy(config, map[string]string{
		"max.batch.size":                        "8192",
		"max.queue.size":                        "32768",
		"poll.interval.ms":                      "20",
		"schema.history.internal":               "io.debezium.storage.file.history.FileSchemaHistory",
		"include.schema.changes":                "false",
		"schema.history.internal.file.filename": filepath.Join(b.TempDir(), "history"),
		"database.server.id":                    "5401",
	})

	compare := func(what string, a, z float64) {
		d.figure("%s, events per CPU second: Sluice %.0f, Debezium %.0f, ratio %.1f", what, a, z, a/z)
	}

	// Kafka Connect can neither create nor describe a topic on this broker.
	maps.DeleteFunc(config, func(key, _ string) bool { return strings.HasPrefix(key, "topic.creation.") })
	kafka.Topic(theirs.prefix+"orders", benchPartitions)
	d.exec(d.insert("orders", 1, rows))
	compare("snapshot", ours.rate("orders", 0, rows, func() { ours.put(b, ours.name, d.source(d.class, ours.name, "orders|large")) }),
		theirs.rate("orders", 0, rows, func() { theirs.put(b, theirs.name, config) }))

	d.exec(d.insert("orders", 0, 0)) // after a change, Debezium's offset says that its snapshot is done
	for _, r := range []*benchReader{ours, theirs} {
		r.rate("orders", rows, rows+1, func() {})
		r.stop()
	}

	var backlog strings.Builder
	for id := 1; id < rows/2; id += 10 {
		fmt.Fprintf(&backlog, "BEGIN; UPDATE orders SET status = 'paid', total = total + 1 WHERE id BETWEEN %d AND %d; %s COMMIT;\n", id, id+9,
			d.insert("orders", rows+id, rows+id+9))
	}

	d.exec(backlog.String())
	compare("changes", ours.rate("orders", rows+1, 2*rows+1, func() { ours.request("PUT", "/resume") }),
		theirs.rate("orders", rows+1, 2*rows+1, func() { theirs.request("PUT", "/resume") }))
	theirs.request("DELETE", "")
	peak := ours.megabytes(b, "VmHWM")
	d.figure("peak memory: Sluice %d MB above the %d MB of an idle node, Debezium's worker %d MB", peak-idle, idle,
		theirs.megabytes(b, "VmHWM"))

	rate := ours.rate("large", 1, large+1, func() { d.exec(d.insert("large", 1, large)) }) // the copy of the empty table was a truncate
	d.figure("one transaction of %d rows: %.0f events per CPU second, peak memory %d MB above the idle node", large, rate,
		ours.megabytes(b, "VmHWM")-idle)
	ours.Kill()
}

// mirror measures the whole way from the table large to silver.
func (d *benchDatabase) mirror(b *testing.B, rows int) {
	dir, rest := b.TempDir(), ports.Address(b)
	n := &node{
		rest: "http://" + rest,
		args: []string{"mirror", d.url, "--data", dir, "--rest-listen", rest, "--peer-listen", ports.Address(b),
			"table.include.list=" + d.schema + ".large"},
	}

	bucket, err := stores.Open(b.Context(), dir)
	if err != nil {
		b.Fatal(err)
	}
	defer bucket.Close()

	var table *delta.Table
	await := func(want int, since time.Time) time.Duration {
		for ; ; time.Sleep(10 * time.Millisecond) {
			if !n.running() || time.Since(since) > benchTimeout {
				b.Fatalf("silver does not get %d rows", want)
			}

			if table == nil {
				table, err = delta.Open(b.Context(), bucket, "lake/silver/shop."+d.schema+".large")
				if err != nil {
					table = nil
				}
			} else if snapshot, err := table.Snapshot(b.Context()); err == nil {
				if has, _ := snapshot.NumRecords(); has >= int64(want) {
					return time.Since(since)
				}
			}
		}
	}

	began := time.Now()
	n.start(b)
	first, all := await(1, began), await(rows, began)
	d.figure("mirror: first rows in silver after %.1f s, all %d after %.1f s: %.0f rows a second; peak memory %d MB", first.Seconds(), rows,
		all.Seconds(), float64(rows)/all.Seconds(), n.megabytes(b, "VmHWM"))
	delays := make([]time.Duration, 15)
	for i := range delays {
		time.Sleep(time.Duration(i*71%250) * time.Millisecond) // so that commits fall anywhere in the sink's interval
		d.exec(d.insert("large", rows+i+1, rows+i+1))
		delays[i] = await(rows+i+1, time.Now())
	}

	slices.Sort(delays)
	d.figure("commit to silver: p50 %d ms, at most %d ms", delays[len(delays)/2].Milliseconds(), slices.Max(delays).Milliseconds())
	n.Kill()
}

// failOver measures how long after the owner's death another of three nodes has sent a change.
func (d *benchDatabase) failOver(b *testing.B) {
	const path = "/sluice/v1/connectors/spare"
	d.create("spare")
	d.exec(d.insert("spare", 1, 1))
	c := newCluster(b, 3)
	c.startAll(b, []int{0, 1, 2})
	c.whole(b)
	c.nodes[0].put(b, "spare", d.source(d.class, "spare", "spare"))
	sends := func(n *node) {
		proc.Eventually(b, time.Minute, "the source has sent a row", func() (bool, string) {
			_, body := n.call(b, "GET", path+"/source", nil)
			var status capture.Status
			return json.Unmarshal([]byte(body), &status) == nil && status.Events > 0 && status.Phase == "streaming", body
		})
	}

	sends(c.nodes[0])
	_, tasks := c.nodes[0].call(b, "GET", path+"/tasks", nil)
	owner := slices.IndexFunc(c.nodes, func(n *node) bool { return strings.Contains(tasks, `"`+n.id+`"`) })
	if owner < 0 {
		b.Fatalf("no node owns the source: %s", tasks)
	}

	began := time.Now()
	c.nodes[owner].Kill()
	d.exec(d.insert("spare", 2, 2))
	sends(c.nodes[(owner+1)%len(c.nodes)])
	d.figure("another node reads on %.1f s after the owner is killed", time.Since(began).Seconds())
}
