package publisher

import (
	"context"
	"errors"
	"time"

	"sluice.io/sluice/internal/lake/iceberg/catalog"
)

const (
	// recheckVending is the time after which a check that has not passed is repeated.
	recheckVending = 5 * time.Minute
	parallelChecks = 2
)

// vending is what is known about the credentials that the catalog vends for a table.
type vending struct {
	askedAt               time.Time
	isAnswered, hasPassed bool
	err                   error // wraps catalog.ErrNotVended
}

// checkVending tries the vended credentials of the tables that this worker has published for the first time. That runs beside the
// publications, since a node may not reach the address that engines use.
func (w *worker) checkVending(ctx context.Context) {
	for _, t := range w.tables {
		if w.checks == parallelChecks {
			return
		}
		if !t.needsVendingCheck() || time.Since(t.vending.askedAt) < recheckVending {
			continue
		}

		w.checks++
		t.vending.askedAt = time.Now()
		name := t.Name
		w.beside(func() error { return w.to.Catalog.CheckVended(ctx, name) }, func(err error) {
			w.checks--
			t.vending.isAnswered = true
			t.vending.hasPassed = err == nil
			if err == nil || errors.Is(err, catalog.ErrNotVended) {
				t.vending.err = err
			}
		})
	}
}

func (t *table) needsVendingCheck() bool {
	return !t.checkedAt.IsZero() && t.target.Connector != "" && !t.vending.hasPassed
}
