package bronze

import (
	"context"
	"errors"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/cdc/events"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/worker/tableio"
)

// TestEventsOfOneRequestComeTogether: however small commits are, none ends between records of one time.
func TestEventsOfOneRequestComeTogether(t *testing.T) {
	ctx, stop := context.WithCancel(t.Context())
	lake := mem.New("lake")
	a := New(Options{
		Connector:  "crm",
		Topic:      "events.crm",
		Interval:   time.Minute,
		MaxBytes:   1000,
		Whole:      true,
		Bucket:     lake,
		Path:       "bronze",
		Tables:     tableio.NewTables(nil),
		NewDecoder: func() (connectors.Decoder, error) { return events.New(cdc.Options{}) },
	})

	ended := make(chan error, 1)
	go func() { ended <- a.Run(ctx) }()
	p, err := a.Join(ctx, 0, 1)
	if err != nil {
		t.Fatal(err)
	}

	p.Begin(0)
	records := make([]connectors.Record, 3000)
	for i := range records {
		records[i] = connectors.Record{Topic: "events.crm", Offset: int64(i), TimestampMs: int64(1_790_000_000_000 + i/5)}
	}

	if err := p.Add(ctx, kafka.Batch{Records: records, Next: int64(len(records))}); err != nil {
		t.Fatal(err)
	}
	if err := p.Leave(ctx); err != nil {
		t.Fatal(err)
	}

	stop()
	if err := <-ended; err != nil {
		t.Fatal(err)
	}
	table, err := delta.Open(t.Context(), lake, "bronze")
	if err != nil {
		t.Fatal(err)
	}

	for v := int64(1); ; v++ {
		s, err := table.SnapshotAt(t.Context(), v)
		if errors.Is(err, delta.ErrVersionNotFound) {
			if v < 10 {
				t.Errorf("there were only %d commits", v-1)
			}
			return
		}

		if err != nil {
			t.Fatal(err)
		}
		if next := Offsets(s, "crm", "events.crm")[0]; next%5 != 0 {
			t.Errorf("version %d ends at offset %d, inside a request", v, next)
		}
	}
}
