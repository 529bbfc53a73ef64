package bronze

import (
	"bytes"
	"context"
	"sync"
	"testing"
	"testing/synctest"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/cdc/formats"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/worker/tableio"
)

func TestHugeRecordsAreDecodedInTurn(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		turn := make(chan struct{}, 1)
		appender := New(Options{
			Connector:    "c",
			Topic:        "t",
			MaxBytes:     1 << 30,
			Bucket:       mem.New("lake"),
			Path:         "bronze/t",
			Tables:       tableio.NewTables(nil),
			LargeDecodes: turn,
			NewDecoder:   func() (connectors.Decoder, error) { return formats.Default().New("debezium", cdc.Options{}) },
		})

		part, err := appender.Join(t.Context(), 0, 1)
		if err != nil {
			t.Fatal(err)
		}
		defer part.Drop()

		part.Begin(0)
		add := func(ctx context.Context, offset int64, size int) {
			record := connectors.Record{Topic: "t", Offset: offset, Value: bytes.Repeat([]byte("x"), size)}
			if err := part.Add(ctx, kafka.Batch{Records: []connectors.Record{record}, Next: offset + 1}); err != nil {
				t.Error(err)
			}
		}

		turn <- struct{}{} // a partition of another table decodes
		add(t.Context(), 0, hugeRecord-1)
		var adding sync.WaitGroup
		adding.Go(func() { add(t.Context(), 1, hugeRecord) })
		synctest.Wait()
		if next := part.Next(); next != 1 {
			t.Errorf("the next offset is %d, but only the smaller record may be decoded", next)
		}

		<-turn
		adding.Wait()
		if next := part.Next(); next != 2 || len(turn) != 0 {
			t.Errorf("after its turn the next offset is %d, and %d turns are taken", next, len(turn))
		}
	})
}
