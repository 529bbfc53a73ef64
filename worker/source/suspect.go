package source

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/layout"
)

// overdueAfter is how long a table may wait for a repair before that is worth a notice.
const overdueAfter = 15 * time.Minute

// weeklyVerification is the setting that notices suggest for turning repairs on. They do not wait for the interval.
const weeklyVerification = config.VerifyIntervalKey + "=604800000"

// staleByStatement is the only reason for a stale table that a repair by difference can remove. It is stored.
const staleByStatement = "a statement was logged without its rows"

// byInvisibleTrigger is the reason for suspecting the tables that such a statement does not name. It is stored, and yields to any other.
const byInvisibleTrigger = "a statement that was logged without its rows may have run a trigger or function"

// suspicion records that rows of a table may have changed without events, so that it needs a repair by difference. It is stored.
type suspicion struct {
	// Reason is empty if there is no suspicion.
	Reason  string `json:"reason"`
	SinceMs int64  `json:"since_ms"`
	// Certain means that the table must be copied if it cannot be repaired by difference.
	Certain bool `json:"certain,omitempty"`
	// Statement means that one of the causes is a statement which was logged without its rows, or a change that was skipped. Advice
	// is the capture.Event.Advice of the latter.
	Statement bool   `json:"statement,omitempty"`
	Advice    string `json:"advice,omitempty"`
}

// repairState is the part of a table's progress that repairs by difference need.
type repairState struct {
	Suspect suspicion `json:"suspect,omitzero"`
	// Cascades is the last capture.Finding.Cascades of the table.
	Cascades string `json:"cascades,omitempty"`
	// Repaired is the number of ordinals that repairs have reserved for their events.
	Repaired uint64 `json:"repaired,omitempty"`
}

// suspect orders a repair by difference. Like the order to copy, it is stored together with its evidence (law 4).
func (r *session) suspect(t *table, why string, certain bool) {
	t.suspicions++
	replacesPrecaution := t.Suspect.Reason == byInvisibleTrigger && why != byInvisibleTrigger
	if t.Suspect.Reason == "" || replacesPrecaution || (certain && !t.Suspect.Certain) {
		t.Suspect = suspicion{Reason: why, SinceMs: cmp.Or(t.Suspect.SinceMs, time.Now().UnixMilli()), Certain: certain}
		r.dirty[t.id] = true
		r.unsaved = true
	}
}

// rowsChanged is like outdated, for a table that still has the same columns and key. A repair cannot see the rows that a filter keeps
// from silver, and bronze needs their deletes for a rebuild with another filter.
func (r *session) rowsChanged(t *table, why string, mayCopy bool) {
	if mayCopy && t.Copy == "" && r.repairable(t) && slices.ContainsFunc(r.sinks, t.isMergedWhole) {
		r.suspect(t, why, true)
	} else {
		r.outdated(t, why, mayCopy)
	}
}

// repartitioned reports whether the catalog shows that a table has other partitions, but the same columns and key.
func (r *session) repartitioned(t *table, e capture.Entry) bool {
	db, ok := r.db.(capture.Partitioned)
	return ok && slices.Equal(e.Key, t.Key) && db.Repartitioned(t.Stamp, e.Stamp)
}

// cascaded handles the change of a parent row.
func (r *session) cascaded(ev *capture.Event) {
	if t := r.tables[ev.ID]; t != nil && !t.Gone && !t.unlisted {
		r.suspect(t, ev.Reason, false)
	}
}

// statementLogged handles a statement that is logged in place of its rows. Unlike outdated, it never restarts a copy, which would not end
// while the session goes on writing. An operator must dismiss the notice, since nothing shows that the session has ended.
//
// The log does not say whether a statement has run a trigger or a stored function, and the catalog hides both from a user who may only
// read. So all other tables are compared too.
func (r *session) statementLogged(ev *capture.Event) {
	for _, t := range r.tables {
		if !t.Gone && !t.unlisted {
			r.suspect(t, byInvisibleTrigger, false)
		}
	}

	n := notice.Notice{
		Kind:        kindStatement,
		Reopens:     true,
		Information: r.repairsAll,
		Text:        "a session has logged a statement instead of its changes to a table that is not captured. " + reconnectAdvice,
	}

	steps := ""
	if t := r.tables[ev.ID]; t != nil && !t.Gone && !t.unlisted {
		n = r.missedRows(t, ev, "a session has logged a statement instead of its changes to table "+t.id.String())
		steps = r.laterSteps(t)
	}

	others := "they are compared and repaired in the background"
	if !r.repairsAll {
		others = "verify all tables, and take a snapshot of those that differ"
		n.Repair += notice.Command("sluice", "source", "verify", r.Options.Name) + " && "
	}

	r.raiseUntilDismissed(n, steps, "A trigger or stored function may have changed other tables, so "+others+".")
}

// rowsSkipped is like statementLogged for changes that the log has only in part. It has those of triggers too, so no other table suffers.
func (r *session) rowsSkipped(ev *capture.Event) {
	if t := r.tables[ev.ID]; t != nil && !t.Gone && !t.unlisted {
		n := r.missedRows(t, ev, fmt.Sprintf("changes to table %s were skipped, because %s", t.id, ev.Reason))
		r.raiseUntilDismissed(n, r.laterSteps(t))
	}
}

// missedRows orders the repair of the table of a statement or of skipped changes, and returns the beginning of its notice.
func (r *session) missedRows(t *table, ev *capture.Event, text string) notice.Notice {
	r.suspect(t, ev.Reason, false)
	if !t.Suspect.Statement || t.Suspect.Advice != ev.Advice {
		t.Suspect.Statement = true
		t.Suspect.Advice = ev.Advice
		r.dirty[t.id] = true
	}

	n := notice.Notice{Kind: kindStatement, Subject: t.id.String(), Reopens: true, Text: text + ". " + firstStep(t)}
	if !r.repairable(t) {
		n.Repair = notice.Command("sluice", "source", "snapshot", r.Options.Name, t.id.String()) + "\n"
	}
	return n
}

func (r *session) raiseUntilDismissed(n notice.Notice, advice ...string) {
	n.Repair += notice.Command("sluice", "connector", "notices", r.Options.Name, "--dismiss", kindStatement)
	n.Repair = notice.Advise(n.Repair, append(advice, "Dismiss this notice last.")...)
	r.Notices.Raise(n.Shortened())
}

const reconnectAdvice = "First reconnect the sessions whose binlog_format is not ROW, including those in connection pools, since they " +
	"keep their format"

// firstStep returns what must be done first after a statement was logged without its rows.
func firstStep(t *table) string {
	if t.Suspect.Advice != "" {
		return "First " + t.Suspect.Advice
	}
	return reconnectAdvice
}

// laterSteps says how the table is corrected after the first step.
func (r *session) laterSteps(t *table) string {
	if r.repairable(t) {
		return "The table is repaired in the background."
	}

	advice := "Take the snapshot only after the first step, which is described above, or the table becomes stale again."
	if r.allowsRepairs(t) {
		advice += fmt.Sprintf("\nInstead of the snapshot, you can turn on background verification, which repairs such tables: `%s`",
			setCommand(r.Options.Name, weeklyVerification))
	}
	return advice
}

// reviewSuspicions runs after each poll of the catalog. The log is read with the foreign keys of the last check, so it may have missed a
// cascade of one that has been added or dropped.
func (r *session) reviewSuspicions() {
	cascades := map[capture.TableID]string{}
	for _, w := range r.warnings {
		cascades[w.Table] += w.Cascades
	}

	r.repairsAll = true
	for id, t := range r.tables {
		if t.Gone || t.unlisted {
			continue
		}
		r.repairsAll = r.repairsAll && r.repairable(t)

		if t.Cascades != cascades[id] {
			t.Cascades = cascades[id]
			r.dirty[id] = true
			if t.Copy == "" || t.Cursor != "" {
				r.suspect(t, "its foreign keys have changed", false)
			}
		}

		if t.Suspect.Statement && t.Stale == "" && !r.repairable(t) {
			t.Stale = staleByStatement
			r.dirty[id] = true
		} else if t.Stale == staleByStatement && r.repairable(t) { // the suspicion remains, and orders the repair
			t.Stale = ""
			r.dirty[id] = true
		}

		if why := t.Suspect.Reason; t.Suspect.Certain && !r.repairable(t) { // the settings have changed since
			t.Suspect = suspicion{}
			r.outdated(t, why, r.Options.SnapshotMode != capture.NoData)
		}
	}
}

// repairable reports whether background verification can repair a table by difference.
func (r *session) repairable(t *table) bool { return r.Verified && r.allowsRepairs(t) }

// allowsRepairs reports whether a table is repairable once background verification is on. All sinks get the events, so all silver tables
// must be meant to equal the database.
func (r *session) allowsRepairs(t *table) bool {
	if r.Options.Skipped != "" || r.Options.SnapshotMode == capture.NoData || r.Options.SnapshotMode == capture.InitialOnly {
		return false
	}

	merged := false
	for _, sink := range r.sinks {
		if !t.isMerged(sink) {
			continue
		}
		path := sink.SilverTable(t.Topic)
		if layout.Of(sink, t.Topic).HasManyTables() || !equalsSource(sink.ForTable(path, sink.BronzeTable(t.Topic))) {
			return false
		}
		merged = true
	}

	return merged
}

func (t *table) isMerged(by *config.Sink) bool {
	return by.Reads(t.Topic) && by.SilverTable(t.Topic) != ""
}

// isMergedWhole reports whether a sink merges the table without a filter.
func (t *table) isMergedWhole(by *config.Sink) bool {
	c := by.For(t.Topic)
	filters := func(x config.Transform) bool { return strings.HasSuffix(x.Class, "Filter") }
	return t.isMerged(by) && c.SilverFilter == "" && !slices.ContainsFunc(c.Transforms, filters)
}

// equalsSource reports whether a silver table with these settings applies all changes as the database did.
func equalsSource(c *config.Sink) bool {
	keepsRows := c.SilverDeleteMode == "ignore" || c.SilverTruncateMode != "apply" || !c.SilverSnapshotSweep
	return !keepsRows && len(c.SilverSequenceBy) == 0 && !c.SilverIgnoreNullUpdates
}

// overdueText returns the text of the notice about a repair that has waited for too long, or "" if it has not.
func (t *table) overdueText() string {
	if time.Since(time.UnixMilli(t.Suspect.SinceMs)) < overdueAfter {
		return ""
	}
	return fmt.Sprintf("table %s may be out of date because %s, and its repair has been pending for more than %.0f minutes. Unless the "+
		"connector's status shows an error, the repair needs more of the database's time: raise verify.time.percent, or copy the table now",
		t.id, t.Suspect.Reason, overdueAfter.Minutes())
}
