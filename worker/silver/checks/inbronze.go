package checks

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/privacy/bans"
	"sluice.io/sluice/worker/silver/checks/advice"
	"sluice.io/sluice/worker/silver/table/known"
	"sluice.io/sluice/worker/silver/table/mergestate"
)

// What silver has shown of a column in bronze.columns.exclude is in bronze too, and no rebuild removes it there. So the finding about old
// versions outlasts those versions, until the column is erased or the records have expired.
//
// That finding is an entry in the table's state, behind the notice that time travel still shows hidden columns. Its Values are their names.

// onlyInBronze begins the Text of such a finding. It is followed by the time in milliseconds at which the old versions were gone.
const onlyInBronze = "only-in-bronze\n"

// recheckBronze removes a finding whose old versions are gone, unless bronze still has values that it should not store.
func (wt *Watcher) recheckBronze(ctx context.Context, f mergestate.Finding) error {
	m := wt.table
	sinceMs, err := strconv.ParseInt(strings.TrimPrefix(f.Text, onlyInBronze), 10, 64)
	if err != nil { // The text still has the keys of the old versions.
		sinceMs = wt.now().UnixMilli()
		f.Text = onlyInBronze + strconv.FormatInt(sinceMs, 10)
	}

	paths := neverStoredIn(m, f.Values)
	isStored := len(paths) > 0 && len(m.State.Topics) == 0 // Without topics, nothing shows an erasure.

	// A topic's bans record what has been erased from it, and say nothing about the table's other topics.
	for _, topic := range m.State.Topics {
		stored, err := bans.Load(ctx, wt.bucket, topic.Name)
		if err != nil {
			return err
		}
		isStored = isStored || slices.ContainsFunc(paths, func(path string) bool { return bans.Fate(stored.Columns(), path) != "erased" })
	}

	retention := m.Config.BronzeRetention
	hasExpired := retention > 0 && wt.now().Sub(time.UnixMilli(sinceMs)) > retention
	// A table that is the only copy of its rows was written without bronze. Unsaved makes a later commit store the changed state.
	if !isStored || hasExpired || advice.IsOnlyCopy(m.Snap) {
		m.Unsaved = m.State.Findings.Remove(f.Kind, f.Subject) || m.Unsaved
		return nil
	}

	m.Unsaved = m.State.Findings.Put(f) || m.Unsaved
	return nil
}

// neverStoredIn returns those of some columns, and those of their members, that bronze.columns.exclude lists.
func neverStoredIn(m *known.Table, columns []string) (paths []string) {
	excluded := m.Lists().NeverStored
	for _, column := range columns {
		if m.Columns.Calls(excluded, column, nil) {
			paths = append(paths, column)
		} else {
			paths = append(paths, membersOf(m, column, excluded)...)
		}
	}

	return paths
}

// describeBronze returns the text about the values that only bronze still has, or "".
func (wt *Watcher) describeBronze(f mergestate.Finding) (text, repair string) {
	paths := neverStoredIn(wt.table, f.Values)
	if len(paths) == 0 || advice.IsOnlyCopy(wt.table.Snap) {
		return "", ""
	}

	var commands []string
	for _, path := range paths {
		commands = append(commands, notice.Command("sluice", "table", "erase", wt.path, "--column", path))
	}
	text = fmt.Sprintf("%s lists %s, but bronze keeps the values of earlier records.", config.BronzeExcludeKey, strings.Join(paths, ", "))
	return text, notice.Advise("", "To remove them, which also ends time travel to earlier versions: "+strings.Join(commands, " && "),
		"To keep the values, dismiss the notice.")
}
