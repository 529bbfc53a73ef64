package checks

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/config/approval"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/text/spelling"
	"sluice.io/sluice/worker/privacy/bans"
	"sluice.io/sluice/worker/privacy/hiding"
	"sluice.io/sluice/worker/privacy/scrub"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/evolve/drift"
	"sluice.io/sluice/worker/silver/merge/decide"
	"sluice.io/sluice/worker/silver/merge/gather"
	"sluice.io/sluice/worker/silver/table/known"
	"sluice.io/sluice/worker/silver/table/mergestate"
	"sluice.io/sluice/worker/silver/table/record"
)

// noteUnmasked notes that a column without a mask has replaced a masked one. A table usually waits before it stores such a column. It
// cannot if the rows from before the rename arrive last, or if they do not come from a database.
func (wt *Watcher) noteUnmasked(w *decide.Work, c drift.Change) {
	m := wt.table
	masked := func(name string) bool { return m.Columns.Calls(m.Lists().Masked, name, nil) }
	if !masked(c.From) || masked(c.Column) || m.Columns.BySource(c.Column) < 0 || accepted(w, c.From, c.Column) {
		return
	}

	note(w, mergestate.Finding{
		Kind:    kindUnmasked,
		Subject: c.From,
		Values:  []string{c.Column},
		Text: fmt.Sprintf("The masked column %s disappeared from the source, and %s appeared without a mask. If the column was renamed, its "+
			"values are now readable in silver.", c.From, c.Column),
	})
}

func (wt *Watcher) describeUnmasked(f mergestate.Finding) (text, repair string) {
	return f.Text, wt.setAndRebuild("silver.columns.mask", wt.table.Lists().Masked, wt.valuesOf(f.Kind))
}

// accepted reports whether an operator has decided to show a column. A table that follows migrations has waited for that decision before it
// got the column, so its rebuild need not ask again.
func accepted(w *decide.Work, masked, column string) bool {
	m := w.Table
	follows := len(w.State.Findings.Generations()) > 0
	merged := slices.Contains(m.FormerColumns, column) || slices.Contains(m.DroppedColumns, column)
	isApproved := slices.ContainsFunc(w.State.Topics,
		func(t mergestate.Topic) bool { return hiding.PolicyOf(m.Config, t.Name).Approves(column) })
	return (follows && merged) || gather.Reviewed(w.State.Findings, masked, column) || isApproved || m.Config.Decisions.Mode != approval.Guess
}

// loadErased reads the erased columns of the topics with held ones. Once is enough, since an erasure restarts the table's task.
func (wt *Watcher) loadErased(ctx context.Context) {
	for _, hold := range wt.table.Held.Holds() {
		if _, isLoaded := wt.erased[hold.Topic]; isLoaded {
			continue
		}

		stored, err := bans.Load(ctx, wt.bucket, hold.Topic)
		if err != nil {
			wt.table.Log.Debug("cannot check whether columns awaiting review were erased", "error", err)
			return
		}
		wt.erased[hold.Topic] = stored.Columns()
	}
}

// isErased reports whether an operator has erased a held column.
func (wt *Watcher) isErased(hold hiding.Hold) bool {
	var source string
	for _, topic := range wt.table.State.Topics {
		if topic.Name == hold.Topic {
			source = scrub.TableName(record.SourceOf(topic.Table))
		}
	}

	erases := func(ban *bans.ColumnBan) bool { return ban.Erases(source, hold.Column, wt.table.Config.Decisions) }
	return slices.ContainsFunc(wt.erased[hold.Topic], erases)
}

// heldNotices returns the notice about the held columns that await a decision, if there are any. An erased column needs none. It keeps
// its hold, so that lifting the erasure does not reveal it.
func (wt *Watcher) heldNotices() []notice.Notice {
	holds := slices.DeleteFunc(wt.table.Held.Holds(), wt.isErased)
	if len(holds) == 0 {
		return nil
	}

	text, repair := hiding.Advice(wt.table.Config, wt.path, wt.table.Keys, holds)
	return []notice.Notice{{
		Kind:  known.KindHeld,
		Table: wt.path,
		Text:  text + " The other columns are being updated.",
		Repair: notice.Advise(repair, "Bronze keeps the omitted values until its records expire, and they are filled in after your review.",
			"To leave a column out for good, exclude it. If you only dismiss this notice, the next one lists it again."),
		Reopens: true,
	}}
}

const kindLapse = "override-reveals"

// lapseNotices returns the notices about the columns that the connector hides, and that the table shows because of its own lists.
func (wt *Watcher) lapseNotices() (notices []notice.Notice) {
	m := wt.table
	if wt.lapses == nil && len(m.State.Topics) > 0 {
		wt.lapses = hiding.PolicyOf(m.Config, m.State.Topics[0].Name).Lapses()
	}

	for _, key := range slices.Sorted(maps.Keys(wt.lapses)) {
		shown := slices.DeleteFunc(slices.Clone(wt.lapses[key]), func(path string) bool {
			return !slices.ContainsFunc(m.Columns.Source, func(c evolve.Column) bool { return spelling.Covers([]string{c.Source}, path) })
		})
		if len(shown) == 0 {
			continue
		}

		notices = append(notices, notice.Notice{
			Kind:    kindLapse,
			Table:   wt.path,
			Subject: key,
			Text: fmt.Sprintf("The connector lists %s in %s, but this table shows the values, because %s replaces that list. If that is "+
				"intended, dismiss this notice.", strings.Join(shown, ", "), key, m.Config.KeyName(key)),
			Repair:  wt.setAndRebuild(key, hiding.ByProperty(m.Config)[key], shown),
			Reopens: true,
		})
	}

	return notices
}
