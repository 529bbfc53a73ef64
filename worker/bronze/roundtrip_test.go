package bronze

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/cdc/formats"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/testkit"
	"sluice.io/sluice/internal/testkit/streams"
	"sluice.io/sluice/worker/packed"
	"sluice.io/sluice/worker/tableio"
)

// makeDecoder returns a new decoder.
type makeDecoder func() (connectors.Decoder, error)

func ofFormat(format string) makeDecoder {
	return func() (connectors.Decoder, error) { return formats.Default().New(format, cdc.Options{}) }
}

// throughBronze appends records of one topic partition, decoded by write, and reads the changes of the table by read.
func throughBronze(t *testing.T, write, read makeDecoder, records []connectors.Record) []connectors.Change {
	t.Helper()
	return changesOf(t, bronzeOf(t, write, nil, records), read)
}

// bronzeOf returns a table with the records of one topic partition.
func bronzeOf(t *testing.T, write makeDecoder, cache ChangeCache, records []connectors.Record) *delta.Table {
	t.Helper()
	ctx, stop := context.WithCancel(context.Background())
	b := mem.New("lake")
	o := Options{
		Connector:   "c",
		Topic:       records[0].Topic,
		Interval:    1e7,
		MaxBytes:    1 << 30,
		Bucket:      b,
		Path:        "bronze/t",
		Tables:      tableio.NewTables(nil),
		NewDecoder:  write,
		ChangeCache: cache,
		DeadLetters: &lettersSink{m: map[string]int{}},
	}

	a := New(o)
	ended := make(chan error, 1)
	go func() { ended <- a.Run(ctx) }()
	p, err := a.Join(ctx, records[0].Partition, 1)
	if err != nil {
		t.Fatal(err)
	}

	p.Begin(records[0].Offset)
	if err := p.Add(ctx, kafka.Batch{Records: records, Next: records[len(records)-1].Offset + 1}); err != nil {
		t.Fatal(err)
	}
	if err := p.Leave(ctx); err != nil {
		t.Fatal(err)
	}

	stop()
	if err := <-ended; err != nil {
		t.Fatal(err)
	}
	table, err := delta.Open(context.Background(), b, "bronze/t")
	if err != nil {
		t.Fatal(err)
	}
	return table
}

// packsOf is like changesOf, but returns packs.
func packsOf(t *testing.T, table *delta.Table, read makeDecoder) []*packed.Pack {
	t.Helper()
	dec, err := read()
	if err != nil {
		t.Fatal(err)
	}

	packer := packed.Packer{Strip: true}
	for v := int64(1); v <= table.Cached().Version; v++ {
		if _, err := PackVersion(t.Context(), table, v, dec, &packer, PackOptions{}); err != nil {
			t.Fatal(err)
		}
	}

	return packer.Take()
}

// changesOf reads all versions of a table.
func changesOf(t *testing.T, table *delta.Table, read makeDecoder) []connectors.Change {
	t.Helper()
	dec, err := read()
	if err != nil {
		t.Fatal(err)
	}

	var out []connectors.Change
	s, _ := table.Snapshot(context.Background())
	for v := int64(1); v <= s.Version; v++ {
		pieces, _, err := ReadVersion(context.Background(), table, v, dec, ReadOptions{})
		if err != nil {
			t.Fatal(err)
		}
		for _, piece := range pieces {
			out = append(out, piece...)
		}
	}

	return out
}

// sameChanges compares the changes decoded from records with those decoded from their rows.
func sameChanges(t *testing.T, write, read makeDecoder, records []connectors.Record) (n int) {
	t.Helper()
	dec, err := write()
	if err != nil {
		t.Fatal(err)
	}

	var want []connectors.Change
	for i := range records {
		out, err := decodeAwaited(t, dec, want, &records[i])
		records[i].Schemas = nil // which the appender's decoder has to find itself
		if err == nil {
			want = out
		}
	}

	cache := &packCache{}
	table := bronzeOf(t, write, cache, records)
	got := changesOf(t, table, read)
	if len(got) != len(want) {
		t.Fatalf("%s: %d changes come back of %d", records[0].Topic, len(got), len(want))
	}
	wantPacked(t, cache.packs, want, got)
	wantPacked(t, packsOf(t, table, read), got, got)

	for i := range want {
		a, b := want[i], got[i]
		if a.Record.EventID() != b.Record.EventID() || a.Record.TimestampMs != b.Record.TimestampMs ||
			string(a.Record.Key) != string(b.Record.Key) ||
			!reflect.DeepEqual(a.Record.Headers, b.Record.Headers) {
			t.Fatalf("record %s came back as %s", a.Record.EventID(), b.Record.EventID())
		}
		value := string(b.Record.WholeValue())
		a.Record, b.Record = nil, nil

		// A text "null" and no text are the same to every reader of a change; Complete says how bronze kept it.
		a.Raw.Complete, b.Raw.Complete = false, false
		if !reflect.DeepEqual(a, b) {
			t.Fatalf("%s: the change came back different\nwas %s\nis  %s\nfrom %s", want[i].Record.EventID(), show(a), show(b), value)
		}
	}

	return len(want)
}

// decodeAwaited decodes a record, and waits for what it needs.
func decodeAwaited(t *testing.T, dec connectors.Decoder, dst []connectors.Change, rec *connectors.Record) ([]connectors.Change, error) {
	t.Helper()
	for {
		out, err := dec.Decode(dst, rec)
		missing, ok := errors.AsType[connectors.Awaited](err)
		if !ok {
			return out, err
		}
		if err = missing.Await(t.Context(), func(string) {}); err != nil {
			t.Fatal(err)
		}
	}
}

func show(c connectors.Change) string { return fmt.Sprintf("%+v source %+v", c, c.Source) }

func TestStreamsComeBack(t *testing.T) {
	for _, name := range streams.Names {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := streams.Load(t, name)
			write, read := ofFormat("debezium"), ofFormat("debezium")
			if name == "pg-avro" { // bronze is read without the registry
				write, read = withRegistry(streams.Registry(t, name)), withRegistry("http://127.0.0.1:1")
			}

			byPartition := map[string][]connectors.Record{}
			for _, r := range s.Records {
				x := connectors.Record{Topic: r.Topic, Partition: r.Partition, Offset: r.Offset, TimestampMs: r.TimestampMs, Key: r.Key, Value: r.Value}
				for _, h := range r.Headers {
					x.Headers = append(x.Headers, connectors.Header{Key: h.Name, Value: h.Value})
				}
				k := fmt.Sprintf("%s-%d", r.Topic, r.Partition)
				byPartition[k] = append(byPartition[k], x)
			}

			n := 0
			for _, records := range byPartition {
				n += sameChanges(t, write, read, records)
			}
			t.Logf("%d changes", n)
		})
	}
}

// Every sample event, of every format, comes back as it was decoded.
func TestSamplesComeBack(t *testing.T) {
	t.Parallel()
	dir := testkit.Data(t, "samples")
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}

	n := 0
	for _, e := range entries {
		name, ok := strings.CutSuffix(e.Name(), ".json")
		if !ok {
			continue
		}
		text, err := os.ReadFile(filepath.Join(dir, e.Name()))
		if err != nil {
			t.Fatal(err)
		}

		var f struct {
			Topic      string
			Key, Value json.RawMessage
			ValueRaw   *string `json:"value_raw"`
		}
		if err := json.Unmarshal(text, &f); err != nil || (len(f.Value) == 0 && f.ValueRaw == nil) {
			continue
		}

		r := connectors.Record{Topic: "samples." + name, Offset: 7, TimestampMs: 1773480413500, Key: f.Key, Value: f.Value}
		if string(f.Key) == "null" {
			r.Key = nil
		}
		if string(f.Value) == "null" {
			r.Value = nil
		}
		if f.ValueRaw != nil {
			r.Value = []byte(*f.ValueRaw)
		}

		again := r // It is decoded with what the decoder has kept of the first, and packed as an entry.
		again.Offset++
		n += sameChanges(t, ofFormat("auto"), ofFormat("auto"), []connectors.Record{r, again})
	}

	if n < 20 {
		t.Errorf("only %d changes", n)
	}
}
