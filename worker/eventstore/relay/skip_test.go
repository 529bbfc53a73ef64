package relay

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/cdc/outbox"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/eventmodel"
	"sluice.io/sluice/connectors/eventmodel/ask"
	"sluice.io/sluice/internal/notice"
)

// TestRowsBeforeABadOne checks that a batch is stored up to its first bad row, whoever refuses that and however slow the other
// aggregates are, and that a skip leaves out that row and its repeats only.
func TestRowsBeforeABadOne(t *testing.T) {
	t.Parallel()
	for name, bad := range map[string]string{"the relay refuses it": "B x Noted [1]", "the store refuses it": "B x Refused {}"} {
		var records []connectors.Record
		for i, text := range []string{"A a1 Noted {}", "B b1 Noted {}", "A a2 Noted {}", bad, "B b2 Noted {}", bad, "B y Refused {}"} {
			f := strings.Fields(text)
			records = append(records, connectors.Record{
				Topic:   "outbox.event.order",
				Offset:  int64(i),
				Key:     []byte(f[0]),
				Value:   []byte(f[3]),
				Headers: []connectors.Header{{Key: "id", Value: []byte(f[1])}, {Key: "type", Value: []byte(f[2])}},
			})
		}

		for _, c := range []struct {
			skip    []int64
			stops   int64
			want    string
			notices int
		}{{nil, 3, "a1 a2 b1", 0}, {[]int64{1, 3}, 6, "a1 a2 b1 b2", 1}} {
			var mu sync.Mutex
			var stored []string
			var reporter notice.List
			reached := make(chan struct{}) // A waits until B has come as far as it can
			goOn := sync.OnceFunc(func() { close(reached) })
			router, err := outbox.New(cdc.Options{})
			if err != nil {
				t.Fatal(err)
			}

			o := Options{
				Store:   "shop",
				Topic:   "outbox.event.order",
				Router:  router,
				Notices: &reporter,
				Logger:  slog.New(slog.DiscardHandler),
				Trouble: func(string) {},
				Ask: func(ctx context.Context, q *ask.Request) (*ask.Answer, error) {
					switch {
					case !q.Writes():
						return &ask.Answer{}, nil
					case q.Events[0].Type == "Refused":
						defer goOn()
						return nil, ask.Faultf(ask.Invalid, "no such event")
					case q.ID == "A" && strings.Contains(bad, "Refused"):
						<-reached
					}

					mu.Lock()
					defer mu.Unlock()
					stored = append(stored, q.Key)
					return &ask.Answer{}, ctx.Err()
				},
			}

			for _, offset := range c.skip {
				o.Skip = append(o.Skip, config.OutboxRow{Topic: o.Topic, Offset: offset})
			}
			stop, ok := errors.AsType[*badRow](newRelay(o).hand(t.Context(), records))
			slices.Sort(stored)
			if got := strings.Join(stored, " "); !ok || stop.offset != c.stops || got != c.want || len(reporter.All()) != c.notices {
				t.Errorf("%s, skipping %v: stops at %+v, has stored %q, with the notices %v", name, c.skip, stop, got, reporter.All())
			}
		}
	}
}

// TestRowOfAnEarlierRelease checks that a row is not stored again if the store has it under its column event_id.
func TestRowOfAnEarlierRelease(t *testing.T) {
	t.Parallel()
	router, err := outbox.New(cdc.Options{})
	if err != nil {
		t.Fatal(err)
	}

	r := newRelay(Options{
		Topic:  "outbox.event.order",
		Router: router,
		Ask: func(_ context.Context, q *ask.Request) (*ask.Answer, error) {
			if q.Writes() {
				return nil, ask.Faultf(ask.Invalid, "it is stored twice")
			}
			return &ask.Answer{
				Version: 1,
				Events:  []eventmodel.Event{{ID: eventmodel.NewCommandID("order", "A", "u-1").EventID(0), Version: 1}},
			}, nil
		},
	})

	err = r.hand(t.Context(), []connectors.Record{{
		Key: []byte("A"),
		Headers: []connectors.Header{{Key: "id", Value: []byte("1")},
			{Key: "type", Value: []byte("Noted")}, {Key: "event_id", Value: []byte("u-1")}},
	}})
	if err != nil {
		t.Error(err)
	}
}

func TestLostRowsNeedAttention(t *testing.T) {
	t.Parallel()
	var reporter notice.List
	newRelay(Options{Store: "shop", Topic: "outbox", Notices: &reporter, Logger: slog.New(slog.DiscardHandler)}).lost(3, 8)
	all := reporter.All()
	if len(all) != 1 || !all[0].NeedsAttention() || all[0].Count != 5 || !strings.HasSuffix(all[0].Repair, "--dismiss outbox-rows-lost") {
		t.Errorf("the notices are %+v, want one about five rows that the operator can end", all)
	}
}
