package simulation

import (
	"fmt"

	"sluice.io/sluice/internal/lake/consistent"
	"sluice.io/sluice/worker/erase"
)

// owed is the work that Sluice has accepted and must finish.
type owed struct {
	// rebuilds has, for each table that must be replaced, how often that had happened before the request.
	rebuilds map[string]int
	// erasures has the rows to erase, by the ids of their receipts.
	erasures map[string]erasure
	// expiry has, for each table, a version that must expire.
	expiry map[string]int64
}

type erasure struct {
	kind kind
	note string
}

func newOwed() owed {
	return owed{rebuilds: map[string]int{}, erasures: map[string]erasure{}, expiry: map[string]int64{}}
}

// settle waits, while the writes go on, until all work is finished, all tables have caught up with the present, and health is ok.
func (w *world) settle() {
	w.await(w.finished)
	w.catchUp()
	w.await(w.newTablesArrive)
	w.await(w.healthy)
	w.checkErased()
	w.locked(func() {
		w.erasing = false
		w.wholeGold = !w.variablePath
	})
	w.note("all is well")
}

// catchUp waits until all tables show the present, or a later time.
func (w *world) catchUp() {
	now := w.db.newest()
	for _, k := range w.kinds {
		w.awaitTable(k, now)
	}
	w.await(func() error { return w.stateReaches(now) })
	w.await(func() error { return w.goldReaches(now) })
}

// awaitTable waits until a silver table shows a transaction, or a later one.
func (w *world) awaitTable(k kind, since *transaction) {
	w.await(func() error {
		x, err := w.shows(k)
		if err == nil && x.commit < since.commit {
			return fmt.Errorf("%s shows the database at %v", w.path(k), x.at.Sub(w.began))
		}
		return err
	})
}

func (w *world) stateReaches(since *transaction) error {
	if w.variablePath {
		return nil
	}
	state, err := consistent.Store{Lake: w.lake, Connector: sinkName}.Newest(w.t.Context())
	if err != nil {
		return err
	}

	for _, k := range w.kinds {
		if state.Position.Commit <= since.commit || !state.Has([]string{w.path(k)}) {
			return fmt.Errorf("the newest state is of %v, and lacks %v", state.Time.Sub(w.began), state.Missing)
		}
	}

	return nil
}

func (w *world) goldReaches(since *transaction) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	x, err := w.goldShows()
	if err == nil && x.commit < since.commit {
		return fmt.Errorf("gold shows the database at %v", x.at.Sub(w.began))
	}
	return err
}

// finished returns an error while some work is owed.
func (w *world) finished() error {
	for id, e := range w.owed.erasures {
		var receipt erase.Receipt
		if err := w.try("GET", "/sluice/v1/erasures/"+id, nil, &receipt); err != nil {
			return err
		}

		switch {
		case receipt.State == erase.Done:
			w.locked(func() { w.erased = append(w.erased, e.note) })
		case w.db.table(e.kind).rekeyed && receipt.State == erase.Incomplete:
			w.incomplete = append(w.incomplete, id)
		case w.db.table(e.kind).rekeyed && receipt.State == erase.Refused:
		default:
			return fmt.Errorf("the erasure of %s is %s: %s %s %q", e.note, receipt.State, receipt.Step, receipt.Problem, receipt.NotReached)
		}

		w.note("the erasure of %s is %s", e.note, receipt.State)
		delete(w.owed.erasures, id)
	}

	w.mu.Lock()
	defer w.mu.Unlock()

	for _, k := range w.kinds { // nothing is owed for a table that was renamed since
		path := w.path(k)
		if before, ok := w.owed.rebuilds[path]; ok && w.replaced[path] == before {
			return fmt.Errorf("%s has not been rebuilt", path)
		}
		if version, ok := w.owed.expiry[path]; ok {
			if _, err := w.lake.Stat(w.t.Context(), fmt.Sprintf("%s/_delta_log/%020d.json", path, version)); err == nil {
				return fmt.Errorf("version %d of %s has not expired", version, path)
			}
		}
	}

	return nil
}
