package bronze

import (
	"context"
	"errors"
	"iter"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/cdc/formats"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/privacy/bans"
	"sluice.io/sluice/worker/tableio"
)

// unlistedBans is a bucket whose permissions cover the tables, but not the bans.
type unlistedBans struct{ objstore.Bucket }

func (b unlistedBans) List(ctx context.Context, prefix, after string) iter.Seq2[objstore.Info, error] {
	if strings.HasPrefix(prefix, "_sluice/") {
		return func(yield func(objstore.Info, error) bool) { yield(objstore.Info{}, objstore.ErrPermission) }
	}
	return b.Bucket.List(ctx, prefix, after)
}

func TestPartitionDoesNotStartUnlessItCanListTheBans(t *testing.T) {
	a := New(Options{
		Connector:  "c",
		Topic:      "db",
		Interval:   time.Hour,
		MaxBytes:   1 << 20,
		Bucket:     unlistedBans{mem.New("lake")},
		Path:       "b",
		Tables:     tableio.NewTables(nil),
		NewDecoder: func() (connectors.Decoder, error) { return formats.Default().New("debezium", cdc.Options{}) },
	})

	_, err := a.Join(t.Context(), 0, 1)
	if !errors.Is(err, objstore.ErrPermission) {
		t.Fatalf("got %v, want a permission error", err)
	}
	for _, want := range []string{"mem://lake/_sluice/erased/db/", "s3:ListBucket"} {
		if !strings.Contains(err.Error(), want) {
			t.Errorf("the error does not mention %s: %v", want, err)
		}
	}
}

func TestDamagedBansAreAnError(t *testing.T) {
	for _, stored := range []string{`{"version":1,"keys":7}`, `{"version":2}`} {
		lake := mem.New("lake")
		if err := lake.Put(t.Context(), "_sluice/erased/db/1.json", []byte(stored)); err != nil {
			t.Fatal(err)
		}
		if _, err := bans.Load(t.Context(), lake, "db"); err == nil || !strings.Contains(err.Error(), "_sluice/erased/db/1.json") {
			t.Errorf("%s: %v", stored, err)
		}
	}
}

func TestAnErasedRecordLeavesOnlyItsPlace(t *testing.T) {
	simulate(t, func(t *testing.T, lake objstore.Bucket) {
		erased := bans.New()
		erased.BanKey([]byte("k3"), "", time.Now())
		must(t, erased.Save(t.Context(), lake, testTopic, "e"))

		direct := startWithOutput(t, lake, Receipt{}, func(o *Options) { o.Path = "offsets" })
		direct.commit(records(1, 2, 4)...)
		direct.wantAnnounced("rows [1@2]", "mirror shop.t map[1:4]")

		// A reset also leaves out the rows that silver has erased.
		n := startNode(t, lake, decodingWith(decoderFunc(func(dst []connectors.Change, r *connectors.Record) ([]connectors.Change, error) {
			for row := range strings.FieldsSeq(string(r.Value)) {
				raw := connectors.Raw{After: row, Complete: true}
				dst = append(dst, connectors.Change{Kind: connectors.RowChange, Record: r, OpText: "c", Raw: raw})
			}
			return dst, nil
		})))

		p := n.join(1)
		p.isErased = func(c *connectors.Change) bool { return c.Raw.After == "gone" }
		n.add(p, record(1, 3, "a"), record(1, 4, "gone"), record(1, 5, "a b"))
		expect.Error(t, p.Add(t.Context(), batchOf(record(1, 6, "a gone"))), "has the changes of an erased row and of others")
		must(t, p.Leave(t.Context()))

		got := selectRows(t, lake, " ", "topic", "partition", "offset", "operation", "kafka_key", "kafka_value")
		expect.Equal(t, got, []string{"shop.t 1 3 erased NULL NULL", "shop.t 1 4 erased NULL NULL", "shop.t 1 5 c k5 a b"})
	})
}
