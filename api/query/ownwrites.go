package query

import (
	"context"
	"net/http"

	"sluice.io/sluice/internal/apitypes"
)

// awaitWrites waits until the tables of a query contain the events at the positions that its request names. It binds the query only to
// learn those tables, and gives up its turn while it waits, so that other queries can run.
func (h *Handler) awaitWrites(r *http.Request, bind func() error) error {
	waiter := apitypes.OwnWritesFrom(r.Context())
	if waiter == nil {
		return nil
	}

	for {
		unbound := h.inTurn(r, bind)
		waited, err := waiter.Await(r.Context())
		if err != nil {
			return &refusal{http.StatusServiceUnavailable, err}
		}

		// Binding stops at a table or a column that the event has yet to create, so the query may read further tables.
		if unbound == nil || !waited {
			return unbound
		}
	}
}

func (h *Handler) inTurn(r *http.Request, do func() error) error {
	done, err := h.turn(r)
	if err != nil {
		return err
	}
	defer done()
	return do()
}

// nameable returns the paths of the tables that a short name may stand for.
func (h *Handler) nameable(ctx context.Context) ([]string, error) {
	return apitypes.OwnWritesFrom(ctx).List(ctx, h.Tables)
}
