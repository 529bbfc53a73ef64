package pipe

import (
	"context"
	"errors"
	"reflect"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/cluster"
)

// open returns a Hub whose sinks read the topic t, and a Writer for which the topics t and unread are open.
func open(t *testing.T, sinks ...string) (*Hub, *Writer) {
	var all []cluster.Connector
	for _, name := range sinks {
		all = append(all, cluster.Connector{Name: name, Config: map[string]string{"connector.class": "LakehouseSink", "topics": "t"}})
	}
	h := New(Options{Connectors: func() []cluster.Connector { return all }, Defaults: config.Defaults{LakeURL: "mem://lake"}})
	w := h.Writer(func(Target, time.Time) error { return nil })
	t.Cleanup(w.Close)
	must(t, errors.Join(w.Open("t"), w.Open("unread")))
	return h, w
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func expectHeld(t *testing.T, err error, by Target) {
	t.Helper()
	if held, ok := errors.AsType[*BlockedError](err); !ok || held.Target != by {
		t.Fatalf("got %v, want an error that names %v", err, by)
	}
}

func TestSyncWaitsForEverySink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, w := open(t, "one", "two")
		must(t, w.Add(t.Context(), "t", connectors.Record{Key: []byte("k")}))
		must(t, w.Add(t.Context(), "unread", connectors.Record{}))
		synced := make(chan Tables, 1)
		go func() {
			tables, _ := w.Sync(t.Context())
			synced <- tables
		}()

		for sink, offset := range map[string]int64{"one": 0, "two": 40} {
			synctest.Wait()
			if len(synced) > 0 {
				t.Fatalf("Sync has not waited for sink %s", sink)
			}

			r := h.Read(Target{sink, "t"}, offset)
			b, _, err := r.Next(t.Context())
			must(t, err)
			if len(b.Records) != 1 || b.Records[0].Offset != offset || b.Records[0].Value != nil {
				t.Fatalf("sink %s got %+v", sink, b)
			}
			_, barrier, err := r.Next(t.Context())
			must(t, err)
			r.Acknowledge(barrier, sink, b.Next, 0)
		}

		want := Tables{"t": {{Sink: "one", ID: "one", End: 1}, {Sink: "two", ID: "two", End: 41}}, "unread": {}}
		if got := <-synced; !reflect.DeepEqual(got, want) {
			t.Errorf("got %+v", got)
		}
	})
}

func TestNothingFollowsTheRecordsOfAClosedReader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, w := open(t, "lake")
		table := Target{"lake", "t"}
		r := h.Read(table, 0)
		must(t, w.Add(t.Context(), "t", connectors.Record{}))
		_, _, err := r.Next(t.Context())
		must(t, err)
		must(t, w.Add(t.Context(), "t", connectors.Record{}))
		r.Close()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()

		if b, _, err := h.Read(table, 0).Next(ctx); err == nil {
			t.Errorf("the next reader got %+v", b)
		}
		_, err = w.Sync(t.Context())
		expectHeld(t, err, table)
	})
}

func TestBlockedWriterEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, w := open(t, "lake")
		must(t, w.Add(t.Context(), "t", connectors.Record{Value: make([]byte, maxBytes)}))
		expectHeld(t, w.Add(t.Context(), "t", connectors.Record{}), Target{"lake", "t"})
		_, w = open(t)
		expectHeld(t, w.Add(t.Context(), "t", connectors.Record{}), Target{})
	})
}

func TestOnlyOtherTopicsStartTheBroker(t *testing.T) {
	h, _ := open(t, "lake")
	errStarted := errors.New("started")
	h.o.Broker = func(start bool) (string, error) {
		if start {
			return "", errStarted
		}
		return "", nil
	}

	c, err := kafka.Dial(t.Context(), nil, kafka.Options{Direct: h})
	must(t, err)
	defer c.Close()

	topics, err := c.MatchingTopics(t.Context(), ".")
	if want := []kafka.Topic{{Name: "t", ID: TopicID, Partitions: 1}}; err != nil || !reflect.DeepEqual(topics, want) {
		t.Errorf("got %v, %v", topics, err)
	}
	if _, err := c.AllOffsets(t.Context(), "t"); !errors.Is(err, kafka.ErrDirect) {
		t.Errorf("the offsets of a direct topic: %v", err)
	}
	if _, err := c.Topics(t.Context(), "t", "orders"); !errors.Is(err, errStarted) {
		t.Errorf("the topic of another producer: %v", err)
	}
}
