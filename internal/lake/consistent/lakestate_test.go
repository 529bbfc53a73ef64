package consistent

import (
	"errors"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lake/objstore/storetest"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestStoredFormat(t *testing.T) {
	golden, err := os.ReadFile("testdata/state-v1.json")
	must(t, err)
	at := time.Date(2026, 12, 27, 7, 42, 45, 0, time.UTC)
	o := (&Object{Connector: "shop-lake"}).Next(State{
		Position: Position{Log: 1798357343, Commit: 31380000},
		Time:     at,
		Tables:   map[string]Table{"silver/orders": {"a", 7}, "silver/lines": {"b", 3}},
	}, nil)

	o = o.Next(State{
		Position: Position{1798357343, 31380128, "0/1DED2A0"},
		Time:     at.Add(time.Second),
		Tables:   map[string]Table{"silver/orders": {"a", 8}},
	}, map[string]string{"silver/lines": "it is being copied"})

	s := Store{Lake: mem.New("lake"), Connector: "shop-lake"}
	must(t, s.Write(t.Context(), o))
	const key = "_sluice/states/shop-lake/00000000000000000002.json"
	if text, err := s.Lake.Get(t.Context(), key); err != nil || string(text) != string(golden) {
		t.Fatalf("%s has %s, %v", key, text, err)
	}

	read, err := s.Newest(t.Context())
	must(t, err)
	if diff := cmp.Diff(o, read); diff != "" {
		t.Error(diff)
	}

	for _, text := range []string{`{"format":2,"number":2}`, `{"format":1,"number":3}`, `{"format":1,"num`} {
		must(t, s.Lake.Put(t.Context(), key, []byte(text)))
		if _, err := s.Newest(t.Context()); !errors.Is(err, ErrUnreadable) {
			t.Errorf("%s gives %v", text, err)
		}
	}
}

// next returns the Object after o. Each letter is a table, and those in missing are not in its state.
func next(o *Object, present, missing string, released ...string) *Object {
	s, reasons := State{Tables: map[string]Table{}}, map[string]string{}
	for name := range strings.SplitSeq(present, "") {
		s.Tables[name] = Table{ID: name, Version: o.Number}
	}
	for name := range strings.SplitSeq(missing, "") {
		reasons[name] = "it is late"
	}
	return o.Next(s, reasons, released...)
}

func TestAQueryGetsTheNewestStateThatHasItsTables(t *testing.T) {
	expect := func(o *Object, earlier int, want map[string]int64) {
		t.Helper()
		for names, number := range want {
			got := int64(0)
			if s := o.Choose(strings.Split(names, "")); s != nil {
				got = s.Number
			}
			if got != number {
				t.Errorf("in object %d, the tables %s have state %d and not %d", o.Number, names, got, number)
			}
		}

		if len(o.Earlier) != earlier {
			t.Errorf("object %d has %d earlier states", o.Number, len(o.Earlier))
		}
	}

	o := next(next(next(&Object{}, "abc", "d"), "ab", "cd"), "ab", "cd")
	expect(o, 1, map[string]int64{"ab": 3, "c": 1, "ac": 1, "ad": 0})
	o = next(o, "ac", "bd")
	expect(o, 2, map[string]int64{"ac": 4, "ab": 3, "bc": 1})
	expect(next(o, "abcd", ""), 0, map[string]int64{"bc": 5})
	expect(next(o, "ac", "d"), 0, map[string]int64{"ab": 0})
	expect(next(o, "ac", "bd", "b"), 0, map[string]int64{"ab": 0})
	const all = "abcdefghij"
	for name := range strings.SplitSeq(all, "") {
		o = next(o, name, strings.ReplaceAll(all, name, ""))
	}
	expect(o, maxEarlier, map[string]int64{"j": 14, "c": 7, "b": 0})
}

func TestReaderFollowsTheNewestObject(t *testing.T) {
	s := Store{Lake: mem.New("lake"), Connector: "a/b"}
	r := NewReader(s)
	if _, err := r.Newest(t.Context()); !errors.Is(err, ErrNone) {
		t.Fatalf("without a state: %v", err)
	}

	o := &Object{Connector: s.Connector}
	for _, more := range []int{1, 0, 1, 2, 7, 1100} {
		for range more {
			o = next(o, "a", "")
			must(t, s.Write(t.Context(), o))
		}
		for _, reader := range []*Reader{r, NewReader(s)} {
			if got, err := reader.Newest(t.Context()); err != nil || got.Number != o.Number {
				t.Fatalf("after object %d: %+v, %v", o.Number, got, err)
			}
		}
	}

	if err := s.Write(t.Context(), next(&Object{}, "b", "")); !errors.Is(err, ErrSuperseded) {
		t.Errorf("a second object 1: %v", err)
	}
	must(t, s.Write(t.Context(), o)) // repeating a write whose outcome was unknown does no harm

	// The Reader sleeps while the objects that follow its own expire.
	o = next(o, "a", "")
	must(t, s.Write(t.Context(), o))
	o = next(o, "a", "")
	must(t, s.Write(t.Context(), o))
	must(t, s.Expire(t.Context(), time.Now()))
	_, err := s.Read(t.Context(), 1)
	must(t, err)
	must(t, s.Expire(t.Context(), time.Now().Add(2*Keep)))
	if _, err := s.Read(t.Context(), o.Number-1); !errors.Is(err, ErrNone) {
		t.Errorf("an old object is left: %v", err)
	}

	r.read = r.read.Add(-Keep)
	if got, err := r.Newest(t.Context()); err != nil || got.Number != o.Number {
		t.Errorf("after the expiry: %+v, %v", got, err)
	}
}

func TestFindReturnsTheSinksThatHaveStates(t *testing.T) {
	storetest.InBothOrders(t, findTheSinks)
}

func findTheSinks(t *testing.T, order objstore.Order) {
	lake := mem.New("lake")
	lake.SetListing(order, 1)
	names := []string{"gone", "shop", "shop-lake", "shop/2", strings.Repeat("long", 60)}
	for _, name := range names {
		first := next(&Object{Connector: name}, "a", "")
		must(t, Store{lake, name}.Write(t.Context(), first))
		must(t, Store{lake, name}.Write(t.Context(), next(first, "a", "")))
	}

	must(t, Store{lake, "gone"}.Remove(t.Context()))
	stores, err := Find(t.Context(), lake)
	must(t, err)
	var found []string
	for _, s := range stores {
		o, err := s.Newest(t.Context())
		must(t, err)
		found = append(found, o.Connector)
	}

	if diff := cmp.Diff(slices.Sorted(slices.Values(names[1:])), slices.Sorted(slices.Values(found))); diff != "" {
		t.Error(diff)
	}
}
