package eventkeys

import (
	"bytes"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/eventmodel"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/expect"
)

// lastValues returns what compaction would leave of a Ring's topic, by partition and name.
func lastValues(t *testing.T, r *Ring) map[string][]byte {
	t.Helper()
	c, release, _ := r.o.Client(t.Context())
	defer release()

	ends, err := c.AllOffsets(t.Context(), r.o.Topic)
	if err != nil {
		t.Fatal(err)
	}

	last := map[string][]byte{}
	for p, o := range ends {
		if err := r.read(t.Context(), c, p, o.Start, o.End, func(records []connectors.Record) error {
			for i := range records {
				last[fmt.Sprintf("%d %s", p, records[i].Key)] = bytes.Clone(records[i].Value)
			}
			return nil
		}); err != nil {
			t.Fatal(err)
		}
	}

	return last
}

// TestSeveralPartitions checks that keys are found, erased and encrypted again in a topic that has several partitions, and has had one.
func TestSeveralPartitions(t *testing.T) {
	b, open := rings(t)
	var made []Made
	for i := range 12 {
		if i == 6 {
			if _, err := kadm.NewClient(b.Client()).UpdatePartitions(t.Context(), 4, "events.crm.keys"); err != nil {
				t.Fatal(err)
			}
			b.Forget()
		}

		m := Made{Aggregate: fmt.Sprint("customer/C", i), ID: eventmodel.KeyID{1}, Key: bytes.Repeat([]byte{byte(i)}, eventmodel.KeySize)}
		name, master := recordKey(m.Aggregate, m.ID), masterOf(old)
		b.Put(broker.Rec("events.crm.keys", int32(max(i-5, 0)%4), name, string(master.wrap(name, m.Key))))
		made = append(made, m)
	}

	r := open(young, old)
	if err := r.Tidy(t.Context()); err != nil {
		t.Fatal(err)
	}
	for i := 0; i < len(made); i += 2 {
		if err := r.Erase(t.Context(), made[i].Aggregate); err != nil {
			t.Fatal(err)
		}
	}

	next, last := open(young), lastValues(t, r)
	for i, m := range made {
		key, err := next.Key(m.Aggregate, m.ID)
		if (i%2 == 0 && !errors.Is(err, eventmodel.ErrErased)) || (i%2 == 1 && !bytes.Equal(key, m.Key)) {
			t.Errorf("%s: %x, %v", m.Aggregate, key, err)
		}
		for p := range 4 {
			if i%2 == 0 && last[fmt.Sprintf("%d %s", p, recordKey(m.Aggregate, m.ID))] != nil {
				t.Errorf("partition %d keeps the erased key of %s", p, m.Aggregate)
			}
		}
	}
}

// TestStirWritesWhenDue checks that a quiet topic gets records that change no key, and not more of them than its lag requires.
func TestStirWritesWhenDue(t *testing.T) {
	_, open := rings(t)
	r := open(old)
	m := keep(t, r, "customer/C1")
	var last time.Time
	for range 2 {
		if _, err := r.stir(t.Context(), &last); err != nil {
			t.Fatal(err)
		}
	}

	next := open(old)
	if key, err := next.Key(m.Aggregate, m.ID); err != nil || !bytes.Equal(key, m.Key) || next.next[0] != 2 {
		t.Errorf("%x, %v after %d records", key, err, next.next[0])
	}
}

func TestStirDeletesAnErasedKeyThatWasRestored(t *testing.T) {
	b, open := rings(t)
	r := open(old)
	m := keep(t, r, "customer/C1")
	expect.NoError(t, r.Erase(t.Context(), m.Aggregate))

	name, master := recordKey(m.Aggregate, m.ID), masterOf(old)
	b.Put(broker.Rec("events.crm.keys", 0, name, string(master.wrap(name, m.Key))))
	expect.NoError(t, r.Look(t.Context()))
	expect.Equal(t, lastValues(t, r)["0 "+name] != nil, true, "the key is back")

	_, err := r.stir(t.Context(), &time.Time{})
	expect.NoError(t, err)
	expect.Equal(t, lastValues(t, r)["0 "+name] == nil, true, "the key is deleted")
}
