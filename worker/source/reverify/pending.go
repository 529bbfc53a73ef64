package reverify

import (
	"context"
	"slices"
	"time"

	"sluice.io/sluice/connectors/capture"
)

const (
	// repairSpacing is the shortest time between two repairs of a table. It doubles up to firstRetry with each failure, and while a
	// cause with RepairBacksOff recurs.
	repairSpacing = 10 * time.Second
	// repairCredit is how much of its pause a repair may put off, so that a cascade through several small tables is repaired at once.
	repairCredit = time.Minute
)

// pendingState is what a run remembers about the repairs that the source has requested for a table.
type pendingState struct {
	notBefore time.Time
	spacing   time.Duration
	// copying is when a copy was ordered in place of a repair, until that is complete.
	copying time.Time
}

// IsPending reports whether a table waits for a repair by difference.
func IsPending(st capture.Status, table string) bool {
	return slices.ContainsFunc(st.Tables, func(t capture.TableStatus) bool { return t.Name == table && t.PendingRepair != "" })
}

// nextPending returns the table whose pending repair is next, if there is time for one.
func (s *Schedule) nextPending(targets []target) (next target, ok bool) {
	precedes := func(a, b capture.TableStatus) bool {
		if a.RepairIsPrecaution != b.RepairIsPrecaution {
			return b.RepairIsPrecaution
		}
		return s.pending[a.Name].notBefore.Before(s.pending[b.Name].notBefore)
	}

	for _, t := range targets {
		isDue := t.table.PendingRepair != "" && t.copied() && s.pending[t.table.Name].notBefore.Before(time.Now())
		if isDue && (!ok || precedes(t.table, next.table)) {
			next = t
			ok = true
		}
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	return next, ok && time.Now().Add(repairCredit).UnixMilli() >= s.restsUntil()
}

// reviewPending forgets the tables that are gone. It also counts completed copies towards the share of the time, since each cascade may
// need another.
func (s *Schedule) reviewPending(targets []target) {
	kept := map[string]pendingState{}
	for _, t := range targets {
		p, known := s.pending[t.table.Name]
		if !known {
			continue
		}
		if !p.copying.IsZero() && t.copied() {
			s.charge(t, time.Since(p.copying))
			p.copying = time.Time{}
		}

		delete(s.pending, t.table.Name)
		kept[t.table.Name] = p
	}

	s.pending = kept
}

// repairPending repairs a table at the request of the source.
func (s *Schedule) repairPending(ctx context.Context, t target) {
	name := t.table.Name
	last := s.pending[name]
	recurs := t.table.RepairBacksOff && time.Since(last.notBefore) < firstRetry
	state := pendingState{spacing: repairSpacing}
	result, err := s.repairRows(ctx, t)
	done := err == nil
	if done && result.Obstacle == "" {
		s.update(func() { t.history.change(name, func(r *record) { r.setRepaired(result) }) })
	} else if done {
		done, err = s.copyOrReport(ctx, t, result.Found, "")
		if done {
			state.copying = time.Now()
		}
	}

	if !done || recurs {
		state.spacing = min(max(2*last.spacing, repairSpacing), firstRetry)
	}
	if isFailure(ctx, err) {
		s.Log.Warn("a table could not be repaired", "table", name, "error", err, "retry", state.spacing)
		s.update(func() { t.history.change(name, func(r *record) { r.Error = err.Error() }) })
	}
	state.notBefore = time.Now().Add(state.spacing)
	s.pending[name] = state
}

// repairRows has the source send the rows that differ, and starts the pause.
func (s *Schedule) repairRows(ctx context.Context, t target) (result capture.Repair, err error) {
	err = s.unlessRequested(ctx, func(ctx context.Context) (err error) {
		result, err = s.Source.RepairRows(ctx, t.table)
		return err
	})
	s.charge(t, result.Busy)

	if result.Obstacle != "" {
		s.Log.Info("a table cannot be repaired by difference", "table", t.table.Name, "because", result.Obstacle)
	} else if result.Sent > 0 {
		s.Log.Info("sent the rows that differed", "table", t.table.Name, "difference", Describe(result.Found), "took", result.Busy)
	}

	return result, err
}

// setRepaired records a pending repair. It begins no new interval, so a scheduled comparison still checks its effect.
func (r *record) setRepaired(result capture.Repair) {
	since := r.SinceMs
	r.Error = ""
	if result.Erased > 0 || result.Found.Unfit > 0 { // that comparison reports these
		return
	}

	r.setEqual()
	r.SinceMs = since
	if !result.Found.Equal() {
		r.setOutcome(capture.OutcomeRepaired, Describe(result.Found))
	}
}
