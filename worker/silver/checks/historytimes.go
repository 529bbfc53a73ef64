package checks

import (
	"fmt"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/text/timetext"
	"sluice.io/sluice/worker/silver/merge/decide"
	"sluice.io/sluice/worker/silver/merge/historytime"
	"sluice.io/sluice/worker/silver/table/mergestate"
)

// A history takes its times from its first ordering column only if that has a time's type. JSON has no such type, so a column of ISO 8601
// text gets a suggestion: a finding of kindTextOrder whose values are the column and the result of tableOf.
const subjectHistoryTimes, historyHint = "history times", "history"

func (wt *Watcher) checkHistoryTimes(w *decide.Work) {
	m := wt.table
	if !historytime.Wanted(m.Config) || !m.Sequenced() || len(w.Events) == 0 {
		return
	}
	k := m.Columns.Meant(m.Config.SilverSequenceBy[0])
	if k < 0 || m.Columns.Source[k].Type.Kind != schema.String || m.HasOwnType(m.Columns.Source[k].Source) {
		return
	}

	column := m.Columns.Source[k].Source
	if _, isTime := timetext.ParseISO(w.Peek(&w.Events[0]).After.Get(column).Str); isTime {
		note(w, mergestate.Finding{Kind: kindTextOrder, Subject: subjectHistoryTimes, Text: historyHint, Values: []string{column, tableOf(w)}})
	}
}

func (wt *Watcher) describeHistoryTimes(f mergestate.Finding) (text, repair string) {
	if !historytime.Wanted(wt.table.Config) {
		return "", ""
	}

	column, table := f.Values[0], f.Values[1]
	text = fmt.Sprintf("The history is ordered by %s, but takes __START_AT and __END_AT from the commits or records, because that column is "+
		"text. After a backfill or a late event, versions have other times than their rows, and may end before they start.", column)
	return text, notice.Advise(wt.rebuildAs(table+column, "timestamp"), "To keep the times as they are, dismiss this notice.")
}
