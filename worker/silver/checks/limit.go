package checks

import (
	"fmt"
	"strconv"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/silver/merge/decide"
	"sluice.io/sluice/worker/silver/table/mergestate"
)

// kindColumnLimit is about fields that got no column. The values of its finding are the first such event, and the limit at that time.
const kindColumnLimit = "column-limit"

// checkColumnLimit notes that a merge has fields for which the table has no room.
func (wt *Watcher) checkColumnLimit(w *decide.Work) {
	limit := strconv.Itoa(wt.table.Config.SilverColumnsMax)
	noted, _ := w.State.Findings.Get(kindColumnLimit, "")
	if w.SurplusEvent == "" || (len(noted.Values) == 2 && noted.Values[1] == limit) {
		return
	}
	note(w, mergestate.Finding{Kind: kindColumnLimit, Values: []string{w.SurplusEvent, limit}})
}

// describeColumnLimit does not name the fields, because their names may contain personal IDs.
func (wt *Watcher) describeColumnLimit(f mergestate.Finding) (text, repair string) {
	if len(f.Values) != 2 {
		return "", ""
	}

	text = fmt.Sprintf("The table has reached the limit of %s columns in %s, so further fields are stored in %s (first seen in the event "+
		"%s).", f.Values[1], config.ColumnsMaxKey, lakeformat.ColRescued, f.Values[0])
	if wt.table.Keyed() && !wt.table.Config.Appends() {
		text += " An update replaces all of these fields, even if it only contains what has changed."
	}

	const choices = "\n# If the names of fields contain an ID, have the producer send it as a value, or set silver.columns.include." +
		"\n# To keep the limit, dismiss this notice."

	reached, _ := strconv.Atoi(f.Values[1])
	if wt.table.Config.SilverColumnsMax > reached {
		return text, wt.rebuild() + choices
	}
	return text, wt.table.Rebuild(config.ColumnsMaxKey, strconv.Itoa(min(5*reached, config.MaxColumnsMax))) + choices
}
