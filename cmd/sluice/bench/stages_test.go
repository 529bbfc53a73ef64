package bench

import (
	"context"
	"encoding/binary"
	"hash/crc32"
	"runtime"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/klauspost/compress/s2"
	"github.com/valyala/fastjson"

	"sluice.io/sluice/cmd/sluice/node"
	"sluice.io/sluice/cmd/sluice/settings"
	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/cdc/formats"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/optimize"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/stores"
	"sluice.io/sluice/internal/sys/memshare"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/tableio"
)

const (
	stageEvents     = 400_000
	stagePartitions = 4
	// stageCommit is about the number of events in a commit of a node that works through a backlog.
	stageCommit = 40_000
	// stageBlock is the number of bytes that a lower bound copies or compresses at once. It is the size of a page in bronze.
	stageBlock = 256 << 10
)

// BenchmarkStages measures each stage between Kafka and silver on the events of "sluice bench backlog", and then the whole path.
// Each stage is followed by a lower bound, which does only the unavoidable work on the same bytes. The compaction of bronze comes last,
// because a short backlog does not include it.
//
// The figures are the CPU time of the process, so they include garbage collection. The stages add up to less than the whole path,
// where they compete for the processor's caches and the collector has to scan the changes that wait between them.
func BenchmarkStages(b *testing.B) {
	s := newStages(b)
	b.Run("fetch/sluice", s.fetch)
	b.Run("fetch/copy-and-checksum", s.copyAndChecksum)
	b.Run("decode/sluice", s.decode)
	b.Run("decode/validate", s.validate)
	b.Run("bronze/sluice", s.bronze)
	b.Run("bronze/compress", s.compress)
	b.Run("silver/sluice", s.silver)
	b.Run("silver/hash-and-compress", s.hashAndCompress)
	b.Run("whole/sluice", s.whole)
	b.Run("compact-bronze/sluice", s.compact)
}

// stages holds what the benchmarks of all stages share.
type stages struct {
	memory int64
	config *config.Sink
	spares *columnar.Spares
	// records are the same events that startBroker produces.
	records []connectors.Record
}

func newStages(b *testing.B) *stages {
	defaults, err := settings.Load(settings.Sources{})
	check(b, err)
	s := &stages{memory: defaults.MemoryLimit}
	node.Prepare(s.memory)
	s.spares = columnar.NewSpares(memshare.SparePages.Of(s.memory))

	properties := map[string]string{"name": "bench", "connector.class": "LakehouseSink", "topics": ordersTopic, "cdc.format": "debezium"}
	s.config, err = config.Parse(properties, config.Defaults{LakeURL: "file://" + b.TempDir()})
	check(b, err)

	orders := backlogOrders(stagePartitions)
	now := time.Now().UnixMilli()
	for i := range int64(stageEvents) {
		r := orders.next()
		s.records = append(s.records,
			connectors.Record{Topic: r.Topic, Partition: r.Partition, Offset: i, TimestampMs: now + i/100, Key: r.Key, Value: r.Value})
	}

	// A node receives many records of one partition at a time, and their bytes are next to each other.
	for batch := range slices.Chunk(s.records, stageCommit) {
		slices.SortStableFunc(batch, func(x, y connectors.Record) int { return int(x.Partition - y.Partition) })
	}

	var next [stagePartitions]int64
	for i := range s.records {
		r := &s.records[i]
		r.Offset = next[r.Partition]
		next[r.Partition]++
		bytes := slices.Concat(r.Key, r.Value)
		r.Key, r.Value = bytes[:len(r.Key)], bytes[len(r.Key):]
	}

	return s
}

func check(b *testing.B, err error) {
	b.Helper()
	if err != nil {
		b.Fatal(err)
	}
}

// measure reports the CPU time of pass, which handles all events once. A first pass is not counted, since it also pays for the memory
// that the process gets from the system.
func measure(b *testing.B, pass func()) {
	runtime.GC()
	pass()
	start := cpuSeconds()
	for b.Loop() {
		pass()
	}
	report(b, cpuSeconds()-start)
}

func report(b *testing.B, cpuSeconds float64) {
	b.ReportMetric(0, "ns/op") // This hides the wall-clock time.
	b.ReportMetric(cpuSeconds*1e6/float64(b.N)/stageEvents, "cpu-µs/event")
}

// startBroker starts a process that serves the events until the benchmark ends.
func startBroker(b *testing.B) (broker *process, address string) {
	broker, err := spawn(b.Context(), nil, "bench", "broker-process", "backlog", strconv.Itoa(stageEvents), strconv.Itoa(stagePartitions),
		formatJSON)
	check(b, err)
	b.Cleanup(func() { _ = broker.end() })
	address, err = broker.line("ready")
	check(b, err)
	return broker, address
}

func (s *stages) fetch(b *testing.B) {
	_, address := startBroker(b)
	client, err := kafka.Dial(b.Context(), kafka.Properties{"bootstrap.servers": address}, kafka.Options{})
	check(b, err)
	defer client.Close()

	ends, err := client.AllOffsets(b.Context(), ordersTopic)
	check(b, err)
	measure(b, func() {
		for partition, offsets := range ends {
			reader := client.Read(ordersTopic, partition, 0, "")
			for next := int64(0); next < offsets.End; {
				batch, err := reader.Next(b.Context())
				check(b, err)
				next = batch.Next
			}
			reader.Close()
		}
	})
}

// eachBlock copies the keys and values into one reused buffer, and passes it to use whenever it is full.
func (s *stages) eachBlock(use func([]byte)) {
	block := make([]byte, 0, 2*stageBlock)
	for i := range s.records {
		block = append(block, s.records[i].Key...)
		block = append(block, s.records[i].Value...)
		if len(block) >= stageBlock {
			use(block)
			block = block[:0]
		}
	}

	use(block)
}

func (s *stages) copyAndChecksum(b *testing.B) {
	castagnoli := crc32.MakeTable(crc32.Castagnoli)
	measure(b, func() { s.eachBlock(func(block []byte) { crc32.Checksum(block, castagnoli) }) })
}

// decodeAll appends the changes of records to dst.
func (s *stages) decodeAll(b *testing.B, dst []connectors.Change, records []connectors.Record) []connectors.Change {
	decoder, err := formats.Default().New("debezium", cdc.OptionsOf(s.config))
	check(b, err)
	for i := range records {
		dst, err = decoder.Decode(dst, &records[i])
		if err != nil {
			b.Fatal(err)
		}
	}
	return dst
}

func (s *stages) decode(b *testing.B) {
	var changes []connectors.Change
	measure(b, func() {
		for batch := range slices.Chunk(s.records, stageCommit) {
			changes = s.decodeAll(b, changes[:0], batch)
		}
	})
}

// validate checks the JSON with a general parser, so it is a loose bound. The scanner of package cdc, which cannot be imported here,
// takes about half as long.
func (s *stages) validate(b *testing.B) {
	measure(b, func() {
		for i := range s.records {
			r := &s.records[i]
			if fastjson.ValidateBytes(r.Key) != nil || fastjson.ValidateBytes(r.Value) != nil {
				b.Fatalf("record %s is not JSON", r.EventID())
			}
		}
	})
}

func emptyLake(b *testing.B) objstore.Bucket {
	lake, err := stores.Open(b.Context(), "file://"+b.TempDir())
	check(b, err)
	return lake
}

// replay is a decoder that returns changes that were decoded before, one for each record.
type replay struct{ changes []connectors.Change }

func (r *replay) Decode(dst []connectors.Change, _ *connectors.Record) ([]connectors.Change, error) {
	dst = append(dst, r.changes[0])
	r.changes = r.changes[1:]
	return dst, nil
}

func (*replay) Recycle() bool { return true }

func (s *stages) bronze(b *testing.B) {
	changes := s.decodeAll(b, nil, s.records)
	measure(b, func() { s.writeBronze(b, emptyLake(b), changes) })
}

// writeBronze writes the table "bronze" from the records and their changes.
func (s *stages) writeBronze(b *testing.B, lake objstore.Bucket, changes []connectors.Change) {
	decoder := &replay{changes}
	appender := bronze.New(bronze.Options{
		Connector:  "bench",
		Topic:      ordersTopic,
		Interval:   time.Hour,
		MaxBytes:   s.config.CommitMaxBytes,
		Bucket:     lake,
		Path:       "bronze",
		Tables:     tableio.NewTables(nil),
		NewDecoder: func() (connectors.Decoder, error) { return decoder, nil },
		Spares:     s.spares,
		Memory:     kafka.NewBudget(memshare.Chunks.Of(s.memory)),
	})

	ctx, stop := context.WithCancel(b.Context())
	ended := make(chan error, 1)
	go func() { ended <- appender.Run(ctx) }()
	s.appendAll(b, appender)
	stop()
	<-ended
}

// appendAll passes all records to their partitions, and waits until they are committed.
func (s *stages) appendAll(b *testing.B, appender *bronze.Appender) {
	var partitions []*bronze.Partition
	for id := range int32(stagePartitions) {
		p, err := appender.Join(b.Context(), id, 1)
		check(b, err)
		p.Begin(0)
		partitions = append(partitions, p)
	}

	for rest := s.records; len(rest) > 0; {
		id := rest[0].Partition
		n := 1
		for n < len(rest) && rest[n].Partition == id {
			n++
		}
		check(b, partitions[id].Add(b.Context(), kafka.Batch{Records: rest[:n], Next: rest[n-1].Offset + 1}))
		rest = rest[n:]
	}

	for _, p := range partitions {
		check(b, p.Leave(b.Context()))
	}
}

func (s *stages) compress(b *testing.B) {
	compressed := make([]byte, s2.MaxEncodedLen(2*stageBlock))
	measure(b, func() { s.eachBlock(func(block []byte) { s2.EncodeSnappy(compressed, block) }) })
}

// compact rewrites all files of bronze into one, with the options of bronze.Compact. A running node does that to every row of a small
// file, but it starts only after 16 commit intervals.
func (s *stages) compact(b *testing.B) {
	lake := emptyLake(b)
	s.writeBronze(b, lake, s.decodeAll(b, nil, s.records))
	table, err := delta.Open(b.Context(), lake, "bronze")
	check(b, err)
	snapshot := table.Cached()
	all := optimize.Bin{Files: slices.SortedFunc(snapshot.Files(), optimize.Age)}
	measure(b, func() {
		_, err := optimize.Rewrite(b.Context(), snapshot, all, optimize.Options{Parallel: 1})
		check(b, err)
	})
}

func (s *stages) silver(b *testing.B) {
	changes := s.decodeAll(b, nil, s.records)
	measure(b, func() {
		merger, err := silver.Open(b.Context(), silver.Options{
			Bucket:    emptyLake(b),
			Path:      "silver",
			Connector: "bench",
			Config:    s.config,
			Spares:    s.spares,
			Behind:    func() bool { return true },
		})

		check(b, err)
		version := int64(0)
		for batch := range slices.Chunk(changes, stageCommit) {
			_, err := merger.Merge(b.Context(), []silver.Batch{{ProgressKey: "bronze", Version: version, Changes: batch}})
			check(b, err)
			version++
		}

		check(b, merger.Close(b.Context()))
	})
}

// hashAndCompress hashes the key of each change, and compresses the columns of the rows that each commit has to write.
func (s *stages) hashAndCompress(b *testing.B) {
	var columns [][]byte
	for batch := range slices.Chunk(s.records, stageCommit) {
		columns = append(columns, newestRows(s.decodeAll(b, nil, batch))...)
	}

	var compressed []byte
	measure(b, func() {
		for i := range s.records {
			fold.Sum(s.records[i].Key)
		}
		for _, column := range columns {
			compressed = s2.EncodeSnappy(compressed[:cap(compressed)], column)
		}
	})
}

// newestRows returns the last row of each key that is not deleted, as columns in Parquet's plain encoding.
func newestRows(changes []connectors.Change) [][]byte {
	last := map[string]int{}
	for i := range changes {
		last[string(changes[i].Record.Key)] = i
	}

	columns := make([][]byte, len(rowColumns))
	for i := range changes {
		if last[string(changes[i].Record.Key)] != i {
			continue
		}

		for k, v := range changes[i].After.Values {
			if rowColumns[k].kind == "string" {
				columns[k] = binary.LittleEndian.AppendUint32(columns[k], uint32(len(v.Str)))
				columns[k] = append(columns[k], v.Str...)
			} else {
				columns[k] = binary.LittleEndian.AppendUint64(columns[k], uint64(v.Int))
			}
		}
	}

	return columns
}

// whole runs a worker in a process of its own, as "sluice bench backlog" does.
func (s *stages) whole(b *testing.B) {
	broker, address := startBroker(b)
	j := job{What: "backlog", Broker: address, Events: stageEvents, Partitions: stagePartitions, Memory: s.memory, Format: formatJSON}
	cpu := 0.0
	for b.Loop() {
		r, err := once(b.Context(), Options{Dir: b.TempDir()}, j.What, broker, j, 0)
		check(b, err)
		cpu += r.CPU
	}
	report(b, cpu)
}
