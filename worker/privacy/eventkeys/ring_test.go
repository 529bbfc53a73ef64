package eventkeys

import (
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/eventmodel"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/testkit/broker"
)

const old, young = "the master key of yesterday, and some", "the master key of today, and some more"

// rings returns a function that creates Rings for one topic.
func rings(t *testing.T) (*broker.Broker, func(masters ...string) *Ring) {
	t.Helper()
	b := broker.Start(t)
	b.Topic("events.crm.keys", 1)
	c, err := kafka.Dial(t.Context(), kafka.Properties{"bootstrap.servers": b.Servers()}, kafka.Options{})
	if err != nil {
		t.Fatal(err)
	}

	t.Cleanup(c.Close)
	return b, func(masters ...string) *Ring {
		r := New(Options{
			Topic:   "events.crm.keys",
			Masters: masters,
			Client:  func(context.Context) (*kafka.Client, func(), error) { return c, func() {}, nil },
		})
		t.Cleanup(r.Close)
		return r
	}
}

// keep creates and stores a key for an aggregate.
func keep(t *testing.T, r *Ring, aggregate string) Made {
	t.Helper()
	m, kept, err := r.Make(aggregate)
	if err == nil && !kept {
		err = r.Keep(t.Context(), []Made{m})
	}
	if err != nil {
		t.Fatal(err)
	}
	return m
}

// TestErasedKeysStayErased checks that erased keys stay erased on all nodes, even if another owner had created its
// own key, or does so later.
func TestErasedKeysStayErased(t *testing.T) {
	_, open := rings(t)
	one, another, late := open(old), open(old), open(old)
	for _, r := range []*Ring{one, another, late} {
		if err := r.Look(t.Context()); err != nil {
			t.Fatal(err)
		}
	}

	first, other := keep(t, one, "customer/C1"), keep(t, another, "customer/C1") // which has not seen the first
	keep(t, one, "customer/C2")
	if first.ID == other.ID {
		t.Fatal("two keys with one name")
	}

	third := open(old)
	for _, m := range []Made{first, other} {
		for _, r := range []*Ring{one, another, third} {
			if key, err := r.Key("customer/C1", m.ID); err != nil || !bytes.Equal(key, m.Key) {
				t.Fatalf("%x, %v; want %x", key, err, m.Key)
			}
		}
	}

	if err := third.Erase(t.Context(), "customer/C1"); err != nil {
		t.Fatal(err)
	}
	last := keep(t, late, "customer/C1") // it slept meanwhile
	next := open(old)
	if err := next.Tidy(t.Context()); err != nil {
		t.Fatal(err)
	}

	for i, r := range []*Ring{one, another, late, next, open(old)} {
		if err := r.Look(t.Context()); err != nil {
			t.Fatal(err)
		}
		for _, m := range []Made{first, other, last} {
			if key, err := r.Key("customer/C1", m.ID); !errors.Is(err, eventmodel.ErrErased) {
				t.Errorf("node %d has %x, %v", i, key, err)
			}
		}

		if _, _, err := r.Make("customer/C1"); !errors.Is(err, eventmodel.ErrErased) {
			t.Errorf("node %d makes a new key: %v", i, err)
		}
		if gone, err := r.Erased("customer/C2"); gone || err != nil {
			t.Errorf("node %d has erased another one: %v", i, err)
		}
	}

	if left := records(t, next); len(left) != 2 || left["customer/C1#0000000000000000"] == nil {
		t.Errorf("compaction would leave %q", left)
	}
}

// records returns the records that remain in the topic after compaction.
func records(t *testing.T, r *Ring) map[string][]byte {
	t.Helper()
	ends, err := r.client.Offsets(t.Context(), r.o.Topic, 0)
	if err != nil {
		t.Fatal(err)
	}

	out := map[string][]byte{}
	err = r.client.Scan(t.Context(), r.o.Topic, 0, 0, ends[0].End, func(rs []connectors.Record) error {
		for i := range rs {
			out[string(rs[i].Key)] = rs[i].Value
			if rs[i].Value == nil {
				delete(out, string(rs[i].Key))
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// TestMasterKeyIsChanged checks that with both master keys everything is read and encrypted again, and that the new one
// is then sufficient.
func TestMasterKeyIsChanged(t *testing.T) {
	_, open := rings(t)
	late := open(old) // a node that is not configured yet
	m := keep(t, late, "customer/C1")
	if _, err := open(young).Key("customer/C1", m.ID); err == nil || !strings.Contains(err.Error(), "events.personal.secret") {
		t.Errorf("with another master key: %v", err)
	}
	if err := open(young, old).Tidy(t.Context()); err != nil {
		t.Fatal(err)
	}

	if key, err := open(young).Key("customer/C1", m.ID); err != nil || !bytes.Equal(key, m.Key) {
		t.Errorf("%x, %v", key, err)
	}
	if err := late.Look(t.Context()); err != nil {
		t.Fatal(err)
	}
	if key, err := late.Key("customer/C1", m.ID); err != nil || !bytes.Equal(key, m.Key) {
		t.Errorf("a node with the previous master key has lost its keys: %x, %v", key, err)
	}
}

// TestKeysThatAreLost: a key that is not there is no key that was erased.
func TestKeysThatAreLost(t *testing.T) {
	_, open := rings(t)
	if _, err := open(old).Key("customer/C1", eventmodel.KeyID{1}); err == nil || errors.Is(err, eventmodel.ErrErased) ||
		!strings.Contains(err.Error(), "emptied") {
		t.Errorf("%v", err)
	}
	if _, err := open().Key("customer/C1", eventmodel.KeyID{1}); err == nil || !strings.Contains(err.Error(),
		"events.personal.secret is missing") {
		t.Errorf("without a master key: %v", err)
	}
}

// TestRecordBytes checks that later releases can read what this one has written.
func TestRecordBytes(t *testing.T) {
	m, record := masterOf(old), "customer/C1#0100000000000000"
	aggregate, id, err := parseRecordKey([]byte(record))
	if err != nil || aggregate != "customer/C1" || id != (eventmodel.KeyID{1}) || recordKey(aggregate, id) != record {
		t.Errorf("%s, %x, %v", aggregate, id, err)
	}

	value, err := hex.DecodeString("01272936d6179e4acd72f4e60926fb301a2c49240654dca2b2d7e5d1bfc2" +
		"fbf12505f9414f4873244d44a6b7eb2f254d874f96e6b96336b4a3098b5b8898a46cc5")
	if err != nil {
		t.Fatal(err)
	}

	key, was, err := unwrap([]master{masterOf(young), m}, record, value)
	if err != nil || !was || !bytes.Equal(key, bytes.Repeat([]byte{7}, eventmodel.KeySize)) {
		t.Errorf("%x, %v, %v", key, was, err)
	}
	if _, _, err := unwrap([]master{m}, "customer/C2#0100000000000000", value); err == nil {
		t.Error("a key was moved to another aggregate")
	}
}

// TestKeysThatAreHalfRead: as long as a gravestone may follow, a key counts for nothing.
func TestKeysThatAreHalfRead(t *testing.T) {
	_, open := rings(t)
	one, half := open(old), open(old)
	m := keep(t, one, "customer/C1")
	value := records(t, one)[recordKey("customer/C1", m.ID)]
	if err := one.Erase(t.Context(), "customer/C1"); err != nil {
		t.Fatal(err)
	}

	half.mu.Lock()
	err := half.take(&connectors.Record{Key: []byte(recordKey("customer/C1", m.ID)), Value: value})
	half.next[0] = 1
	half.mu.Unlock()
	if err != nil {
		t.Fatal(err)
	}
	if key, err := half.Key("customer/C1", m.ID); !errors.Is(err, eventmodel.ErrErased) {
		t.Errorf("%x, %v", key, err)
	}
}

// TestErasedWhileKeysAreRenewed erases a key on another node while it is encrypted with a new master key.
func TestErasedWhileKeysAreRenewed(t *testing.T) {
	b, open := rings(t)
	one, other := open(old), open(young, old)
	keep(t, one, "customer/C1")
	keep(t, one, "customer/C2")
	var reads atomic.Int64
	b.ControlKey(int16(kmsg.Fetch), func(kmsg.Request) (kmsg.Response, error, bool) {
		b.KeepControl()
		if reads.Add(1) == 2 { // the keys are known, and read once more to be written
			b.SleepControl(func() {
				if err := one.Erase(context.Background(), "customer/C1"); err != nil {
					t.Error(err)
				}
			})
		}
		return nil, nil, false
	})

	if err := other.Tidy(t.Context()); err != nil {
		t.Fatal(err)
	}
	if left := records(t, other); reads.Load() < 2 || len(left) != 2 || left["customer/C1#0000000000000000"] == nil {
		t.Errorf("compaction would leave %q", left)
	}
}
