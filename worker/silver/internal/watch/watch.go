// Package watch raises the notices of a silver table: a sweep that waits, shards that overwrite each other's rows, values that
// PostgreSQL's updates lose or that arrive encoded, appended events that replace each other, and values that should be masked or
// excluded; changes of the source's columns and renamed tables. It looks at merges and never changes their rows.
//
// Damage is noted as a state.Finding, which is committed with the damaged rows. The notices mirror the findings of the table that
// readers see. So they outlast restarts and changes of the configuration, and end when another table takes its place.
package watch

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/connectors/store"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/spelling"
	"sluice.io/sluice/worker/internal/privacy/bans"
	"sluice.io/sluice/worker/silver/decide"
	"sluice.io/sluice/worker/silver/gather"
	"sluice.io/sluice/worker/silver/internal/audit"
	"sluice.io/sluice/worker/silver/known"
	"sluice.io/sluice/worker/silver/record"
	"sluice.io/sluice/worker/silver/state"
)

// The kinds of notices.
const (
	kindSweep    = "sweep-waits"
	kindCollide  = "keys-collide"
	kindUnmasked = "mask-lost"
	kindNulled   = "large-values-lost"
	kindLostRows = "rows-lost"
)

const (
	// sampleRows is the most stored rows that one check reads in a merge.
	sampleRows = 256
	// Checks that read stored rows may take burst at once, and one part in share of the time in the long run.
	burst, share = 2 * time.Second, 20
)

// Watcher watches one table. It belongs to the goroutine that merges the table.
type Watcher struct {
	table  *known.Table
	board  notice.Board
	path   string // of the table in the lake
	bucket store.Bucket
	now    func() time.Time
	// spent is the time until which the checks have used up their share.
	spent time.Time
	// sweeps is the text of the notice about sweeps, or nil before the first report.
	sweeps *string
	// shown holds the notices of the findings, once mirrored is set.
	shown    []notice.Notice
	mirrored bool
	appends  bool // the mapping is known to append events
	hidden   hidden
	lapses   map[string][]string          // caches hiding.Policy.Lapses
	erased   map[string][]*bans.ColumnBan // by topic, for the topics with held columns
	shards   shards
	nulls    nulls
	encoded  encoded
	sourceChanges
}

// New returns a Watcher of the table at a path of a lake.
func New(t *known.Table, board notice.Board, lake store.Bucket, path string, now func() time.Time) *Watcher {
	return &Watcher{table: t, board: board, path: path, bucket: lake, now: now, erased: map[string][]*bans.ColumnBan{}}
}

// Look checks a merge that is decided and not yet committed. A check that cannot read the table is skipped.
func (x *Watcher) Look(ctx context.Context, w *decide.Work) {
	x.loadErased(ctx)
	x.checkCopy(w)
	if len(w.Events) == 0 {
		return
	}

	x.checkAppends(w)
	x.checkEncoded(w)
	x.checkColumnLimit(w)
	x.checkTimes(w)
	x.checkTextOrder(w)
	if !x.table.Keyed() || x.table.Config.Appends() {
		return
	}

	start := x.now()
	if x.spent.Before(start) {
		x.spent = start
	}

	mayRead := x.spent.Sub(start) < burst*share
	for _, err := range []error{x.findCollisions(ctx, w, mayRead), x.findNulled(ctx, w, mayRead)} {
		if err != nil {
			x.table.Log.Debug("cannot compare changes with stored rows", "error", err)
		}
	}

	if mayRead {
		x.spent = x.spent.Add(x.now().Sub(start) * share)
	}
}

// Inspect notes what the loaded table has that does not fit the configuration. It reads rows only once. Call it between merges.
func (x *Watcher) Inspect(ctx context.Context) {
	if x.table.Delta == nil {
		return
	}

	x.loadErased(ctx)
	x.recheckAppends()
	x.findExcludedKey()
	if err := x.findPast(ctx); err != nil {
		x.table.Log.Debug("cannot compare the table with others of its columns", "error", err)
	}
	if err := x.findReadable(ctx); err != nil {
		x.table.Log.Debug("cannot check that masked columns are masked", "error", err)
	}
	if err := x.recheckOldVersions(ctx); err != nil {
		x.table.Log.Debug("cannot check whether old versions have been vacuumed", "error", err)
	}
}

// Report brings the notices up to date with the committed state. It is for the table that readers see, not for one that is being
// rebuilt beside it. audited has the open notices of package audit.
func (x *Watcher) Report(audited []notice.Notice) {
	x.reportFindings(audited)
	if !x.table.Unsaved {
		x.reportSweeps()
	}
}

// note adds a finding to the state that a merge commits.
func note(w *decide.Work, f state.Finding) {
	w.StateChanged = w.State.Findings.Put(f) || w.StateChanged
}

// LostRows returns the finding that another writer has taken rows or changes from the table.
func LostRows(cause string) state.Finding {
	return state.Finding{
		Kind: kindLostRows,
		Text: "Rows or changes that were already merged are missing from the table: " + cause + ". Only a rebuild restores them. If the " +
			"table's task has failed, restart it to merge new changes.",
	}
}

// ReportLostRows raises the notice of LostRows for a table that cannot be merged into any more.
func (x *Watcher) ReportLostRows(cause string) {
	f := LostRows(cause)
	x.board.Raise(notice.Notice{
		Key:      notice.Key{Kind: f.Kind, Table: x.path},
		Text:     f.Text,
		Repair:   x.rebuild(),
		Standing: true,
		Reopens:  true,
	})
}

// retract removes a finding from the state that a merge commits.
func retract(w *decide.Work, kind string) {
	w.StateChanged = w.State.Findings.Remove(kind, "") || w.StateChanged
}

func (x *Watcher) reportFindings(audited []notice.Notice) {
	open := slices.Concat(x.typeNotices(), x.heldNotices(), x.lapseNotices())
	for _, f := range x.table.State.Findings {
		if text, repair := x.describe(f); text != "" {
			open = append(open, notice.Notice{
				Key:      notice.Key{Kind: f.Kind, Table: x.path, Subject: f.Subject},
				Text:     text,
				Repair:   repair,
				Standing: true,
				Reopens:  f.Kind == kindLostRows,
			}) // another loss has another text
		}
	}

	for _, n := range audited {
		if !slices.ContainsFunc(open, func(o notice.Notice) bool { return explains(o, n) }) {
			open = append(open, n)
		}
	}

	if x.mirrored && slices.Equal(open, x.shown) {
		return
	}
	x.shown, x.mirrored = open, true
	for _, n := range open {
		x.board.Raise(n)
	}

	for _, kind := range []string{kindCollide, kindUnmasked, kindReadable, kindNulled, kindEncoded, kindOverwritten, kindRenamed,
		kindRescued, kindType, kindTableRenamed, kindLostRows, kindDoubled, kindColumnLimit, kindUnreadable, kindUnset, kindTextOrder,
		known.KindHeld, kindLapse, audit.KindIncomplete, gather.KindTombstonesIgnored, gather.KindSchemasUnopened} {
		notice.ClearIf(x.board, kind, func(k notice.Key) bool {
			return k.Table == x.path && !slices.ContainsFunc(open, func(n notice.Notice) bool { return n.Key == k })
		})
	}
}

// explains reports whether a notice names the cause of what an audit has found, and so has the better advice. A renamed table is only a
// guess, and dismissing that must not hide the missing rows.
func explains(n, audited notice.Notice) bool {
	return n.Key == audited.Key || (audited.Kind == audit.KindIncomplete && n.Kind == kindLostRows)
}

// describe returns the notice of a finding, with the repair that remains under the current configuration. The text is empty if the
// finding needs no attention.
func (x *Watcher) describe(f state.Finding) (text, repair string) {
	c := x.table.Config
	switch f.Kind {
	case kindCollide:
		if f.Subject == subjectSharedKeys {
			return f.Text, x.restoreKeys(f)
		}
		if x.collisionIsDue(f) {
			return f.Text, x.setAndRebuild("silver.shards", c.SilverShards, []string{x.path})
		}
	case kindUnmasked:
		return f.Text, x.setAndRebuild("silver.columns.mask", x.table.Lists().Masked, x.valuesOf(f.Kind))
	case kindNulled:
		return f.Text, x.setAndRebuild("silver.columns.keep.on.null", c.SilverColumnsKeepOnNull, x.valuesOf(f.Kind))
	case kindRenamed:
		return x.describeRenamed(f)
	case kindRescued:
		return x.describeRescued(f)
	case kindTableRenamed:
		return x.describeTableRenamed(f)
	case kindColumnLimit:
		return x.describeColumnLimit(f)
	case kindUnreadable:
		return x.describeUnreadable(f)
	case kindUnset:
		return x.describeUnset(f)
	case kindTextOrder:
		return x.describeTextOrder(f)
	case kindDoubled:
		return f.Text, ""
	case kindEncoded:
		return x.describeEncoded(f)
	case kindReadable:
		if f.Subject == subjectOldVersions {
			return x.describeOldVersions(f), ""
		}
		if f.Subject == subjectKey {
			return f.Text, x.setAndRebuild("silver.columns.mask", x.table.Lists().Masked, f.Values)
		}
		return f.Text + x.erasureAdvice(f.Values), x.rebuild()
	case gather.KindSchemasUnopened:
		return f.Text, x.setAndRebuild(gather.SchemasEnableKey, nil, []string{"true"})
	case gather.KindTombstonesIgnored, kindOverwritten, kindLostRows:
		return f.Text, x.rebuild()
	}

	return "", ""
}

// valuesOf returns the values of all findings of a kind. Each repair sets a whole list, so it must serve them all.
func (x *Watcher) valuesOf(kind string) (out []string) {
	for _, f := range x.table.State.Findings {
		if f.Kind == kind {
			out = append(out, f.Values...)
		}
	}
	return out
}

func (x *Watcher) reportSweeps() {
	m := x.table
	var texts, repairs []string
	for i := range m.State.Sweeps {
		s := &m.State.Sweeps[i]
		if !m.Due(&s.Wait, x.now().UnixMilli()) && !m.State.Lineages.Past(s.End.Record.Topic, gather.LogName(&s.End), s.Stamp) {
			continue // other partitions may still bring the missing rows
		}
		texts = append(texts, fmt.Sprintf("A snapshot of %s is missing %d of its %d rows.", record.SourceText(record.TableKey(s.End.Source)),
			s.Missing, s.Rows))
		answer := "# " + notice.Command("sluice", "connector", "sweep", m.Connector, x.path, "--snapshot", s.ID())
		repairs = append(repairs, "# If the snapshot had a filter, this keeps the rows:", answer+" --reject",
			fmt.Sprintf("# If the source has deleted them, this deletes %d rows:", s.Missing), answer+" --confirm")
	}

	n := notice.Notice{
		Key:      notice.Key{Kind: kindSweep, Table: x.path},
		Text:     strings.Join(texts, " "),
		Repair:   strings.Join(repairs, "\n"),
		Standing: true,
	}

	said := n.Text + n.Repair
	if x.sweeps != nil && *x.sweeps == said {
		return
	}

	x.sweeps = &said
	if said == "" {
		x.board.Clear(n.Key)
		return
	}
	n.Text += " The rows are kept until you run one of the two commands. Other changes are still merged."
	x.board.Raise(n)
}

// setAndRebuild returns the command that adds to a list in the table's settings what it lacks, and rebuilds the table with it.
func (x *Watcher) setAndRebuild(key string, has, needs []string) string {
	values := slices.Clone(has)
	for _, v := range needs {
		if !spelling.Lists(values, v, needs) {
			values = append(values, v)
		}
	}

	if len(values) == len(has) {
		return x.rebuild()
	}
	return x.rebuild() + " " + notice.Command(x.table.Config.Settings(key, strings.Join(values, ","))...)
}

func (x *Watcher) rebuild() string { return notice.Rebuild(x.bucket.URL(), x.path, x.table.Connector) }
