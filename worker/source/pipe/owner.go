package pipe

import (
	"context"
	"errors"
	"fmt"

	"sluice.io/sluice/worker/source/checkpoint"
)

// ErrTakenOver means that another process owns a source which this one had taken over.
var ErrTakenOver = errors.New("another mirror on the same lake has taken over")

// movedError makes a move to a cluster count as a takeover: the mirror must exit, and must not offer to drop the slots.
type movedError struct{ *checkpoint.MovedError }

func (e movedError) Unwrap() []error { return []error{e.MovedError, ErrTakenOver} }

// Store returns the store for the progress of a source.
func (h *Hub) Store(ctx context.Context, source string) (checkpoint.Store, error) {
	lake, err := h.o.Lake(ctx)
	return checkpoint.Store{Lake: lake, Source: source}, err
}

// Progress returns the newest checkpoint of a source.
func (h *Hub) Progress(ctx context.Context, source string) (checkpoint.Checkpoint, error) {
	s, err := h.Store(ctx, source)
	if err != nil {
		return checkpoint.Checkpoint{}, err
	}
	return s.Read(ctx)
}

// Own returns the newest checkpoint of a source, of which this process is then the owner. A process takes over only once, or two of them
// would keep fencing each other: if it later finds another owner, the error wraps ErrTakenOver, and after a move a *checkpoint.MovedError.
func (h *Hub) Own(ctx context.Context, s checkpoint.Store) (checkpoint.Checkpoint, error) {
	h.mu.Lock()
	owned := h.owned[s.Source]
	h.mu.Unlock()

	// The checkpoint is written again also by its owner, so that a write of an earlier session that is still on its way fails.
	c, err := s.Update(ctx, func(c *checkpoint.Checkpoint) error {
		switch {
		case c.Moved != "":
			return movedError{&checkpoint.MovedError{Source: s.Source, To: c.Moved}}
		case owned && c.Number > 0 && c.Owner != h.id:
			return fmt.Errorf("%w source %s. Only one can run at a time: restart this one to take the source back", ErrTakenOver, s.Source)
		}
		c.Owner = h.id
		return nil
	})
	if err != nil {
		return c, err
	}

	h.mu.Lock()
	defer h.mu.Unlock()

	h.owned[s.Source] = true
	return c, nil
}
