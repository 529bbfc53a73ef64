package consistent

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"sluice.io/sluice/internal/lake/objstore"
)

// trusted is how long a Reader assumes that the Object it has read last still exists. After that, the Objects that followed it may have
// expired, or all of them may have been removed and numbered again.
const trusted = time.Minute

// Reader finds the newest Object of a sink, usually with one request if there is no new one. It is safe for concurrent use.
type Reader struct {
	store Store

	mu   sync.Mutex
	last *Object
	read time.Time // when last was read, by the wall clock, which also runs while the machine sleeps
}

// NewReader returns a Reader.
func NewReader(s Store) *Reader { return &Reader{store: s} }

// Newest returns an Object that was the newest at some time during the call. The error wraps ErrNone if the sink has written none.
func (r *Reader) Newest(ctx context.Context) (*Object, error) {
	r.mu.Lock()
	last, read := r.last, r.read
	r.mu.Unlock()
	began := time.Now().Round(0)
	o, err := r.follow(ctx, last, began.Sub(read) < trusted)
	if errors.Is(err, ErrNone) {
		o, err = r.store.Newest(ctx)
	}

	r.mu.Lock()
	defer r.mu.Unlock()

	if o != last && (err == nil || errors.Is(err, ErrNone)) && began.After(r.read) {
		r.last = o
		r.read = began
	}
	return o, err
}

// follow returns the newest Object from a known one on. The error is ErrNone if the known one is of no help.
func (r *Reader) follow(ctx context.Context, known *Object, exists bool) (*Object, error) {
	if known == nil {
		return nil, ErrNone
	}

	number, err := r.store.highestFrom(ctx, known.Number)
	if err != nil {
		return nil, err
	}
	if number == known.Number && exists {
		return known, nil
	}
	return r.store.Read(ctx, number)
}

// Newest returns the newest Object without listing all of them. The error wraps ErrNone if the sink has written none.
func (s Store) Newest(ctx context.Context) (*Object, error) {
	for {
		number, err := s.anyNumber(ctx)
		if err != nil {
			return nil, err
		}

		number, err = s.highestFrom(ctx, number)
		if err != nil {
			return nil, err
		}
		o, err := s.Read(ctx, number)
		if !errors.Is(err, ErrNone) {
			return o, err
		}
		// The search began among Objects that were just being deleted.
	}
}

// anyNumber returns the number of the last Object on the first page of a listing.
func (s Store) anyNumber(ctx context.Context) (int64, error) {
	const most = 1000 // one page of an object store
	found, listed := int64(0), 0
	for info, err := range s.Lake.List(ctx, s.prefix(), "") {
		if err != nil {
			return 0, fmt.Errorf("list the states of connector %s: %w", s.Connector, err)
		}
		if number, ok := s.numberOf(info.Key); ok {
			found = number
			listed++
		}
		if listed == most {
			break
		}
	}

	if found == 0 {
		return 0, fmt.Errorf("connector %s has not written a state yet: %w", s.Connector, ErrNone)
	}
	return found, nil
}

// highestFrom returns the highest number of the unbroken series that begins with a number. It doubles its step, and then halves it.
func (s Store) highestFrom(ctx context.Context, number int64) (int64, error) {
	growing := true
	for step := int64(1); step > 0; {
		_, err := s.Lake.Stat(ctx, s.key(number+step))
		switch {
		case errors.Is(err, objstore.ErrNotFound):
			growing = false
		case err != nil:
			return 0, fmt.Errorf("find the newest state of connector %s: %w", s.Connector, err)
		default:
			number += step
		}

		if growing {
			step *= 2
		} else {
			step /= 2
		}
	}

	return number, nil
}
