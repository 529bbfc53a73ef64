// Package checks raises the notices of a silver table: a sweep that waits, shards that overwrite each other's rows, values that
// PostgreSQL's updates lose or that arrive encoded, appended events that replace each other, and values that should be masked or
// excluded; changes of the source's columns and renamed tables. It looks at merges and never changes their rows.
//
// Damage is noted as a mergestate.Finding, which is committed with the damaged rows. The notices mirror the findings of the table that
// readers see. So they outlast restarts and changes of the configuration, and end when another table takes its place.
//
// Start reading at the list in checks.go.
package checks

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/text/spelling"
	"sluice.io/sluice/worker/privacy/bans"
	"sluice.io/sluice/worker/privacy/reveal"
	"sluice.io/sluice/worker/silver/checks/audit"
	"sluice.io/sluice/worker/silver/merge/decide"
	"sluice.io/sluice/worker/silver/merge/gather"
	"sluice.io/sluice/worker/silver/table/known"
	"sluice.io/sluice/worker/silver/table/mergestate"
	"sluice.io/sluice/worker/silver/table/record"
)

// The kinds of notices.
const (
	kindSweep    = "sweep-waits"
	kindCollide  = "keys-collide"
	kindUnmasked = "mask-lost"
	kindNulled   = "large-values-lost"
)

const (
	// sampleRows is the most stored rows that one check reads in a merge.
	sampleRows = 256
	// Checks that read stored rows may take burst at once, and one part in share of the time in the long run.
	burst, share = 2 * time.Second, 20
)

// Watcher watches one table. It belongs to the goroutine that merges the table.
type Watcher struct {
	table    *known.Table
	reporter notice.Reporter
	path     string // of the table in the lake
	bucket   objstore.Bucket
	now      func() time.Time
	// spent is the time until which the checks have used up their share.
	spent time.Time
	// shown has the notices of the checks, shownSweeps that of the sweeps, and shownLayout that of reportLayout.
	shown, shownSweeps, shownLayout notice.Synced

	appends bool // the mapping is known to append events
	hidden  hidden
	lapses  map[string][]string          // caches hiding.Policy.Lapses
	erased  map[string][]*bans.ColumnBan // by topic, for the topics with held columns
	shards  shards
	nulls   nulls
	encoded encoded
	sourceChanges
}

// New returns a Watcher of the table at a path of a lake.
func New(t *known.Table, reporter notice.Reporter, lake objstore.Bucket, path string, now func() time.Time) *Watcher {
	return &Watcher{table: t, reporter: reporter, path: path, bucket: lake, now: now, erased: map[string][]*bans.ColumnBan{}}
}

// Look checks a merge that is decided and not yet committed. A check that cannot read the table is skipped.
func (wt *Watcher) Look(ctx context.Context, w *decide.Work) {
	wt.loadErased(ctx)
	for _, c := range checks {
		if c.look != nil && (len(w.Events) > 0 || c.looksWithoutEvents) {
			c.look(wt, w)
		}
	}

	if err := wt.checkNumbers(ctx, w); err != nil {
		wt.table.Log.Debug("cannot read the columns of text that get numbers", "error", err)
	}

	if len(w.Events) == 0 || !wt.table.Keyed() || wt.table.Config.Appends() {
		return
	}

	start := wt.now()
	if wt.spent.Before(start) {
		wt.spent = start
	}

	mayRead := wt.spent.Sub(start) < burst*share
	for _, c := range checks {
		if c.compare == nil {
			continue
		}
		if err := c.compare(wt, ctx, w, mayRead); err != nil {
			wt.table.Log.Debug("cannot compare changes with stored rows", "check", c.kind, "error", err)
		}
	}

	if mayRead {
		wt.spent = wt.spent.Add(wt.now().Sub(start) * share)
	}
}

// Inspect notes what the loaded table has that does not fit the configuration. It reads rows only once. Call it between merges.
func (wt *Watcher) Inspect(ctx context.Context) {
	if wt.table.Delta == nil {
		return
	}

	wt.loadErased(ctx)
	for _, c := range checks {
		if c.inspect == nil {
			continue
		}
		if err := c.inspect(wt, ctx); err != nil {
			wt.table.Log.Debug("cannot inspect the table", "check", c.kind, "error", err)
		}
	}
}

// Report brings the notices up to date with the committed state. It is for the table that readers see, not for one that is being
// rebuilt beside it. audited has the open notices of package audit.
func (wt *Watcher) Report(audited []notice.Notice) {
	var open []notice.Notice
	for _, c := range checks {
		open = append(open, c.notices(wt)...)
	}
	for _, n := range audited {
		if !slices.ContainsFunc(open, func(o notice.Notice) bool { return explains(o, n) }) {
			open = append(open, n)
		}
	}

	wt.shown.Sync(wt.reporter, notice.OfTable(wt.path, checkedKinds...), open...)
	wt.reportLayout()
	if !wt.table.Unsaved { // The commands that answer a sweep look for it in the stored state.
		wt.shownSweeps.Sync(wt.reporter, notice.OfTable(wt.path, kindSweep), wt.sweepNotices()...)
	}
}

// note adds a finding to the state that a merge commits.
func note(w *decide.Work, f mergestate.Finding) { markChanged(w, w.State.Findings.Put(f)) }

// retract removes a finding from the state that a merge commits.
func retract(w *decide.Work, kind string) { markChanged(w, w.State.Findings.Remove(kind, "")) }

// markChanged makes a merge commit its state if that has changed.
func markChanged(w *decide.Work, changed bool) { w.StateChanged = w.StateChanged || changed }

// explains reports whether a notice names the cause of what an audit has found, and so has the better advice. A renamed table is only a
// guess, and dismissing that must not hide the missing rows.
func explains(n, audited notice.Notice) bool {
	return n.Key == audited.Key || (audited.Kind == audit.KindIncomplete && n.Kind == kindLostRows)
}

// valuesOf returns the values of all findings of a kind. Each repair sets a whole list, so it must serve them all.
func (wt *Watcher) valuesOf(kind string) (out []string) {
	for _, f := range wt.table.State.Findings {
		if f.Kind == kind {
			out = append(out, f.Values...)
		}
	}
	return out
}

// sweepNotices returns the notice about the sweeps that wait for an answer, if there are any.
func (wt *Watcher) sweepNotices() []notice.Notice {
	m := wt.table
	var texts, repairs []string
	for i := range m.State.Sweeps {
		s := &m.State.Sweeps[i]
		if !m.Due(&s.Wait, wt.now().UnixMilli()) && !m.State.Lineages.Past(s.End.Record.Topic, gather.LogName(&s.End), s.Stamp) {
			continue // other partitions may still bring the missing rows
		}
		texts = append(texts, fmt.Sprintf("snapshot of %s is missing %d of its %d rows", record.SourceText(record.TableKey(s.End.Source)),
			s.Missing, s.Rows))
		answer := "# " + notice.Command("sluice", "connector", "sweep", m.Connector, wt.path, "--snapshot", s.ID())
		repairs = append(repairs, "# If the snapshot had a filter, this keeps the rows:", answer+" --reject",
			fmt.Sprintf("# If the source has deleted them, this deletes %d rows:", s.Missing), answer+" --confirm")
	}

	if len(texts) == 0 {
		return nil
	}

	return []notice.Notice{{
		Kind:  kindSweep,
		Table: wt.path,
		Text: "A " + strings.Join(texts, ", and a ") + ". The rows are kept until you run one of the two commands, and other changes are " +
			"still merged.",
		Repair: strings.Join(repairs, "\n"),
	}}
}

// setAndRebuild returns the command that adds to a list in the table's settings what it lacks, and rebuilds the table with it.
func (wt *Watcher) setAndRebuild(key string, has, needs []string) string {
	values := slices.Clone(has)
	for _, v := range needs {
		if !spelling.Lists(values, v, needs) {
			values = append(values, v)
		}
	}

	if len(values) == len(has) {
		return wt.rebuild()
	}
	return wt.rebuild() + " " + notice.Command(wt.table.Config.Settings(key, strings.Join(values, ","))...)
}

// rebuildWith returns the command that rebuilds the table with some settings, and confirms them if they need that.
func (wt *Watcher) rebuildWith(settings []string) string {
	return strings.TrimSpace(wt.rebuild() + " " + notice.Command(reveal.Confirmed(wt.table.Config.Raw, settings...)...))
}

func (wt *Watcher) rebuild() string {
	return notice.Rebuild(wt.bucket.URL(), wt.path, wt.table.Connector)
}
