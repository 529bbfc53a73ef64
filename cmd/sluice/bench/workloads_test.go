package bench

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"math"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice.io/sluice/internal/demo/ordertable"
)

const workloadPartitions = 4

// workload is a backlog on which BenchmarkPairs compares two builds.
type workload struct {
	name   string
	events int
	// bytes is the result of produce.
	bytes int
	// change rewrites an event of backlogOrders. Such workloads have bronze.
	change func(r *kgo.Record)
	// view encodes a plain event instead, which is appended without bronze.
	view func(pageView) []byte
	// converter is set for values that need the schema registry.
	converter string
	// untilRest measures the compaction that follows the backlog in every pair, and not only in the first.
	untilRest bool
	// insertsFirst makes the first half of the events insert the rows that the second half changes.
	insertsFirst bool
	history      bool
	// form is set for the ordinary table, instead of change and view.
	form *ordertable.Form
}

func workloads() []workload {
	all := []workload{
		{name: "debezium", events: 1_000_000, change: func(*kgo.Record) {}, untilRest: true},
		{name: "mysql", events: 400_000, change: fromMySQL},
		{name: "before", events: 400_000, change: withBeforeImages()},
		{name: "textkeys", events: 400_000, change: withTextKey},
		{name: "schemas", events: 300_000, change: withSchemas()},
		{name: "current", events: 500_000, change: withDeletedRows(), insertsFirst: true},
		{name: "history", events: 500_000, change: withDeletedRows(), insertsFirst: true, history: true},
		{name: "small", events: 1_000_000, view: pageView.json},
		{name: "large", events: 300_000, view: pageView.largeJSON},
		{name: "avro", events: 1_000_000, view: pageView.avro, converter: "io.confluent.connect.avro.AvroConverter"},
		{name: "protobuf", events: 1_000_000, view: pageView.protobuf, converter: "io.confluent.connect.protobuf.ProtobufConverter"},
	}

	for _, form := range ordertable.Forms() {
		all = append(all, workload{name: "orders-" + form.Name, events: 400_000, form: &form, untilRest: form.Name == formatJSON})
	}
	return all
}

func (w workload) hasBronze() bool {
	return w.change != nil || (w.form != nil && !w.form.WithoutBronze)
}

func (w workload) topic() string {
	if w.view == nil {
		return ordersTopic
	}
	return clicksTopic
}

// produce fills the workload's topic, and returns the size of all keys and values before compression.
func (w workload) produce(b *testing.B, broker string) (size int) {
	client, err := kgo.NewClient(kgo.SeedBrokers(broker), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerLinger(50*time.Millisecond), kgo.ProducerBatchMaxBytes(512<<10), kgo.MaxBufferedRecords(100_000),
		kgo.ProducerBatchCompression(kgo.Lz4Compression()))
	check(b, err)
	defer client.Close()
	check(b, createTopics(b.Context(), client, workloadPartitions))

	changes := backlogOrders(workloadPartitions)
	if w.insertsFirst {
		changes = newOrders(w.events/2, workloadPartitions, 1)
	}

	var nextOrder func() (*kgo.Record, error)
	if w.form != nil {
		nextOrder = orderRecords(*w.form, workloadPartitions)
	}

	produced := kgo.AbortingFirstErrPromise(client)
	for i := range int64(w.events) {
		record := kgo.Record{Topic: clicksTopic, Partition: int32(i % workloadPartitions)}
		switch {
		case w.form != nil:
			order, err := nextOrder()
			check(b, err)
			record = *order
		case w.insertsFirst && int(i) < w.events/2:
			record = *changes.insert(int(i))
			w.change(&record)
		case w.hasBronze():
			record = *changes.next()
			w.change(&record)
		default:
			record.Value = w.view(newPageView(i, changes.rnd))
		}

		size += len(record.Key) + len(record.Value)
		client.Produce(b.Context(), &record, produced.Promise())
	}

	check(b, produced.Err())
	return size
}

// insert makes the event that inserts a row.
func (o *orders) insert(id int) *kgo.Record {
	o.n++
	o.alive[id] = true
	return &kgo.Record{Topic: ordersTopic, Partition: int32(id) % o.parts, Key: fmt.Appendf(nil, `{"id":%d}`, id), Value: o.event('c', id)}
}

// between returns the text between the first occurrence of from and the next one of to.
func between(text []byte, from, to string) []byte {
	_, rest, _ := bytes.Cut(text, []byte(from))
	inner, _, _ := bytes.Cut(rest, []byte(to))
	return inner
}

func fromMySQL(r *kgo.Record) {
	source := between(r.Value, `"source":{`, "}")
	millis, lsn := between(source, `"ts_ms":`, ","), between(source, `"lsn":`, ",")
	mysql := fmt.Appendf(nil, `"version":"3.7.0.Final","connector":"mysql","name":"bench","ts_ms":%[1]s,"snapshot":"false","db":"shop",`+
		`"sequence":null,"ts_us":%[1]s000,"ts_ns":%[1]s000000,"table":"orders","server_id":7,"gtid":null,"file":"binlog.000%[2]s",`+
		`"pos":1%[3]s,"row":0,"thread":12,"query":null`, millis, lsn[:3], lsn[3:])
	r.Value = bytes.Replace(r.Value, source, mysql, 1)
}

// withBeforeImages gives each update the previous row of its key, as REPLICA IDENTITY FULL does.
func withBeforeImages() func(*kgo.Record) {
	previous := map[string][]byte{}
	return func(r *kgo.Record) {
		row := between(r.Value, `{"id"`, "}")
		if bytes.Contains(r.Value, []byte(`"op":"u"`)) {
			r.Value = bytes.Replace(r.Value, []byte("null"), fmt.Appendf(nil, `{"id"%s}`, previous[string(r.Key)]), 1)
		}
		previous[string(r.Key)] = row
	}
}

// withDeletedRows gives each delete the row that it removes, as a database does, instead of made-up values.
func withDeletedRows() func(*kgo.Record) {
	previous := map[string][]byte{}
	return func(r *kgo.Record) {
		row := between(r.Value, `{"id"`, "}")
		if bytes.Contains(r.Value, []byte(`"op":"d"`)) {
			r.Value = bytes.Replace(r.Value, row, previous[string(r.Key)], 1)
		} else {
			previous[string(r.Key)] = row
		}
	}
}

func withTextKey(r *kgo.Record) {
	number := bytes.TrimSuffix(r.Key, []byte("}"))
	sum := fmt.Sprintf("%x", sha256.Sum256(number))
	text := fmt.Appendf(nil, `{"id":"%s-%s-%s-%s-%s"`, sum[:8], sum[8:12], sum[12:16], sum[16:20], sum[20:32])
	r.Key = bytes.Replace(r.Key, number, text, 1)
	r.Value = bytes.Replace(r.Value, number, text, 1)
}

func withSchemas() func(*kgo.Record) {
	schemas := newEncoder(formatSchema, eventColumns)
	return func(r *kgo.Record) {
		r.Key = fmt.Appendf(nil, `{"schema":%s,"payload":%s}`, schemas.keySchema, r.Key)
		r.Value = fmt.Appendf(nil, `{"schema":%s,"payload":%s}`, schemas.valueSchema, r.Value)
	}
}

// pageView is a plain event like those of make bench-connect.
type pageView struct {
	id, user                  int64
	session, page, device, at string
	seconds                   float64
	returning                 bool
}

func newPageView(id int64, random *rand.Rand) pageView {
	return pageView{
		id:        id,
		user:      random.Int64N(100_000),
		session:   fmt.Sprintf("%016x", random.Uint64()),
		page:      fmt.Sprint("/products/", random.IntN(5_000)),
		device:    []string{"desktop", "phone", "tablet"}[random.IntN(3)],
		at:        time.UnixMilli(1_780_000_000_000 + 3*id).UTC().Format("2006-01-02T15:04:05.000Z"),
		seconds:   float64(1+random.IntN(6000)) / 100,
		returning: random.IntN(3) == 0,
	}
}

func (v pageView) json() []byte {
	return fmt.Appendf(nil, `{"id":%d,"session":"%s","user":%d,"page":"%s","device":"%s","seconds":%.2f,"returning":%t,"at":"%s"}`,
		v.id, v.session, v.user, v.page, v.device, v.seconds, v.returning, v.at)
}

// largeJSON returns 500 to 750 bytes with 20 fields, of which one is sometimes null.
func (v pageView) largeJSON() []byte {
	words := strings.Fields("red large cheap wooden garden chair table lamp with for and outdoor kitchen set of two")
	random := rand.New(rand.NewPCG(2, uint64(v.id)))
	campaign := []string{"null", `"spring"`, `"newsletter"`}[random.IntN(3)]
	text := fmt.Appendf(bytes.TrimSuffix(v.json(), []byte("}")),
		`,"agent":"Mozilla/5.0 (X11; Linux x86_64) AppleWebKit/537.36 Chrome/%d.0.0.0 Safari/537.36","referrer":"https://example.com/c/%d",`+
			`"address":"10.0.%d.%d","country":"%s","language":"en","campaign":%s,"width":1920,"height":1080,"scrolled":%d,"cart":%d,`+
			`"consent":true,"search":"`, 120+v.user%20, random.IntN(300), v.user%256, v.user/400, []string{"DE", "US", "BR"}[v.user%3],
		campaign, random.IntN(100), random.IntN(5))

	for size := 500 + random.IntN(240); len(text) < size; {
		text = append(append(text, words[random.IntN(len(words))]...), ' ')
	}
	return append(text, `"}`...)
}

// The schemas of a pageView have the IDs 1 and 2 in the registry.
const (
	viewInAvro = `{"type":"record","name":"View","fields":[{"name":"id","type":"long"},{"name":"user","type":"long"},
		{"name":"session","type":"string"},{"name":"page","type":"string"},{"name":"device","type":"string"},{"name":"at","type":"string"},
		{"name":"seconds","type":"double"},{"name":"returning","type":"boolean"}]}`
	viewInProtobuf = `syntax = "proto3"; message View { int64 id = 1; int64 user = 2; string session = 3; string page = 4;
		string device = 5; string at = 6; double seconds = 7; bool returning = 8; }`
)

func (v pageView) avro() []byte {
	b := binary.AppendVarint([]byte{0, 0, 0, 0, 1}, v.id)
	b = binary.AppendVarint(b, v.user)
	for _, text := range []string{v.session, v.page, v.device, v.at} {
		b = append(binary.AppendVarint(b, int64(len(text))), text...)
	}

	b = binary.LittleEndian.AppendUint64(b, math.Float64bits(v.seconds))
	if v.returning {
		return append(b, 1)
	}
	return append(b, 0)
}

func (v pageView) protobuf() []byte {
	const fixed64, delimited = 1, 2 // wire types, which follow the number of a field
	b := binary.AppendUvarint([]byte{0, 0, 0, 0, 2, 0, 1 << 3}, uint64(v.id))
	b = binary.AppendUvarint(append(b, 2<<3), uint64(v.user))
	for i, text := range []string{v.session, v.page, v.device, v.at} {
		b = append(append(b, byte(3+i)<<3|delimited, byte(len(text))), text...)
	}

	b = binary.LittleEndian.AppendUint64(append(b, 7<<3|fixed64), math.Float64bits(v.seconds))
	if v.returning {
		return append(b, 8<<3, 1)
	}
	return b
}

// serveViewSchemas returns the URL of a registry with the schemas of a pageView.
func serveViewSchemas(b *testing.B) string {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		answer := object{"schema": viewInAvro}
		if strings.HasSuffix(r.URL.Path, "/2") {
			answer = object{"schema": viewInProtobuf, "schemaType": "PROTOBUF"}
		}
		if _, err := w.Write(marshal(answer)); err != nil {
			b.Error(err)
		}
	}))

	b.Cleanup(server.Close)
	return server.URL
}
