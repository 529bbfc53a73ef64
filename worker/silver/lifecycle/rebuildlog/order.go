package rebuildlog

import (
	"time"

	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/lakeformat"
)

// Any node may take the request for a rebuild, but the table's task does the work, perhaps after a crash. So the request leaves what that
// task must know as a property of the old table.

// orderProperty has the Order of a rebuild, from its request to its end.
const orderProperty = lakeformat.PropRebuildOrder

// Order is what a user's request tells the task of an appended table. An automatic rebuild has the zero value.
type Order struct {
	// Accepted has the losses to which the user has agreed.
	Accepted Losses `json:"accepted,omitzero"`
	// Origin is the state of the table to which an undo returns. It is nil if the topic's point has that, or if there is no undo.
	Origin *Origin `json:"origin,omitempty"`
	// Config is a digest of the configuration that the request is about to store, or empty.
	Config string `json:"config,omitempty"`
	// StoredMs is set together with Origin or Config.
	StoredMs int64 `json:"stored_ms,omitempty"`
	// Filter and Types are silver.filter and silver.columns.types, if a request of release 0.8 changes them.
	Filter string `json:"filter,omitempty"`
	Types  string `json:"types,omitempty"`
}

// configTimeout is the time in which a request stores its configuration, after its Order.
const configTimeout = time.Minute

// AwaitsConfig reports whether the configuration with a digest is probably about to be replaced by that of the Order.
func (o Order) AwaitsConfig(digest string, now time.Time) bool {
	awaited := o.Config
	if o.Origin != nil {
		awaited = o.Origin.Config
	}
	return awaited != "" && awaited != digest && now.Sub(time.UnixMilli(o.StoredMs)) < configTimeout
}

// stoppedByRequest is the lakeformat.PropRebuilding of a table whose writers wait for a rebuild that its task has not begun.
const stoppedByRequest = "requested"

// StopForOrder stops the writers if the table still has the Order that was stored at some time.
func (p Properties) StopForOrder(storedMs int64) {
	if p.Order().StoredMs == storedMs && p[lakeformat.PropRebuilding] == "" {
		p[lakeformat.PropRebuilding] = stoppedByRequest
	}
}

// IsStoppedForOrder reports whether StopForOrder is what the writers wait for.
func (p Properties) IsStoppedForOrder() bool { return p[lakeformat.PropRebuilding] == stoppedByRequest }

// LiftOverdueStop takes StopForOrder back if the Order is gone, or if its request should have restarted the task by now.
func (p Properties) LiftOverdueStop() {
	if p.IsStoppedForOrder() && time.Since(time.UnixMilli(p.Order().StoredMs)) >= configTimeout {
		delete(p, lakeformat.PropRebuilding)
	}
}

// Losses are the causes for which a rebuild may drop rows. They are those at the time of the request, so that --drop-rows does not cover a
// file that is lost later, or another change of the retention.
type Losses struct {
	Retention   Retention `json:"retention"`
	MissingRows int64     `json:"missing_rows"`
}

// Cover reports whether they include all rows that a rebuild with some Retention drops.
//
// If 100 rows were missing when the user passed --drop-rows, a rebuild that finds 150 missing is not covered.
func (l Losses) Cover(a apitypes.RebuildAccount, r Retention) bool {
	// The account counts rows: those that were in missing files, and those that only the new retention deletes.
	return a.MissingFiles <= l.MissingRows && (a.NewRetention == 0 || r == l.Retention)
}

// Order returns the Order of the rebuild that is requested or running.
func (p Properties) Order() Order {
	var o Order
	if !p.get(orderProperty, &o) {
		return Order{}
	}
	return o
}

// SetOrder replaces the Order. The zero value removes it.
func (p Properties) SetOrder(o Order) {
	delete(p, orderProperty)
	if o != (Order{}) {
		p.set(orderProperty, o)
	}
}

// SetReceipt stores the result of a rebuild in its replacement.
func (p Properties) SetReceipt(r apitypes.RebuildReceipt) { p.set(apitypes.RebuildReceiptProperty, r) }
