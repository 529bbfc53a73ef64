package worker

import (
	"encoding/binary"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/proc"
	"sluice.io/sluice/worker/silver/lifecycle"
	"sluice.io/sluice/worker/task/usage"
)

// benchVisits is the number of events in a benchmark.
const benchVisits = 400_000

// visit is an event of the benchmark.
type visit struct {
	id, user          int64
	session, page, at string
	seconds           float64
}

func (v visit) json() []byte {
	const format = `{"id":%d,"user":%d,"session":%q,"page":%q,"at":%q,"seconds":%.2f}`
	return fmt.Appendf(nil, format, v.id, v.user, v.session, v.page, v.at, v.seconds)
}

func (v visit) avro() []byte {
	b := binary.AppendVarint(binary.AppendVarint(nil, v.id), v.user)
	for _, text := range []string{v.session, v.page, v.at} {
		b = append(binary.AppendVarint(b, int64(len(text))), text...)
	}
	return binary.LittleEndian.AppendUint64(b, math.Float64bits(v.seconds))
}

func (v visit) protobuf() []byte {
	const varint, fixed64, text = 0, 1, 2
	b := binary.AppendUvarint([]byte{1<<3 | varint}, uint64(v.id))
	b = binary.AppendUvarint(append(b, 2<<3|varint), uint64(v.user))
	for i, s := range []string{v.session, v.page, v.at} {
		b = append(append(b, byte((3+i)<<3|text), byte(len(s))), s...)
	}
	return binary.LittleEndian.AppendUint64(append(b, 6<<3|fixed64), math.Float64bits(v.seconds))
}

const (
	visitAvro = `{"type":"record","name":"Visit","fields":[{"name":"id","type":"long"},{"name":"user","type":"long"},
{"name":"session","type":"string"},{"name":"page","type":"string"},{"name":"at","type":"string"},{"name":"seconds","type":"double"}]}`
	visitProto = `syntax = "proto3";
message Visit { int64 id = 1; int64 user = 2; string session = 3; string page = 4; string at = 5; double seconds = 6; }`
)

// BenchmarkEventBacklog measures the CPU time for an event of a backlog, with and without bronze. It includes that of the broker.
func BenchmarkEventBacklog(b *testing.B) {
	for _, test := range []struct {
		name, settings, file, schema string
		encode                       func(visit) []byte
	}{
		{name: "json", encode: visit.json},
		{name: "days", settings: "silver.partition.by day(at)", encode: visit.json},
		{name: "mask", settings: "silver.columns.mask session silver.columns.mask.salt 0123456789abcdef", encode: visit.json},
		{name: "retention", settings: "silver.retention.ms 86400000 silver.retention.column at", encode: visit.json},
		{name: "avro", file: "v.avsc", schema: visitAvro, encode: visit.avro},
		{name: "protobuf", file: "v.proto", schema: visitProto, encode: visit.protobuf},
	} {
		settings := append(strings.Fields(test.settings), "cdc.format", "append", "commit.interval.ms", "1000")
		if test.file != "" {
			path := filepath.Join(b.TempDir(), test.file)
			if err := os.WriteFile(path, []byte(test.schema), 0o600); err != nil {
				b.Fatal(err)
			}
			settings = append(settings, "value.converter", "io.confluent.connect.avro.AvroConverter", "value.converter.schema.file", path)
		}

		for _, enabled := range []string{"true", "false"} {
			b.Run(test.name+"/bronze="+enabled, func(b *testing.B) { drainVisits(b, test.encode, append(settings, "bronze.enabled", enabled)) })
		}
	}
}

func drainVisits(b *testing.B, encode func(visit) []byte, settings []string) *world {
	const partitions, events = 4, benchVisits
	w := &world{t: b, b: broker.Start(b), c: newCluster(), lake: mem.New("lake"), memoryLimit: 1 << 30}
	w.b.Topic(topic, partitions)

	rng, began := rand.New(rand.NewPCG(1, 2)), time.Now()
	var records []*kgo.Record
	for i := range int64(events) {
		v := visit{id: i, user: rng.Int64N(100_000), seconds: float64(rng.IntN(6000)+1) / 100}
		v.session, v.page = fmt.Sprintf("%016x", rng.Uint64()), fmt.Sprint("/products/", rng.IntN(5000))
		v.at = began.Add(time.Duration(i) * time.Millisecond).UTC().Format("2006-01-02T15:04:05.000Z")
		records = append(records, &kgo.Record{Topic: topic, Partition: int32(i % partitions), Value: encode(v)})
	}

	w.b.Put(records...)
	clear(records)

	w.start()
	before := usage.ProcessTime()
	w.c.set(func() {
		w.c.conns = append(w.c.conns, connector("c", settings...))
		w.c.mine = own(1, partitionTask(0, 0, 1, 2, 3), tableTask())
	})

	for deadline := time.Now().Add(time.Minute); ; time.Sleep(50 * time.Millisecond) {
		stats := w.rt.Stats()
		if len(stats.Tables) == 1 && stats.Tables[0].Rows == events {
			break
		}
		if time.Now().After(deadline) {
			b.Fatalf("%+v", stats)
		}
	}

	b.ReportMetric(float64((usage.ProcessTime()-before).Microseconds())/events, "CPU-µs/event")
	return w
}

// BenchmarkRebuildFromOwnRows measures the CPU time for a row of a table without bronze that is rebuilt.
func BenchmarkRebuildFromOwnRows(b *testing.B) {
	const path = "silver/" + topic
	withShard := func(v visit) []byte { return fmt.Appendf(nil, `{"shard":%d,%s`, v.user%200, v.json()[1:]) }

	for _, test := range [][]string{{"type", "silver.columns.types", "at:timestamp"}, {"partitions", "silver.partition.by", "shard"}} {
		b.Run(test[0], func(b *testing.B) {
			settings := []string{"cdc.format", "append", "commit.interval.ms", "1000", "bronze.enabled", "false"}
			w := drainVisits(b, withShard, settings)
			if err := lifecycle.Submit(b.Context(), w.lake, path, lifecycle.Rebuild); err != nil {
				b.Fatal(err)
			}

			before := usage.ProcessTime()
			w.c.set(func() {
				w.c.conns = []cluster.Connector{connector("c", append(settings, test[1:]...)...)}
				w.c.conns[0].Version++
				w.c.mine = own(2, tableTask())
			})

			proc.Eventually(b, 5*time.Minute, "the table is rebuilt", func() (bool, string) {
				stored, err := lifecycle.Read(b.Context(), w.lake, path)
				return err == nil && !stored.Rebuilds(), fmt.Sprint(stored, err)
			})

			b.ReportMetric(float64((usage.ProcessTime()-before).Microseconds())/benchVisits, "CPU-µs/row")
		})
	}
}
