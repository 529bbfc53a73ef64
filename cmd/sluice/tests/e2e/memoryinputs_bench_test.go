package e2e

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/pgserver"
	"sluice.io/sluice/internal/testkit/ports"
	"sluice.io/sluice/internal/testkit/proc"
)

// containerMiB is the default memory.limit in a container of 640 MB.
const containerMiB = 640_000_000 * 3 / 4 >> 20

// BenchmarkBacklogMemory merges backlogs that are much larger in memory than in Kafka.
func BenchmarkBacklogMemory(b *testing.B) {
	for _, c := range []struct {
		name               string
		events, partitions int
		codec              kgo.CompressionCodec
		batchBytes         int32 // before compression
		value              func(id int) string
	}{
		{"schemas", 250_000, 16, kgo.ZstdCompression(), 1 << 20, eventWithSchema},
		{"schemas-in-large-batches", 400_000, 16, kgo.ZstdCompression(), 16 << 20, eventWithSchema},
		{"repetitive-rows", 1500, 16, kgo.Lz4Compression(), 1 << 20, repetitiveEvent},
		{"field-names", 100_000, 4, kgo.Lz4Compression(), 1 << 19, sparseEvent},
	} {
		b.Run(c.name, func(b *testing.B) {
			kafka := broker.Start(b)
			kafka.Topic("items", int32(c.partitions))
			producer, err := kgo.NewClient(kgo.SeedBrokers(kafka.ListenAddrs()...), kgo.RecordPartitioner(kgo.ManualPartitioner()),
				kgo.ProducerBatchCompression(c.codec), kgo.ProducerBatchMaxBytes(c.batchBytes), kgo.ProducerLinger(time.Second))
			if err != nil {
				b.Fatal(err)
			}
			defer producer.Close()

			for partition := range c.partitions {
				var records []*kgo.Record
				for id := partition; id < c.events; id += c.partitions {
					records = append(records, broker.Rec("items", int32(partition), fmt.Sprintf(`{"id":%d}`, id), c.value(id)))
				}
				if err := producer.ProduceSync(b.Context(), records...).FirstErr(); err != nil {
					b.Fatal(err)
				}
			}

			n := newNode(b, kafka.Servers())
			n.runWithin(b, containerMiB, func() {
				n.put(b, "lake", map[string]string{"connector.class": "LakehouseSink", "topics": "items", "tasks.max": "1"})
				n.awaitSum(b, "silver.items", c.events)
			})
		})
	}
}

// BenchmarkLargeRowsMemory merges rows of 14 MB that wait in many partitions of many tables, and then replace each other.
func BenchmarkLargeRowsMemory(b *testing.B) {
	const tables, partitions, rowBytes, limitMiB = 5, 8, 14_000_000, 384
	kafka := broker.Start(b, kfake.BrokerConfigs(map[string]string{"message.max.bytes": strconv.Itoa(2 * rowBytes)}))
	producer, err := kgo.NewClient(kgo.SeedBrokers(kafka.ListenAddrs()...), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchCompression(kgo.ZstdCompression()), kgo.ProducerBatchMaxBytes(2*rowBytes))
	if err != nil {
		b.Fatal(err)
	}
	defer producer.Close()

	for table := range tables {
		topic := fmt.Sprint("items", table)
		kafka.Topic(topic, partitions)

		for i := range 2 * partitions {
			id := i % partitions
			event := insertEvent(id, fmt.Sprintf(`,"body_%d":"%s"`, table, strings.Repeat(fmt.Sprintf("row %05d ", i), rowBytes/10)))
			if i >= partitions {
				event = strings.NewReplacer(`"n":1`, `"n":2`, `"op":"c"`, `"op":"u"`, `"lsn":`, `"lsn":9`).Replace(event)
			}
			if err := producer.ProduceSync(b.Context(), broker.Rec(topic, int32(id), fmt.Sprintf(`{"id":%d}`, id), event)).FirstErr(); err != nil {
				b.Fatal(err)
			}
		}
	}

	n := newNode(b, kafka.Servers())
	n.runWithin(b, limitMiB, func() {
		n.put(b, "lake", map[string]string{"connector.class": "LakehouseSink", "topics.regex": "items.*"})
		for table := range tables {
			n.awaitSum(b, fmt.Sprint("silver.items", table), 2*partitions)
		}
	})
}

// insertEvent returns a Debezium event whose row has an id, the column n with the value 1, and more members.
func insertEvent(id int, members string) string {
	return fmt.Sprintf(`{"before":null,"after":{"id":%d,"n":1%s},"source":{"connector":"postgresql","name":"shop","db":"shop",`+
		`"schema":"public","table":"items","ts_ms":1700000000000,"txId":%[1]d,"lsn":%[3]d},"op":"c","ts_ms":1700000000000}`,
		id, members, 1000+id)
}

// repeated joins format for the numbers from 0 to n-1.
func repeated(n int, format string) string {
	var text strings.Builder
	for i := range n {
		fmt.Fprintf(&text, format, i)
	}
	return text.String()
}

var (
	itemMembers = repeated(20, `,"attribute_%d":"value"`)
	itemFields  = `"type":"struct","optional":true,"fields":[{"type":"int64","field":"id"},{"type":"int32","field":"n"}` +
		repeated(20, `,{"type":"string","optional":true,"field":"attribute_%d"}`) + "]"
)

func eventWithSchema(id int) string {
	return `{"schema":{"type":"struct","name":"shop.public.items.Envelope","fields":[{"field":"before",` + itemFields +
		`},{"field":"after",` + itemFields + `},{"type":"string","field":"op"}]},"payload":` + insertEvent(id, itemMembers) + "}"
}

func repetitiveEvent(id int) string {
	return insertEvent(id, `,"body":"`+strings.Repeat(fmt.Sprintf("row %05d ", id), 75_000)+`"`)
}

// sparseEvent has five of 3,000 field names.
func sparseEvent(id int) string {
	random := rand.New(rand.NewPCG(uint64(id), 1))
	var members strings.Builder
	for i := range 5 {
		fmt.Fprintf(&members, `,"field_%d":%d`, 600*i+random.IntN(600), id)
	}
	return insertEvent(id, members.String())
}

// BenchmarkUpdateMemory mirrors a table of large rows, and then updates one integer in all of them.
func BenchmarkUpdateMemory(b *testing.B) {
	// Each row gets its own part of a text that does not compress.
	const text = "(SELECT string_agg(md5(k::text), '') FROM generate_series(1, 700000) k)"
	body := func(length string) string {
		return ", convert_from(substr((SELECT convert_to(" + text + ", 'UTF8')), i * 7919 % 400 * 5003 + i, " + length + "), 'UTF8') AS body"
	}

	for _, c := range []struct {
		name           string
		limitMiB, rows int
		columns        string
		versions       int // that the table has of each row in the end
	}{
		{"values-of-50kB", 512, 12_000, body("50000"), 1},
		{"history-of-50kB", 512, 12_000, body("50000"), 2},
		{"values-up-to-20MB", 512, 45, body("(1 + i % 20) * 1000000"), 1},
		{"500-columns", 256, 20_000, repeated(249, ", i * %[1]d AS number_%[1]d, left(md5((i + %[1]d)::text), 12) AS text_%[1]d"), 1},
	} {
		b.Run(c.name, func(b *testing.B) {
			pg := pgserver.Start(b)
			pg.Exec(b, "postgres", fmt.Sprintf("CREATE TABLE items AS SELECT i AS id, 1 AS n%s FROM generate_series(1, %d) i;"+
				"ALTER TABLE items ADD PRIMARY KEY (id)", c.columns, c.rows))
			rest := ports.Address(b)
			n := &node{
				rest: "http://" + rest,
				args: []string{"mirror", fmt.Sprintf("postgres://postgres@127.0.0.1:%d/postgres", pg.Port),
					"name=shop", fmt.Sprint("silver.scd.type=", c.versions), "--data", b.TempDir(), "--rest-listen", rest,
					"--peer-listen", ports.Address(b)},
			}

			n.runWithin(b, c.limitMiB, func() {
				const table = `silver."shop.public.items"`
				n.awaitSum(b, table, c.rows)
				pg.Exec(b, "postgres", "UPDATE items SET n = 2")
				n.awaitSum(b, table, (1+c.versions)*c.rows)
			})
		})
	}
}

// runWithin starts the node with a memory.limit, and fails if its anonymous memory exceeds 1.1 times the limit during work or the
// maintenance that follows.
func (n *node) runWithin(b *testing.B, limitMiB int, work func()) {
	const maintenance = 5 * time.Second
	n.env = []string{fmt.Sprintf("SLUICE_MEMORY_LIMIT=%dMiB", limitMiB), "SLUICE_SCRIBBLE=off"}
	n.start(b)
	anonymousPeak := watchAnonymous(b, n.Pid())
	n.ready(b)
	work()
	time.Sleep(maintenance)
	peak := anonymousPeak()
	b.ReportMetric(peak, "peak-anonymous-MiB")
	b.ReportMetric(peak/float64(limitMiB), "peak/limit")
	if peak == 0 || peak > 1.1*float64(limitMiB) {
		b.Errorf("the node had %.0f MiB of anonymous memory, and memory.limit is %d MiB", peak, limitMiB)
	}
}

// awaitSum waits until the column n of a table adds up to want.
func (n *node) awaitSum(b *testing.B, table string, want int) {
	b.Helper()
	proc.Eventually(b, 10*time.Minute, fmt.Sprintf("the sum of %s is %d", table, want), func() (bool, string) {
		time.Sleep(2 * time.Second)
		if !n.running() {
			b.Fatal("the node has ended")
		}
		status, body := n.sql(b, "SELECT CAST(sum(n) AS BIGINT) AS n FROM "+table)
		return status == http.StatusOK && strings.Contains(body, fmt.Sprintf(`{"n":%d}`, want)), body
	})
}
