package aggregate

import (
	"context"
	"strings"
	"sync"
	"testing"

	"pgregory.net/rapid"

	"sluice.io/sluice/connectors/eventmodel/ask"
)

func several(key string, parts ...*ask.Request) *ask.Request {
	return &ask.Request{Store: "crm", Type: parts[0].Type, ID: parts[0].ID, Key: key, Again: key != "", Together: parts}
}

// TestSeveralAreOne checks that combined requests are stored all together or not at all, each based on the result of
// those before it, and only once.
func TestSeveralAreOne(t *testing.T) {
	c := start(t)
	ctx := t.Context()
	p, stop := c.own("t")
	versions := func(want ...int64) {
		t.Helper()
		for i, id := range []string{"A", "B"} {
			a, err := p.Do(ctx, &ask.Request{Store: "crm", Type: "customer", ID: id})
			if err != nil || a.Version != want[i] {
				t.Errorf("%s: %+v, %v; want version %d", id, a, err, want[i])
			}
		}
	}

	first, err := p.Do(ctx, several("k", add("A", 2, "", 0), add("B", 1, "", 0), add("A", 1, "", 2)))
	if err != nil || len(first.Together) != 3 || first.Together[0].Version != 2 || first.Together[2].Version != 3 ||
		first.Together[1].Events[0].AggregateID != "B" {
		t.Fatalf("%+v, %v", first, err)
	}

	versions(3, 1)
	if _, err := p.Do(ctx, several("", add("A", 1, "", -1), add("B", 1, "", 0))); reasonOf(err) != ask.Version ||
		!strings.Contains(err.Error(), "number 2, events of customer B") {
		t.Errorf("the second expects another version: %v", err)
	}
	if _, err := p.Do(ctx, several("", add("A", 1, "", -1), &ask.Request{Type: "customer", ID: "B"})); reasonOf(err) != ask.Invalid {
		t.Errorf("the second is not a command: %v", err)
	}

	versions(3, 1)
	if err := stop(); err != nil {
		t.Fatal(err)
	}

	p, _ = c.own("t")
	again, err := p.Do(ctx, several("k", add("A", 2, "", 0), add("B", 1, "", 0), add("A", 1, "", 2)))
	if err != nil || !again.Repeated || len(again.Together) != 3 || again.Together[2].Events[0].ID != first.Together[2].Events[0].ID ||
		again.Together[0].Version != 2 {
		t.Errorf("a repeat, at another owner: %+v, %v", again, err)
	}

	versions(3, 1)
	large := add("B", 1, "", -1)
	large.Events[0].Data = []byte(`{"a":"` + strings.Repeat("a", 2<<20) + `"}`)
	if _, err := p.Do(ctx, several("", add("A", 1, "", -1), large)); reasonOf(err) != ask.TooLarge {
		t.Errorf("more than the broker takes: %v", err)
	}
	versions(3, 1)
}

// TestSeveralInABatch checks that refused requests do not affect others in the same batch.
func TestSeveralInABatch(t *testing.T) {
	c := start(t)
	p, _ := c.own("t")
	rapid.Check(t, func(t *rapid.T) {
		id := rapid.StringMatching(`[a-z]{12}`).Draw(t, "id")
		var wg sync.WaitGroup
		var mu sync.Mutex

		want := map[string]int64{}
		for range rapid.IntRange(2, 12).Draw(t, "requests") {
			good, n := rapid.Bool().Draw(t, "good"), rapid.IntRange(1, 3).Draw(t, "events")
			last := int64(-1)
			if !good {
				last = 1 << 40
			}

			wg.Go(func() {
				_, err := p.Do(context.Background(), several("", add(id+"1", n, "", -1), add(id+"2", 1, "", -1), add(id+"1", 1, "", last)))
				if good != (err == nil) {
					t.Errorf("good is %v, and the answer %v", good, err)
				}
				mu.Lock()
				if err == nil {
					want[id+"1"], want[id+"2"] = want[id+"1"]+int64(n)+1, want[id+"2"]+1
				}
				mu.Unlock()
			})
		}

		wg.Wait()
		for _, one := range []string{id + "1", id + "2"} {
			if a, err := p.Do(context.Background(), &ask.Request{Store: "crm", Type: "customer", ID: one}); err != nil || a.Version != want[one] {
				t.Errorf("%s: %+v, %v; want version %d", one, a, err, want[one])
			}
		}
	})
}

// TestUnknownOutcomeOfSeveralCommands checks that all parts of a request with an unknown outcome have an unknown outcome.
func TestUnknownOutcomeOfSeveralCommands(t *testing.T) {
	p := New(start(t).options("t"))
	for range cap(p.finds) { // so that nothing can be looked up
		p.finds <- struct{}{}
	}

	over, cancel := context.WithCancel(t.Context())
	cancel()
	one := add("C1", 1, "", 0)
	r := &request{Request: several("", one), parts: []*request{{Request: one}}, tried: true}
	if _, err := p.again(over, r, reply{find: true, parts: []reply{{find: true}}}); reasonOf(err) != ask.Doubt {
		t.Errorf("a part that cannot be looked up: %v", err)
	}
}
