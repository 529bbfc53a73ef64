package bronze

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"runtime"
	"sync"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/cdc/formats"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/privacy/bans"
	"sluice.io/sluice/worker/tableio"
)

// Bans that were stored must go on matching: neither their format nor their hashes may change.
func TestStoredBans(t *testing.T) {
	const stored = `{"version":1,"keys":[{"key":3940930948422477793,"table":"t","until_ms":1000}],"events":[18377671912205722935]}`
	keyed := &connectors.Record{Key: []byte(`{"id":7}`), Value: []byte("v"), TimestampMs: 5000}
	change := func(ms int64, table, after string) *connectors.Change {
		return &connectors.Change{
			SourceTsNs: ms * 1e6,
			Source:     &connectors.Source{Table: table},
			Position:   "p",
			OpText:     "u",
			Raw:        connectors.Raw{After: after},
		}
	}

	loose := &connectors.Record{Value: []byte("sent once")}
	made, lake := bans.New(), mem.New(t.Name())
	made.BanKey(keyed.Key, "t", time.UnixMilli(1000))
	made.BanEvent(bans.Fingerprint(loose, change(0, "t", `{"id":8}`)))
	if err := made.Save(t.Context(), lake, "db", "1"); err != nil {
		t.Fatal(err)
	}
	if text, err := lake.Get(t.Context(), "_sluice/erased/db/1.json"); string(text) != stored {
		t.Fatalf("%s, %v", text, err)
	}

	if none := expect.Must(bans.Load(t.Context(), lake, "d")); none != nil {
		t.Fatalf("another topic has bans: %v", none)
	}
	banned, err := bans.Load(t.Context(), lake, "db")
	if err != nil {
		t.Fatal(err)
	}

	resent := &connectors.Record{Value: []byte("sent again")}
	for i, c := range []struct {
		r    *connectors.Record
		c    *connectors.Change
		want bool
	}{
		{keyed, change(1000, "t", "x"), true},
		{keyed, change(1001, "t", "x"), false},
		{keyed, change(1000, "other", "x"), false},
		{keyed, change(0, "t", "x"), false}, // the record's time counts
		{resent, change(0, "t", `{"id":8}`), true},
		{resent, change(0, "t", `{"id":9}`), false},
	} {
		if got := banned.Has(c.r, c.c); got != c.want {
			t.Errorf("case %d: %v", i, got)
		}
	}
}

// Retention stops at the first file that is too young, or has a record that is not merged.
func TestExpireKeepsWhatIsNeeded(t *testing.T) {
	lake := mem.New(t.Name())
	tables := tableio.NewTables(nil)
	a := New(Options{
		Connector:  "c",
		Topic:      "db",
		Interval:   time.Millisecond,
		MaxBytes:   1 << 20,
		Bucket:     lake,
		Path:       "b",
		Tables:     tables,
		NewDecoder: func() (connectors.Decoder, error) { return formats.Default().New("debezium", cdc.Options{}) },
	})

	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { _ = a.Run(ctx) })
	defer func() { stop(); running.Wait() }()

	for offset := range int64(3) {
		p, err := a.Join(ctx, 0, 1)
		if err == nil {
			p.Begin(0)
			r := connectors.Record{Topic: "db", Offset: offset, Key: fmt.Appendf(nil, `{"id":%d}`, offset)}
			err = errors.Join(p.Add(ctx, kafka.Batch{Records: []connectors.Record{r}, Next: offset + 1}), p.Leave(ctx))
		}

		if err != nil {
			t.Fatal(err)
		}
		for ms := time.Now().UnixMilli(); time.Now().UnixMilli() == ms; { // files are ordered by their times
			runtime.Gosched()
		}
	}

	table, later := tables.Opened(lake, "b"), time.Now().Add(time.Hour)
	for _, c := range []struct {
		before               time.Time
		merged, rows, begins int64
	}{{time.Now().Add(-time.Hour), 3, 0, 0}, {later, 0, 0, 0}, {later, 2, 2, 2}, {later, 2, 0, 2}, {later, 3, 1, 3}} {
		n, err := Expire(ctx, table.Cached(), "db", c.before, map[int32]int64{0: c.merged})
		if begins := Begins(table.Cached(), "db"); err != nil || n != c.rows || begins[0] != c.begins {
			t.Fatalf("%+v: %d rows, begins %v, %v", c, n, begins, err)
		}
	}

	if next := Offsets(table.Cached(), "c", "db"); !maps.Equal(next, map[int32]int64{0: 3}) {
		t.Errorf("the progress is %v", next)
	}
}
