package aggregate

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/eventmodel"
	"sluice.io/sluice/connectors/eventmodel/ask"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/text/redact"
	"sluice.io/sluice/worker/privacy/eventkeys"
)

// The log has personal data only in encrypted form, with a key for each aggregate from the Ring. The order of writes
// matters. A key is durable before the events that it encrypts. The event that records an erasure is durable before the
// keys are deleted. And the keys are deleted before the caller gets an answer, and before the snapshot hides that event
// from the next owner, which would finish the work.

// open decrypts an event, except for erased data.
func (p *Partition) open(e *eventmodel.Event) error { return openWith(p.o.Model, p.o.Keys)(e) }

// openWith returns the function that decrypts events.
func openWith(m *eventmodel.Model, ring *eventkeys.Ring) func(*eventmodel.Event) error {
	return func(e *eventmodel.Event) error {
		if ring == nil { // which is no eventmodel.Keys
			return m.Open(e, nil)
		}
		if err := m.Open(e, ring); err != nil {
			return &keyError{err, func() error { return m.Open(e, ring) }}
		}
		return nil
	}
}

// keyError is a failure to read an event whose record is intact. again retries the read.
type keyError struct {
	err   error
	again func() error
}

func (k *keyError) Error() string { return k.err.Error() }
func (k *keyError) Unwrap() error { return k.err }

// seal returns an event in the form for the log, and remembers a key that must be durable before. a is the aggregate
// after the event.
func (t *iteration) seal(a *eventmodel.Aggregate, e *eventmodel.Event) (*eventmodel.Event, error) {
	return t.p.o.Model.Seal(e, func() (eventmodel.KeyID, []byte, error) {
		aggregate := eventmodel.Key(a.Type, a.ID)
		if a.Key != (eventmodel.KeyID{}) {
			key, err := t.key(aggregate, a.Key)
			return a.Key, key, err
		}

		made, ok := t.made[aggregate]
		if !ok {
			var kept bool
			var err error
			made, kept, err = t.p.o.Keys.Make(aggregate)
			if err != nil {
				return made.ID, nil, err
			}

			if !kept {
				if t.made == nil {
					t.made = map[string]eventkeys.Made{}
				}
				t.made[aggregate] = made
			}
		}

		a.Key = made.ID
		return made.ID, made.Key, nil
	})
}

// key returns a key of an aggregate, which may have been made in this iteration.
func (t *iteration) key(aggregate string, id eventmodel.KeyID) ([]byte, error) {
	if made, ok := t.made[aggregate]; ok && made.ID == id {
		return made.Key, nil
	}
	return t.p.o.Keys.Key(aggregate, id)
}

// sealed answers a request whose events could not be encrypted.
func (t *iteration) sealed(r *request, err error) error {
	if errors.Is(err, eventmodel.ErrErased) { // by another owner, of whose events this one has not read; or in an earlier life of the topic
		t.behind = true
		return ask.Faultf(ask.Rule, "the personal data of %s %s was erased, and no more can be stored: use a new id for a person who returns. "+
			"If the event store was recreated since then, delete topic %s.keys as well", r.Type, r.ID, t.p.o.Topic)
	}
	return ask.Faultf(ask.Unavailable, "the personal data of %s %s cannot be encrypted, and nothing was written: %v", r.Type, r.ID, err)
}

// current reports by an error that another owner has written since this one has read.
func (p *Partition) current(ctx context.Context) error {
	end, err := p.log.End(ctx)
	if err == nil && end != p.state.next {
		err = fmt.Errorf("%w: the log ends at offset %d, but this node has seen %d", kafka.ErrDisplaced, end, p.state.next)
	}
	return err
}

// keyless refuses the requests whose events need keys that cannot be kept. It returns the others, which must be decided again.
func (t *iteration) keyless(batch []*request, err error) []*request {
	for _, w := range t.writes {
		to := t.answers[w.answer].to
		if _, made := t.made[eventmodel.Key(w.after.Type, w.after.ID)]; made && !to.gone {
			t.p.send(to, reply{fault: to.undecided(ask.Faultf(ask.Unavailable, "%v; nothing was written: send the request again later", err))})
		}
	}
	return slices.DeleteFunc(slices.Clone(batch), func(r *request) bool { return r.gone })
}

// keep makes the keys of the iteration durable, but for those that only refused requests would have used. An erasure after the events of an
// aggregate leaves their key out of its state, but not out of the log.
func (t *iteration) keep(ctx context.Context) error {
	maps.DeleteFunc(t.made, func(aggregate string, m eventkeys.Made) bool {
		s := t.after[aggregate]
		return s.Key != m.ID && s.ErasedAt.IsZero()
	})
	if len(t.made) == 0 {
		return nil
	}

	list := make([]eventkeys.Made, 0, len(t.made))
	for _, m := range t.made {
		list = append(list, m)
	}
	if err := t.p.o.Keys.Keep(ctx, list); err != nil {
		return fmt.Errorf("store the keys of personal data: %w", err)
	}
	return nil
}

// bury deletes the keys of the aggregates whose erasure is in the log.
func (p *Partition) bury(ctx context.Context) error {
	s := p.state
	if !p.o.Keys.Configured() { // there never were keys, or nobody can read them any more
		s.erased = nil
	}

	for len(s.erased) > 0 {
		if err := p.o.Keys.Erase(ctx, s.erased[0]); err != nil {
			return redact.Errorf("delete the key of %s: %w", redact.Value(s.erased[0]), err)
		}
		s.erased = s.erased[1:]
	}

	return nil
}

// findFor is find for a request. If that erases an aggregate whose key is missing, it first gives the key up, since nothing else would
// let the events be read again. The gravestone then precedes the erasure's event, but the caller repeats a request that has failed.
func (p *Partition) findFor(ctx context.Context, r *request, a reply) (*found, error) {
	f, err := p.find(ctx, &a.aggregate, a.set)
	isSureToErase := r.Erase && r.Expected == nil && len(p.o.Model.PersonalPaths(r.Type)) > 0
	if !isSureToErase || !errors.Is(err, eventkeys.ErrMissing) {
		return f, err
	}

	if err := p.o.Keys.Erase(ctx, eventmodel.Key(r.Type, r.ID)); err != nil {
		return nil, fmt.Errorf("record the loss of its key: %w", err)
	}
	return p.find(ctx, &a.aggregate, a.set)
}

// buryEvery is the least time between attempts to delete keys whose topic refuses that.
const buryEvery = time.Second

// tryBury is bury for an owner at work. If it fails it is tried again later: only those who want the data erased wait for it.
func (p *Partition) tryBury(ctx context.Context) {
	began := time.Now()
	if len(p.state.erased) == 0 || began.Before(p.buryAt) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, appendTimeout)
	defer cancel()

	if err := p.bury(ctx); err != nil {
		p.buryAt = time.Now().Add(buryEvery + 4*time.Since(began)) // most of the time belongs to the other requests
		p.o.Logger.Warn("personal data is not erased yet; trying again", "error", err)
	}

	p.held = slices.DeleteFunc(p.held, func(r *request) bool {
		if r.ctx.Err() != nil {
			p.send(r, reply{fault: r.ctx.Err()}) // nobody waits for it
		}
		return r.gone
	})
}

// personalRow is the first byte of a row with personal data. It is followed by the time of its erasure, the id of its
// key, and the row encrypted with that key.
const personalRow = 2

// keepRow writes the row of an aggregate for the snapshot, as secret as its events are.
func (p *Partition) keepRow(a *eventmodel.Aggregate) ([]byte, error) {
	if a.Loss() != nil {
		return nil, nil //nolint:nilerr // Whoever needs the row reads the events, and finds the loss again.
	}

	row := encodeRow(a.Row)
	if a.Key == (eventmodel.KeyID{}) && a.ErasedAt.IsZero() {
		return row, nil
	}

	erased := int64(0)
	if !a.ErasedAt.IsZero() {
		erased = a.ErasedAt.UnixMicro()
	}
	out := append(binary.AppendVarint([]byte{personalRow}, erased), a.Key[:]...)
	if a.Key == (eventmodel.KeyID{}) {
		return append(out, row...), nil
	}

	aggregate := eventmodel.Key(a.Type, a.ID)
	key, err := p.o.Keys.Key(aggregate, a.Key)
	if errors.Is(err, eventmodel.ErrErased) || errors.Is(err, eventkeys.ErrMissing) {
		return nil, nil // meanwhile; who needs the row reads the events
	}
	if err != nil {
		return nil, err
	}

	c, err := eventmodel.NewCipher(key)
	if err != nil {
		return nil, err
	}
	return append(out, c.Encrypt(row, "row", aggregate)...), nil
}

// keptRow is the inverse. there is false if the row must be computed again from the events.
func (p *Partition) keptRow(a *eventmodel.Aggregate, b []byte) (there bool, err error) {
	if len(b) > 0 && b[0] == personalRow {
		erased, n := binary.Varint(b[1:])
		if n <= 0 || len(b) < 1+n+len(a.Key) {
			return false, nil
		}
		id := eventmodel.KeyID(b[1+n:])
		b = b[1+n+len(id):]

		if id != (eventmodel.KeyID{}) {
			aggregate := eventmodel.Key(a.Type, a.ID)
			key, err := p.o.Keys.Key(aggregate, id)
			if errors.Is(err, eventmodel.ErrErased) {
				return false, nil
			}
			if err != nil {
				return false, err
			}

			c, err := eventmodel.NewCipher(key)
			if err != nil {
				return false, err
			}
			b, err = c.Decrypt(b, "row", aggregate)
			if err != nil {
				return false, nil //nolint:nilerr // a damaged row is rebuilt
			}
		}
		defer func() {
			if there {
				a.Key, a.ErasedAt = id, timeOf(erased)
			}
		}()
	}

	a.Row, there = decodeRow(b, p.o.Model.Shape(a.Type))
	if !there {
		a.Row = connectors.Row{}
	}
	return there, nil
}

// settle finishes the deletions of keys that earlier owners have started.
func (p *Partition) settle(ctx context.Context) error {
	if !p.o.Keys.Configured() {
		return p.bury(ctx)
	}
	if err := p.o.Keys.Tidy(ctx); err != nil {
		p.owed = p.settle
		return err
	}
	p.tryBury(ctx)
	return nil
}
