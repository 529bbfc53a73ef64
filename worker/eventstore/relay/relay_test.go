package relay

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/cdc/formats"
	"sluice.io/sluice/connectors/eventmodel/ask"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/worker/eventstore/aggregate"
	"sluice.io/sluice/worker/eventstore/aggregate/snapshotstore"
)

// TestOnceAndInOrder runs two relays for the same rows. Both are killed repeatedly at any point, answers of the store
// are lost from time to time, and Debezium repeats rows. Each row must result in one event, in the order of the rows.
func TestOnceAndInOrder(t *testing.T) {
	b := broker.Start(t)
	const outbox, customers, each = "outbox.event.customer", 4, 24
	b.Topic("events.crm", 1)
	b.Topic(outbox, 1)
	client, err := kafka.Dial(t.Context(), kafka.Properties{"bootstrap.servers": b.Servers()}, kafka.Options{})
	if err != nil {
		t.Fatal(err)
	}

	t.Cleanup(client.Close)
	log := slog.New(slog.DiscardHandler)
	owner := aggregate.New(aggregate.Options{
		Store:     "crm",
		Client:    client,
		Topic:     "events.crm",
		Producer:  "t",
		Behind:    10,
		Snapshots: snapshotstore.New(mem.New("lake"), "shelf", "topic", log),
	})

	ctx, stop := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	defer wg.Wait()
	defer stop()

	wg.Go(func() {
		if err := owner.Run(ctx); err != nil {
			t.Error(err)
		}
	})

	rows := func(from, to int) {
		for i := from; i < to; i++ {
			r := broker.Rec(outbox, 0, fmt.Sprint("C", i%customers), fmt.Sprintf(`{"n": %d}`, i))
			r.Headers = []kgo.RecordHeader{{Key: "id", Value: fmt.Append(nil, "row", i)}, {Key: "eventType", Value: []byte("Noted")}}
			b.Put(r)
		}
	}

	relays := func(ctx context.Context) {
		o := Options{
			Store:   "crm",
			Client:  client,
			Topic:   outbox,
			Group:   "connect-crm",
			Logger:  log,
			Trouble: func(string) {},
			Wrote:   func(int64) {},
			Ask: func(ctx context.Context, q *ask.Request) (*ask.Answer, error) {
				q.Again = q.Key != ""
				a, err := owner.Do(ctx, q)
				if q.Writes() && rand.IntN(10) == 0 {
					return nil, ask.Faultf(ask.Doubt, "the answer is lost")
				}
				return a, err
			},
		}

		// Each run lives a little longer than the last, so that one gets through however slow the machine is.
		for least := 10; ctx.Err() == nil; least += 10 {
			var err error
			o.Router, err = formats.Default().New("outbox", cdc.Options{})
			if err == nil {
				o.Decoder, err = formats.Default().New("auto", cdc.Options{})
			}
			if err != nil {
				t.Error(err)
				return
			}

			life, kill := context.WithTimeout(ctx, time.Duration(least+rand.IntN(150))*time.Millisecond)
			if err := Run(life, o); err != nil && life.Err() == nil {
				t.Error(err)
			}
			kill()
		}
	}

	for range 2 {
		wg.Go(func() { relays(ctx) })
	}

	const half = customers * each / 2
	rows(0, half)
	rows(half/2, half) // Debezium was started again
	rows(half, 2*half)
	rows(0, 2*half)
	end := b.PartitionInfo(outbox, 0).HighWatermark
	for at := int64(0); at < end; time.Sleep(5 * time.Millisecond) {
		at, err = client.GroupOffset(ctx, "connect-crm", outbox, 0, "")
		if err != nil && !errors.Is(err, sarama.ErrGroupIDNotFound) { // the group exists after the first commit
			t.Fatal(err)
		}
	}

	for c := range customers {
		a, err := owner.Do(ctx, &ask.Request{Store: "crm", Type: "customer", ID: fmt.Sprint("C", c), From: 1, Limit: 10 * each})
		if err != nil {
			t.Fatal(err)
		}

		for i, e := range a.Events {
			var data struct{ N int }
			if err := json.Unmarshal(e.Data, &data); err != nil || data.N != i*customers+c {
				t.Fatalf("event %d of customer %d is row %d, %v; want %d", i+1, c, data.N, err, i*customers+c)
			}
		}

		if len(a.Events) != each {
			t.Errorf("customer %d has %d events, want %d", c, len(a.Events), each)
		}
	}
}
