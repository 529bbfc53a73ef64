package eventkeys

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/eventmodel"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/testkit/proc"
)

// TestRealCompaction checks with Apache Kafka that the settings of the topic are accepted, that compaction removes an
// erased key from a quiet log, and that the remaining ones can still be read.
func TestRealCompaction(t *testing.T) {
	k := proc.StartKafka(t, t.TempDir())
	c, err := kafka.Dial(t.Context(), kafka.Properties{"bootstrap.servers": k.Addr}, kafka.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()

	const topic = "events.crm.keys"
	if err := c.CreateKeyed(t.Context(), topic); err != nil {
		t.Fatal(err)
	}
	if faults, err := c.CheckKeyed(t.Context(), topic); err != nil || len(faults) > 0 {
		t.Errorf("%q, %v", faults, err)
	}

	open := func() *Ring {
		r := New(Options{
			Topic:   topic,
			Masters: []string{old},
			Client: func(context.Context) (*kafka.Client, func(),
				error) {
				return c, func() {}, nil
			},
		})

		t.Cleanup(r.Close)
		return r
	}

	r := open()
	var made []Made
	for i := range 20 {
		made = append(made, keep(t, r, fmt.Sprint("customer/C", i)))
	}

	for i := range 10 {
		if err := r.Erase(t.Context(), fmt.Sprint("customer/C", 2*i)); err != nil {
			t.Fatal(err)
		}
	}

	cl, err := kgo.NewClient(kgo.SeedBrokers(k.Addr))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()

	var now []kadm.AlterConfig // a day is long for a test
	for name, value := range map[string]string{"max.compaction.lag.ms": "3000", "delete.retention.ms": "0", "file.delete.delay.ms": "0"} {
		now = append(now, kadm.AlterConfig{Op: kadm.SetConfig, Name: name, Value: &value})
	}

	if _, err := kadm.NewClient(cl).AlterTopicConfigs(t.Context(), now, topic); err != nil {
		t.Fatal(err)
	}
	var stirring sync.WaitGroup
	ctx, stop := context.WithCancel(t.Context())
	defer stirring.Wait()
	defer stop()

	stirring.Go(func() { r.Stir(ctx) }) // nothing else is written
	for end := time.Now().Add(2 * time.Minute); ; {
		var left []string
		ends, err := c.Offsets(t.Context(), topic, 0)
		if err == nil {
			err = c.Past(topic, 0).Read(t.Context(), ends[0].Start, ends[0].End, func(rs []connectors.Record) error {
				for i := range rs {
					left = append(left, string(rs[i].Key))
				}
				return nil
			})
		}

		if err != nil {
			t.Fatal(err)
		}
		if !slices.Contains(left, recordKey(made[0].Aggregate, made[0].ID)) {
			break
		}
		if time.Now().After(end) {
			t.Fatalf("the erased keys are still there: %q", left)
		}
		time.Sleep(time.Second)
	}

	next := open()
	for i, m := range made {
		erased := i < 20 && i%2 == 0
		if _, err := next.Key(m.Aggregate, m.ID); errors.Is(err, eventmodel.ErrErased) != erased || (!erased && err != nil) {
			t.Errorf("%s: %v", m.Aggregate, err)
		}
	}
}
