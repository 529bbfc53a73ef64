package aggregate

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"errors"
	"time"

	"sluice.io/sluice/connectors/eventmodel"
	"sluice.io/sluice/connectors/eventmodel/ask"
	"sluice.io/sluice/worker/eventstore/aggregate/snapshotstore"
)

// A request with a key from its client leaves a receipt, in memory and then in the snapshot, by which a repeat finds its events. Their
// records have the header eventmodel.HeaderAsked, which tells whether the repeat is the same request.

// keysLast is how long a receipt is kept at least.
const keysLast = 24 * time.Hour

// receipt says what a request did.
type receipt struct {
	snapshotstore.Did
	until time.Time
}

// receiptBytes is the approximate size of a receipt in memory.
const receiptBytes = 128

// asked is the content of the header: askedVersion, and the fields in their order.
type asked struct {
	// claim is the id of the client's key for the aggregate. It is that of the command, unless that is one of several.
	claim eventmodel.CommandID
	// key is the key of personal data that sum was computed with, so that nobody can test guesses of erased data; zero: none.
	key eventmodel.KeyID
	sum [16]byte // of the digest of the request
}

const askedVersion = 1

func (a *asked) encode() []byte {
	return append(append(append([]byte{askedVersion}, a.claim[:]...), a.key[:]...), a.sum[:]...)
}

// decodeAsked is the inverse of encode. ok is false if there is no header, or one of a later release.
func decodeAsked(b []byte) (a asked, ok bool) {
	if len(b) != 1+len(a.claim)+len(a.key)+len(a.sum) || b[0] != askedVersion {
		return a, false
	}
	b = b[1+copy(a.claim[:], b[1:]):]
	copy(a.sum[:], b[copy(a.key[:], b):])
	return a, true
}

func sumOf(digest, key []byte) [16]byte {
	h := hmac.New(sha256.New, key)
	h.Write(digest)
	return [16]byte(h.Sum(nil))
}

// identify prepares a request for the detection of repeats, if its client has sent a key. The relay of an outbox needs none of that:
// it expects versions, and may decode a row otherwise when it reads it again.
func (r *request) identify() {
	if r.Key == "" || !r.Again || r.Forgets || (!r.Writes() && r.Asked == nil) {
		return
	}
	digest := r.Digest()
	for _, one := range r.each() {
		one.digest, one.claim = digest, eventmodel.NewCommandID(one.Type, one.ID, r.Key)
	}
}

// each returns the requests for single aggregates that r consists of.
func (r *request) each() []*request {
	if len(r.parts) > 0 {
		return r.parts
	}
	return []*request{r}
}

// header returns the value of the header for the events of a request. sealed is one of them with personal data, or nil.
func (t *iteration) header(r *request, sealed *eventmodel.Event) ([]byte, error) {
	a := asked{claim: r.claim}
	var key []byte

	if sealed != nil {
		var err error
		a.key = sealed.Sealed.Key
		key, err = t.key(eventmodel.Key(r.Type, r.ID), a.key)
		if err != nil {
			return nil, err
		}
	}

	a.sum = sumOf(r.digest, key)
	return a.encode(), nil
}

// same returns an error unless an event with the id of a request was written for this very request, as far as that can be known.
func (p *Partition) same(r *request, e *eventmodel.Event) error {
	a, ok := decodeAsked(e.Asked)
	if !ok || r.digest == nil {
		return nil
	}

	var key []byte
	if a.key != (eventmodel.KeyID{}) {
		var err error
		key, err = p.o.Keys.Key(eventmodel.Key(r.Type, r.ID), a.key)
		if errors.Is(err, eventmodel.ErrErased) {
			return nil
		} else if err != nil {
			return r.undecided(ask.Faultf(ask.Unavailable, "the events of %s %s cannot be read now: %v", r.Type, r.ID, err))
		}
	}

	if sumOf(r.digest, key) != a.sum {
		return r.reused()
	}
	return nil
}

func (r *request) reused() error {
	return ask.Faultf(ask.Rule, "the Idempotency-Key (command_id) was used for another request to %s %s, and nothing was written: "+
		"send this one with a new key", r.Type, r.ID)
}

// receive keeps the receipts for the last command of an aggregate.
func (s *state) receive(a *aggregate, claim eventmodel.CommandID) {
	r := receipt{a.did[len(a.did)-1], a.LastAt.Add(keysLast)}
	if time.Now().After(r.until) {
		return
	}
	before := len(s.receipts)
	s.receipts[r.ID], s.receipts[claim] = r, r
	s.bytes += int64(len(s.receipts)-before) * receiptBytes
}

// snapshotted drops the receipts that the snapshot has.
func (s *state) snapshotted(saved map[eventmodel.CommandID]receipt) {
	for id, r := range saved {
		if s.receipts[id].Did == r.Did {
			delete(s.receipts, id)
			s.bytes -= receiptBytes
		}
	}
}

// unsure reports whether the snapshot must be asked for the receipts of a request before it can be decided.
func (s *state) unsure(a *aggregate, r *request) bool {
	return r.digest != nil && a.Version > 0 && r.recalled != s.set && (s.set.HasReceipt(r.command.ID) || s.set.HasReceipt(r.claim))
}

// claimed reports whether the key of a request was used for its aggregate.
func (s *state) claimed(r *request) bool {
	return r.digest != nil && (r.claimed || s.receipts[r.claim].N > 0)
}

// recall looks up the receipts of a request. Callers use it, so that the loop does not wait.
func (p *Partition) recall(ctx context.Context, r *request, set *snapshotstore.Set) error {
	if r.digest == nil {
		return nil
	}
	done, err := turn(ctx, p.finds)
	if err != nil {
		return err
	}
	defer done()

	did, err := set.Receipt(ctx, r.command.ID)
	if err == nil && did.N == 0 && r.claim != r.command.ID {
		did, err = set.Receipt(ctx, r.claim)
	}
	if did.ID == r.command.ID && r.did.N == 0 {
		r.did = did
	}
	r.recalled, r.claimed = set, did.N > 0
	return err
}
