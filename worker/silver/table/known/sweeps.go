package known

import (
	"context"

	"sluice.io/sluice/worker/silver/table/mergestate"
)

// FewRows is the number of rows that a sweep may always delete.
const FewRows = 20

// TooMany reports whether a sweep would delete more than silver.snapshot.sweep.max.percent allows.
func (m *Table) TooMany(s *mergestate.Sweep) bool {
	return s.Missing > FewRows && s.Missing*100 > s.Rows*int64(100-m.Config.SilverSweepSpares)
}

// Verdict returns what becomes of a waiting sweep, or "" if it goes on waiting. Besides the operator, a new configuration or late rows of
// the snapshot can decide. Such a confirmation is stored like the operator's.
func (m *Table) Verdict(ctx context.Context, s *mergestate.Sweep, nowMs int64) (mergestate.Answer, error) {
	if !m.Config.SilverSnapshotSweep || m.Config.SilverDeleteMode == "ignore" {
		return mergestate.Reject, nil
	}
	if m.TooMany(s) {
		return m.Questions.Answer(ctx, s.ID(), nowMs)
	}

	q, err := m.Questions.Get(ctx, s.ID())
	if err != nil {
		return "", err
	}
	if q != nil && q.Answer != "" {
		return q.Answer, nil
	}
	return mergestate.Confirm, m.Questions.Put(ctx, s, mergestate.Confirm)
}
