package bronze

import (
	"bytes"
	"reflect"
	"slices"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/worker/packed"
)

// packCache collects the packs that it is offered.
type packCache struct {
	packs    []*packed.Pack
	expected int64 // 0: none
}

func (*packCache) Wanted() bool       { return true }
func (*packCache) Skip(string, int64) {}

func (f *packCache) Expect(_ string, version int64, _ time.Duration) func() {
	f.expected = version
	return func() { f.expected = 0 }
}

func (f *packCache) Offer(_ string, _ int64, packs []*packed.Pack, _ int64, _ time.Duration) {
	f.packs = append(f.packs, packs...)
}

// wantPacked compares packs with the changes that went into them. stored are these changes as bronze returns them.
func wantPacked(t *testing.T, packs []*packed.Pack, want, stored []connectors.Change) {
	t.Helper()
	var slot packed.Slot
	i := 0
	for ref := range packed.Refs(packs) {
		a, b := want[i], *ref.Unpack(&slot)
		r := b.Record
		if packed.Stripped(r) {
			r = packed.Restore(r, &stored[i])
		}
		if r.EventID() != a.Record.EventID() || !bytes.Equal(r.Key, a.Record.Key) || !bytes.Equal(r.WholeValue(), a.Record.WholeValue()) ||
			!reflect.DeepEqual(r.Headers, a.Record.Headers) {
			t.Fatalf("the record %s\n%q came out of its pack as\n%q", a.Record.EventID(), a.Record.WholeValue(), r.WholeValue())
		}

		a.Record, b.Record = nil, nil
		a.Raw, b.Raw = connectors.Raw{}, connectors.Raw{}
		for was, is := range map[*connectors.Row]*connectors.Row{&a.After: &b.After, &a.Before: &b.Before} {
			if slices.EqualFunc(was.Values, is.Values, connectors.Value.Equal) { // DeepEqual would tell two forms of an empty array apart
				is.Values = was.Values
			}
		}

		if !reflect.DeepEqual(a, b) {
			t.Fatalf("%s: the change came out of its pack different\nwas %s\nis  %s", r.EventID(), show(a), show(b))
		}
		i++
	}

	if i != len(want) {
		t.Fatalf("the packs have %d changes, want %d", i, len(want))
	}
}

func TestAVersionIsExpectedBeforeItIsInTheLog(t *testing.T) {
	simulate(t, func(t *testing.T, lake objstore.Bucket) {
		cache := &packCache{}
		n := startNode(t, lake, func(o *Options) { o.ChangeCache = cache })
		n.commit(record(0, 0, "v"))
		var during int64
		n.lake.intercept(func(verb, _ string, do func() error) error {
			if verb == "commit" {
				during = cache.expected
			}
			return do()
		})

		n.commit(record(0, 1, "v"))
		if version := snapshotOf(t, lake).Version; during != version || cache.expected != 0 {
			t.Errorf("the feed expected version %d during the commit of %d, and %d afterwards", during, version, cache.expected)
		}
	})
}

func TestALetterOutlivesTheMemoryOfItsRecord(t *testing.T) {
	simulate(t, func(t *testing.T, lake objstore.Bucket) {
		n := startNode(t, lake, func(o *Options) { o.NewDecoder = ofFormat("debezium") })
		p := n.join(0)
		sent := record(0, 0, "not JSON")
		n.add(p, sent)
		clear(sent.Value)
		if got := *p.buf.letters[0].Record; !reflect.DeepEqual(got, record(0, 0, "not JSON")) {
			t.Errorf("the letter has %+v", got)
		}
	})
}
