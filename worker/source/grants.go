package source

import (
	"context"
	"slices"
	"sync/atomic"

	"sluice.io/sluice/connectors/capture"
)

// A database judges privileges by the present names of tables and columns. Only the progress shows that one of them is excluded under a
// former name, so that the user needs no privilege for it.

// numberedColumn identifies a column under any name.
type numberedColumn struct {
	table  string // an identity
	number int
}

// followedExclusions has the columns that are certainly excluded. It is safe for concurrent use.
type followedExclusions struct {
	columns atomic.Pointer[map[numberedColumn]bool]
	// captured has the names and the identities of the tables that do not follow the exclusion of a parent.
	captured atomic.Pointer[map[string]bool]
}

// options returns a copy of some options whose FollowsExclusion and IsCaptured ask f.
func (f *followedExclusions) options(o *capture.Options) *capture.Options {
	clone := *o
	clone.FollowsExclusion = func(identity string, number int) bool {
		columns := f.columns.Load()
		return columns != nil && (*columns)[numberedColumn{identity, number}]
	}

	clone.IsCaptured = func(id capture.TableID, identity string) bool {
		captured := f.captured.Load()
		return captured != nil && ((*captured)[id.String()] || (*captured)[identity])
	}
	return &clone
}

// followExclusions lets the database know which of the session's tables are captured, and which of their columns are excluded.
func (r *session) followExclusions() {
	columns := map[numberedColumn]bool{}
	lists := r.Options.Columns
	captured := map[string]bool{}
	for _, t := range r.tables {
		if t.isCaptured() {
			captured[t.id.String()] = true
			captured[t.Identity] = true
		}

		for _, c := range t.Columns {
			isListed := c.excluded() && !c.Guessed && lists.Excludes(c.ExcludedAs)
			if isListed && t.Identity != "" && t.wasListed() {
				columns[numberedColumn{t.Identity, c.Number}] = true
			}
		}
	}

	r.followed.columns.Store(&columns)
	r.followed.captured.Store(&captured)
}

// dryRun returns a session that has the stored progress, if that can be read. It must store and report nothing.
func dryRun(ctx context.Context, c Config) *session {
	c.alwaysWaits = func() bool { return true } // So a check suggests no grant for a table that may reveal hidden values.
	r := &session{Source: New(c), tables: map[capture.TableID]*table{}, dirty: map[capture.TableID]bool{}}
	if c.Kafka == nil && c.Direct == nil {
		return r
	}
	if p, err := timed(ctx, c.readProgress); err == nil { // a source that has never run has none
		r.restore(p)
	}
	return r
}

// preferHiding replaces the problem of each table that waits because it may reveal hidden values, as the notices do. The fix for the
// problem, such as a grant, would be wrong for a table that is to be excluded.
func (r *session) preferHiding(ctx context.Context, findings []capture.Finding) {
	isProblem := func(f capture.Finding) bool { return !f.Warning && f.Table != capture.TableID{} }
	if len(r.tables)+len(r.excluded) == 0 || !slices.ContainsFunc(findings, isProblem) {
		return
	}

	entries, err := timed(ctx, r.db.Tables)
	if err != nil {
		return // the findings are still true
	}
	r.topics = map[string]capture.TableID{}
	r.protect(ctx, entries)

	for i, f := range findings {
		t := r.tables[f.Table]
		if t == nil || !isProblem(f) {
			continue
		}
		if exposure := r.exposure(t); exposure != nil {
			findings[i] = capture.Finding{Table: t.id, Text: skippedText(t.id, exposure), Repair: exposure.Repair, NeedsNode: true}
		}
	}
}
