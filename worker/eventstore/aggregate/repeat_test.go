package aggregate

import (
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"sluice.io/sluice/connectors/eventmodel"
	"sluice.io/sluice/connectors/eventmodel/ask"
	"sluice.io/sluice/internal/testkit/expect"
)

func paid(id, key, data string) *ask.Request {
	return &ask.Request{
		Store:  "crm",
		Type:   "customer",
		ID:     id,
		Key:    key,
		Again:  key != "",
		Events: []eventmodel.Event{{Type: "Paid", Data: []byte(data)}},
	}
}

func keyed(key string, list ...*ask.Request) *ask.Request {
	return &ask.Request{Store: "crm", Type: "customer", ID: list[0].ID, Key: key, Again: true, Together: list}
}

// TestKeysOutliveMemory checks that a key stands for one request: while its aggregate remembers it, and when only the snapshot or the
// log behind it does, for the same owner and for the next.
func TestKeysOutliveMemory(t *testing.T) {
	c := start(t)
	o := c.options("t")
	o.Behind = 1000
	p, stop := c.run(o)
	const five, six = `{"cents": 5, "note": "<a>"}`, `{"cents": 6, "note": "<a>"}`
	a, b := func(data string) *ask.Request { return paid("A", "", data) }, func(data string) *ask.Request { return paid("B", "", data) }
	for _, q := range []*ask.Request{paid("A", "one", five), keyed("both", a(five), b(five))} {
		if _, err := p.Do(t.Context(), q); err != nil {
			t.Fatal(err)
		}
	}

	check := func(when string) {
		t.Helper()
		stale := paid("A", "one", six)
		stale.Expected = new(int64)

		for name, q := range map[string]*ask.Request{
			"other data":                      paid("A", "one", six),
			"other data on the first version": stale,
			"more events":                     add("A", 2, "one", -1),
			"other data in a part":            keyed("both", a(five), b(six)),
			"a part less":                     keyed("both", a(five)),
			"another order":                   keyed("both", b(five), a(five)),
			"a part alone":                    paid("B", "both", five),
			"as a part":                       keyed("one", b(five), a(five)),
			"another aggregate in a part":     keyed("both", a(five), paid("C", "", five)),
		} {
			if got, err := p.Do(t.Context(), q); reasonOf(err) != ask.Rule || !strings.Contains(err.Error(), "new key") {
				t.Errorf("%s, %s: %+v, %v", when, name, got, err)
			}
		}

		same := paid("A", "one", `{"note":"\u003ca>","cents":5.0}`)
		same.Metadata = []byte(`{"attempt": 2}`)
		if got, err := p.Do(t.Context(), same); err != nil || !got.Repeated || got.Version != 1 {
			t.Errorf("%s, the same: %+v, %v", when, got, err)
		}
		if got, err := p.Do(t.Context(), keyed("both", a(five), b(five))); err != nil || !got.Repeated || got.Together[0].Version != 2 {
			t.Errorf("%s, the same several: %+v, %v", when, got, err)
		}
	}

	check("at once")
	var wg sync.WaitGroup
	for i := range 100 {
		wg.Go(func() {
			for k := range (mostRecent + 200) / 100 {
				if _, err := p.Do(t.Context(), paid("AB"[i%2:][:1], fmt.Sprint(i, "-", k), "{}")); err != nil {
					t.Error(err)
				}
			}
		})
	}

	wg.Wait()
	check("later")
	_ = stop()
	if kept := len(p.state.receipts); kept >= mostRecent {
		t.Errorf("%d receipts are in memory", kept)
	}

	p, stop = c.run(o)
	check("after a take-over")
	_ = stop()
	o.Snapshots = start(t).options("t").Snapshots
	p, _ = c.run(o)
	check("without a snapshot")
}

// TestRepeatInOneBatch checks that a repeat is recognised behind more commands than its aggregate remembers, before any is written.
func TestRepeatInOneBatch(t *testing.T) {
	p := New(start(t).options("t"))
	defer p.log.Close()
	defer p.past.Close()

	if err := p.takeOver(t.Context()); err != nil {
		t.Fatal(err)
	}

	var batch []*request
	for i := range 13 {
		q := paid("A", strconv.Itoa(i%12), "{}")
		r, err := p.request(t.Context(), q, q.Key)
		if err != nil {
			t.Fatal(err)
		}
		batch = append(batch, r)
	}

	if _, err := p.serve(t.Context(), batch); err != nil || p.written.Load() != 12 {
		t.Errorf("%d events were written, %v", p.written.Load(), err)
	}
}

// TestKeysOfPersonalData checks that personal data counts when requests are compared, and that a guess of it cannot be tested once it
// is erased. It also checks that the owner writes to the topic of the keys unasked.
func TestKeysOfPersonalData(t *testing.T) {
	c := start(t)
	c.Topic("events.crm.keys", 1)
	p, _ := c.run(c.secret(c.options("t")))
	send := func(name string) error {
		q := named("C1", name)
		q.Key, q.Again = "k", true
		_, err := p.Do(t.Context(), q)
		return err
	}
	if err := errors.Join(send("Ida"), send("Ida")); err != nil || reasonOf(send("Eva")) != ask.Rule {
		t.Fatalf("another name is accepted, or the same is not: %v", err)
	}

	if _, err := p.Do(t.Context(), &ask.Request{Type: "customer", ID: "C1", Erase: true}); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(send("Ida"), send("Eva")); err != nil {
		t.Errorf("the right guess is told from a wrong one: %v", err)
	}

	for end := time.Now().Add(time.Minute); !bytes.Contains(c.written("events.crm.keys"), []byte("sluice#")); time.Sleep(time.Second / 10) {
		if time.Now().After(end) {
			t.Fatal("nothing is written to a quiet topic of keys")
		}
	}
}

// TestAskedHeaderStays checks the stored bytes of the header, which include the digest of a request.
func TestAskedHeaderStays(t *testing.T) {
	q := keyed("k", paid("A", "", `{"b": [1.5, true, null], "a": "x", "c": 9007199254740993}`))
	a := asked{
		claim: eventmodel.NewCommandID("customer", "A", "k"),
		key:   eventmodel.KeyID{7},
		sum:   sumOf(q.Digest(), bytes.Repeat([]byte{1}, 32)),
	}

	const want = "017f935c9ad9c159878702cf3dfa7771e907000000000000008fe38f17931b3585be1e83dbab965ce0"
	if got := hex.EncodeToString(a.encode()); got != want {
		t.Errorf("the header is %s", got)
	}
	if back, ok := decodeAsked(a.encode()); !ok || back != a {
		t.Errorf("%+v came back as %+v", a, back)
	}
}

func TestOnlyARepeatableWriteWithAKeyGetsADigest(t *testing.T) {
	t.Parallel()

	for q, want := range map[*ask.Request]bool{
		{Key: "k", Again: true, Command: "Open"}:                true,
		{Key: "k", Again: true, Asked: []byte("digest")}:        true,
		{Key: "k", Again: true}:                                 false,
		{Key: "k", Command: "Open"}:                             false,
		{Again: true, Command: "Open"}:                          false,
		{Key: "k", Again: true, Command: "Open", Forgets: true}: false,
	} {
		r := &request{Request: q}
		r.identify()
		expect.Equal(t, r.digest != nil, want, q)
	}
}
