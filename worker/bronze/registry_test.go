package bronze

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/cdc/formats"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/connectors/schemaregistry"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/optimize"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/worker/tableio"
)

// withRegistry makes decoders of Debezium's events in Avro, which ask the registry at url.
func withRegistry(url string) makeDecoder {
	all, schemas := formats.Default(), schemaregistry.New()
	err := schemas.Register(all)
	avro := config.Converter{Class: config.AvroConverter, Options: map[string]string{"schema.registry.url": url}}
	return func() (connectors.Decoder, error) {
		if err != nil {
			return nil, err
		}
		return all.New("debezium", cdc.Options{KeyConverter: avro, ValueConverter: avro})
	}
}

// smallRegistry has a key's schema as 1 and an envelope's as 2. It fails as long as down is set.
func smallRegistry(t *testing.T, down *atomic.Bool) string {
	t.Helper()
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		answer, ok := map[string]string{
			"/schemas/ids/1": `{"schema":"{\"type\":\"record\",\"name\":\"Key\",\"fields\":[{\"name\":\"id\",\"type\":\"long\"}]}"}`,
			"/schemas/ids/2": `{"schema":"{\"type\":\"record\",\"name\":\"Envelope\",\"fields\":[` +
				`{\"name\":\"after\",\"type\":[\"null\",{\"type\":\"record\",\"name\":\"Value\",\"fields\":[{\"name\":\"id\",\"type\":\"long\"}]}]},` +
				`{\"name\":\"source\",\"type\":{\"type\":\"record\",\"name\":\"Source\",\"fields\":[{\"name\":\"connector\",` +
				`\"type\":\"string\"}]}},{\"name\":\"op\",\"type\":\"string\"}]}"}`,
		}[r.URL.Path]

		switch {
		case down.Load():
			w.WriteHeader(http.StatusServiceUnavailable)
		case !ok:
			w.WriteHeader(http.StatusNotFound)
			answer = `{"error_code":40403,"message":"Schema not found"}`
		}

		_, _ = io.WriteString(w, answer)
	}))

	t.Cleanup(s.Close)
	return s.URL
}

// inserted returns a record that inserts a row, framed for the schemas of smallRegistry.
func inserted(partition int32, offset int64, id byte) connectors.Record {
	return connectors.Record{
		Topic:     "t",
		Partition: partition,
		Offset:    offset,
		Key:       []byte{0, 0, 0, 0, 1, 2 * id},
		Value:     append([]byte{0, 0, 0, 0, 2, 2, 2 * id, 10}, "mysql\x02c"...),
	}
}

func plain(partition int32, offset int64) connectors.Record {
	return connectors.Record{
		Topic:     "t",
		Partition: partition,
		Offset:    offset,
		Key:       []byte(`{"id":1}`),
		Value:     fmt.Appendf(nil, `{"after":{"id":%d},"source":{"connector":"mysql"},"op":"c"}`, offset),
	}
}

// While the registry is down its records wait, and say for what; other partitions continue, and nothing becomes a dead letter. The table is
// one of a former version, without the column that such records need; it is read, compacted or not, when the registry is gone for good.
func TestRegistryIsAway(t *testing.T) {
	t.Parallel()
	ctx, stop := context.WithCancel(t.Context())
	lake, tables := mem.New("lake"), tableio.NewTables(nil)
	old := TableOptions("t")
	old.Schema = schema.Schema{Fields: old.Schema.Fields[:colKeySchema]}
	if _, err := delta.Create(ctx, lake, "bronze/t", old); err != nil {
		t.Fatal(err)
	}

	var down atomic.Bool
	down.Store(true)
	letters := &lettersSink{m: map[string]int{}}
	a := New(Options{
		Connector:   "c",
		Topic:       "t",
		Interval:    5 * time.Millisecond,
		MaxBytes:    1 << 20,
		Bucket:      lake,
		Path:        "bronze/t",
		Tables:      tables,
		NewDecoder:  withRegistry(smallRegistry(t, &down)),
		DeadLetters: letters,
	})

	ended := make(chan error, 1)
	go func() { ended <- a.Run(ctx) }()
	join := func(id int32) *Partition {
		p, err := a.Join(ctx, id, 1)
		if err != nil {
			t.Fatal(err)
		}
		p.Begin(0)
		return p
	}

	framed, other := join(0), join(1)
	added := make(chan error, 1)
	go func() {
		added <- framed.Add(ctx, kafka.Batch{Records: []connectors.Record{plain(0, 0), inserted(0, 1, 7), inserted(0, 2, 8)}, Next: 3})
	}()
	until := func(what string, ok func() bool) {
		for begin := time.Now(); !ok(); time.Sleep(time.Millisecond) {
			if time.Since(begin) > time.Minute {
				t.Fatalf("%s: never; trouble is %q", what, a.Trouble())
			}
		}
	}

	until("the reason is reported", func() bool {
		return strings.Contains(a.Trouble(), "waiting for schema 1 (subject t-key)") && strings.Contains(a.Trouble(), "503")
	})
	if err := other.Add(ctx, kafka.Batch{Records: []connectors.Record{plain(1, 0)}, Next: 1}); err != nil {
		t.Fatal(err)
	}

	until("another partition continues, and earlier records are committed",
		func() bool { return other.Committed() == 1 && framed.Committed() == 1 })
	down.Store(false)
	if err := errors.Join(<-added, framed.Leave(ctx), other.Leave(ctx)); err != nil {
		t.Fatal(err)
	}
	if len(letters.m) > 0 || a.Trouble() != "" {
		t.Errorf("dead letters %v, trouble %q", letters.m, a.Trouble())
	}

	stop()
	if err := <-ended; err != nil {
		t.Fatal(err)
	}
	table, err := delta.Open(t.Context(), lake, "bronze/t")
	if err != nil {
		t.Fatal(err)
	}

	for _, compacted := range []bool{false, true} {
		if compacted {
			if _, err := optimize.Run(t.Context(), table, optimize.Options{}); err != nil {
				t.Fatal(err)
			}
		}
		s, err := table.Snapshot(t.Context())
		if err != nil {
			t.Fatal(err)
		}

		dec, err := withRegistry("http://127.0.0.1:1")()
		if err != nil {
			t.Fatal(err)
		}
		b, err := OpenBacklog(t.Context(), table, dec, BacklogOptions{After: -1, Upto: s.Version})
		if err != nil {
			t.Fatal(err)
		}

		ids := map[int64]int{}
		for {
			changes, _, _, err := b.Next()
			if errors.Is(err, io.EOF) {
				break
			}
			if err != nil {
				t.Fatal(err)
			}

			for _, c := range changes {
				ids[c.After.Get("id").Int]++
				if c.Key.IsZero() {
					t.Errorf("%s has no key", c.Record.EventID())
				}
			}
		}

		b.Close()
		if fmt.Sprint(ids) != "map[0:2 7:1 8:1]" {
			t.Errorf("compacted %v: rows by id %v", compacted, ids)
		}
	}
}

// A record that waited for its schema continues even if other topics have taken all the memory: the appender holds nothing that it could
// cut to make room.
func TestWaitsWithoutMemory(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()

	others := kafka.NewBudget(1 << 20)
	others.Add(others.Limit())
	a := New(Options{
		Connector:   "c",
		Topic:       "t",
		Interval:    5 * time.Millisecond,
		MaxBytes:    1 << 20,
		Bucket:      mem.New("lake"),
		Path:        "bronze/t",
		Tables:      tableio.NewTables(nil),
		NewDecoder:  withRegistry(smallRegistry(t, new(atomic.Bool))),
		DeadLetters: &lettersSink{m: map[string]int{}},
		ChangeCache: unpackingCache{keep(true)},
		Memory:      others,
	})

	ended := make(chan error, 1)
	running, stop := context.WithCancel(t.Context())
	go func() { ended <- a.Run(running) }()
	p, err := a.Join(ctx, 0, 1)
	if err != nil {
		t.Fatal(err)
	}

	p.Begin(0)
	if err := errors.Join(p.Add(ctx, kafka.Batch{Records: []connectors.Record{inserted(0, 0, 7)}, Next: 1}), p.Leave(ctx)); err != nil {
		t.Error(err)
	}
	stop()
	if err := <-ended; err != nil {
		t.Error(err)
	}
}

// Bronze needs both schemas of a record, also where one of them was known and the other one had to be waited for.
func TestSchemasOfRecordThatWaited(t *testing.T) {
	t.Parallel()
	dec, err := withRegistry(smallRegistry(t, new(atomic.Bool)))()
	if err != nil {
		t.Fatal(err)
	}

	plainKey, framedKey := inserted(0, 0, 7), inserted(0, 1, 8)
	plainKey.Key = []byte(`{"id":7}`)
	for _, rec := range []*connectors.Record{&plainKey, &framedKey} {
		if _, err := decodeAwaited(t, dec, nil, rec); err != nil {
			t.Fatal(err)
		}
	}

	if s := framedKey.Schemas; s == nil || !strings.Contains(s.Key, "Key") || !strings.Contains(s.Value, "Envelope") {
		t.Errorf("the record has the schemas %+v", s)
	}
}

// hasty is a decoder that takes a registry's first word for a missing schema.
type hasty struct {
	connectors.Decoder
	connectors.Rebuilder
}

func hastily(makeOne makeDecoder) makeDecoder {
	return func() (connectors.Decoder, error) {
		d, err := makeOne()
		r, _ := d.(connectors.Rebuilder)
		return hasty{d, r}, err
	}
}

func (h hasty) Decode(dst []connectors.Change, rec *connectors.Record) ([]connectors.Change, error) {
	return (&reader{dec: h.Decoder}).awaited(dst, rec)
}

// A record whose schema the registry does not have is a dead letter that names it, and the stream continues.
func TestUnknownSchemaIsLetter(t *testing.T) {
	t.Parallel()
	dec, err := hastily(withRegistry(smallRegistry(t, new(atomic.Bool))))()
	if err != nil {
		t.Fatal(err)
	}

	rec := inserted(0, 0, 7)
	rec.Value[4] = 9
	_, err = decodeAwaited(t, dec, nil, &rec)
	if d, ok := connectors.IsPoison(err); !ok || !strings.Contains(d.Reason, "schema 9 (subject t-value) does not exist") {
		t.Error(err)
	}

	next := inserted(0, 1, 8)
	if cs, err := decodeAwaited(t, dec, nil, &next); err != nil || cs[0].After.Get("id").Int != 8 {
		t.Errorf("%v, %v", cs, err)
	}
}

// What the registry did not know becomes a row of silver once it is known and bronze is read again.
func TestUnknownSchemaComesBack(t *testing.T) {
	t.Parallel()
	var known atomic.Bool
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if !known.Load() {
			w.WriteHeader(http.StatusNotFound)
			_, _ = io.WriteString(w, `{"error_code":40403,"message":"Schema not found"}`)
			return
		}

		_, _ = io.WriteString(w, `{"schema":"{\"type\":\"record\",\"name\":\"Envelope\",\"fields\":[{\"name\":\"after\",`+
			`\"type\":{\"type\":\"record\",\"name\":\"Value\",`+
			`\"fields\":[{\"name\":\"id\",\"type\":\"long\"}]}},`+
			`{\"name\":\"source\",\"type\":{\"type\":\"record\",\"name\":\"Source\",\"fields\":[{\"name\":\"connector\",\"type\":\"string\"}]}},`+
			`{\"name\":\"op\",\"type\":\"string\"}]}"}`)
	}))

	t.Cleanup(s.Close)
	framed := connectors.Record{Topic: "t", Offset: 1, Key: []byte(`{"id":7}`), Value: append([]byte{0, 0, 0, 0, 3, 14, 10}, "mysql\x02c"...)}
	for _, c := range []struct {
		url  string
		want int
	}{{s.URL, 2}, {"http://127.0.0.1:1", 2}, {s.URL, 3}} { // still unknown; nobody answers; known by now
		known.Store(false)
		read := func() (connectors.Decoder, error) {
			known.Store(c.want == 3)
			return withRegistry(c.url)()
		}
		got := throughBronze(t, hastily(withRegistry(s.URL)), read, []connectors.Record{plain(0, 0), framed, plain(0, 2)})
		if len(got) != c.want {
			t.Errorf("%s: %d changes, want %d", c.url, len(got), c.want)
		}
	}
}
