package source

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/cluster/lineage"
	"sluice.io/sluice/internal/notice"
)

// The kinds of notices.
const (
	kindSkipped   = "source-table-skipped"
	kindStale     = "source-table-stale"
	kindGone      = lineage.KindSourceTableGone
	kindWarning   = "source-table-incomplete"
	kindLoss      = "source-value-changed"
	kindBlocked   = "source-copy-blocked"
	kindGap       = "source-log-lost"
	kindRetained  = "source-log-retained"
	kindNoTables  = "source-no-tables"
	kindDoubled   = "snapshot-running"
	kindUnmatched = "column-unknown"
	kindStatement = "source-statement-logged"
	kindIgnored   = "properties-ignored"
)

const (
	// blockedAfter is the number of failed attempts to copy a table that are worth a notice.
	blockedAfter = 3
	// muchRetained is the size of retained log that is worth a notice, unless the server's limit is near before.
	muchRetained = 1 << 30
)

// tableNotices are the notices that follow from the state of the tables.
var tableNotices = notice.OfKinds(kindSkipped, kindStale, kindGone, kindWarning, kindLoss, kindBlocked, kindGap, kindNoTables,
	kindUnmatched, kindDoubled, kindColumnHeld, kindIgnored)

// showTables updates the status and the notices from the state of the tables.
func (r *session) showTables() {
	var open []notice.Notice
	raise := func(kind, topic, subject, text, repair string) {
		key := notice.Key{Kind: kind, Table: topic, Subject: subject}
		open = append(open, notice.Notice{Key: key, Text: text, Repair: repair}.Shortened())
	}

	phase, waiting := "streaming", ""
	deselected := 0
	tables, rows := []capture.TableStatus{}, []*atomic.Int64(nil)
	ids := slices.AppendSeq(slices.Collect(maps.Keys(r.tables)), maps.Keys(r.skipped))
	slices.SortFunc(ids, capture.TableID.Compare)

	for _, id := range slices.Compact(ids) {
		name, t := id.String(), r.tables[id]
		if problem := r.skipped[id]; problem != nil {
			raise(kindSkipped, r.Options.Topic(id), name, skippedText(id, problem), problem.Repair)
			if n := &open[len(open)-1]; problem.Repair != "" { // A problem without a repair says what to do in its text.
				n.Repair = notice.Advise(n.Repair, "If you do not need the table, drop it or add it to the source's exclude list instead.")
			}
			tables, rows = append(tables, capture.TableStatus{Name: name, State: "skipped", Reason: problem.Error()}), append(rows, nil)
			continue
		}

		st := capture.TableStatus{Name: name, Topic: t.Topic, State: "streaming", Rows: t.Rows, EstimatedRows: t.estimate}
		switch {
		case t.unlisted:
			continue
		case t.Gone:
			reason, sentence := t.Absence.describe(r.connector, name)
			st.State, st.Reason = "gone", reason
			if t.Absence == absentDeselected {
				deselected++
			}
			raise(kindGone, t.Topic, name, sentence+". Its tables in the lake keep their last rows, and are listed as abandoned", "")
		case t.Copy != "":
			phase = "copying"
			st.State = "waiting"
			st.Reason = t.Copy
			if t.Cursor != "" {
				st.State = "copying"
			}
			if copiedBefore := t.To != 0; copiedBefore && len(t.Key) == 0 && !r.Options.Follow {
				raise(kindDoubled, t.Topic, name, fmt.Sprintf("table %s has no key and is being copied again, so silver may contain both its "+
					"older rows and the new ones until the copy is complete. The older rows are then removed", name),
					"# To let readers see only one of the two in future: "+setCommand(r.Options.Name, config.FollowKey+"=true"))
			}

			if t.obstacle != nil {
				text := fmt.Sprintf("table %s cannot be copied yet: %s", name, t.obstacle.Text)
				waiting = cmp.Or(waiting, text)
				if t.failures >= blockedAfter {
					raise(kindBlocked, t.Topic, name, text, t.obstacle.Repair)
				}
			}
		case t.Stale != "":
			st.State, st.Reason = "stale", t.staleReason()
			text, repair := r.describeStale(t)
			raise(kindStale, t.Topic, name, text, repair)
		}

		if t.Suspect.Reason != "" && t.Copy == "" && r.repairable(t) {
			st.PendingRepair = t.Suspect.Reason
			st.RepairIsPrecaution = t.Suspect.Reason == byInvisibleTrigger
			st.RepairBacksOff = t.Suspect.Statement || st.RepairIsPrecaution
			if text := t.overdueText(); text != "" && t.Stale == "" {
				raise(kindStale, t.Topic, name, text, notice.Command("sluice", "source", "snapshot", r.Options.Name, name))
			}
		}

		for _, l := range t.Losses {
			if t.Gone { // no copy could clear the notice
				break
			}
			raise(kindLoss, t.Topic, name+"."+l.Column, fmt.Sprintf("column %s of table %s contained %s. This notice is cleared when a new "+
				"snapshot of the table contains no such value", l.Column, name, l.Text),
				notice.Advise(notice.Command("sluice", "connector", "notices", r.Options.Name, "--dismiss", kindLoss, "--table", t.Topic),
					"Dismiss the notice only if the difference is acceptable."))
		}

		for _, c := range t.Columns {
			if !t.Gone && c.leftList(r.Options.Columns) {
				open = append(open, stillExcludedNotice(t, c))
			}
		}

		open = append(open, r.heldNotices(t)...)
		tables, rows = append(tables, st), append(rows, &t.sent)
	}

	for i, w := range r.warnings {
		if i == 0 || w.Table != r.warnings[i-1].Table {
			open = append(open, r.warningNotice(w))
		}
	}

	for expr, text := range r.unmatched {
		raise(kindUnmatched, "", "column.exclude.list="+expr, text, "")
	}

	for _, entry := range r.unmatchedNames {
		raise(kindIgnored, "", entry.setting, entry.text, "")
	}

	for _, f := range r.parentWarnings {
		raise(kindWarning, r.Options.Topic(f.Table), "children of "+f.Table.String(), f.Text, f.Repair)
	}

	if r.head.Mending {
		raise(kindGap, "", "", "the database's log was lost, so all tables are stale until they are copied again, and histories will not "+
			"contain the changes in between. The loss was found at "+r.head.Gap, "")
	}
	if len(tables) == deselected && !r.head.Finished {
		raise(kindNoTables, "", "", noTablesText, notice.Command("sluice", "source", "check", r.Options.Name))
	}

	notice.Sync(r.Notices, tableNotices, open...)
	r.show(func(st *capture.Status) {
		st.Tables = tables
		r.rows = rows
		st.LastGap = r.head.Gap
		if r.head.Finished {
			st.Phase = "finished"
		} else if r.log != nil {
			st.Phase, st.Waiting = phase, waiting
		}
	})
}

// stillExcludedNotice returns the notice about a column that has left the exclude list, but may be one that is still in it.
func stillExcludedNotice(t *table, c column) notice.Notice {
	name := fullName(t.id, c.Name)
	return notice.Notice{
		Kind:        kindUnmatched,
		Table:       t.Topic,
		Subject:     name,
		Information: true,
		Text: fmt.Sprintf("column %s stays excluded, because column.exclude.list has %s, which may be its former name. To store its "+
			"values, remove that name from the list too", name, c.ExcludedAs),
	}
}

func (t *table) staleReason() string {
	if t.Stale == staleByStatement && t.Suspect.Advice != "" {
		return t.Suspect.Reason
	}
	return t.Stale
}

func (r *session) describeStale(t *table) (text, repair string) {
	text = fmt.Sprintf("the topic of table %s is missing changes to its rows: %s", t.id, t.staleReason())
	repair = notice.Command("sluice", "source", "snapshot", r.Options.Name, t.id.String())
	if t.Suspect.Statement {
		text += ". " + firstStep(t)
		repair = notice.Advise(repair, r.laterSteps(t))
	}
	return text, repair
}

func skippedText(id capture.TableID, problem *capture.Finding) string {
	return fmt.Sprintf("table %s is not captured: %s", id, problem.Text)
}

// warningNotice returns the notice for a warning about one table. Cascades need nobody's attention if they are repaired.
func (r *session) warningNotice(w capture.Finding) notice.Notice {
	key := notice.Key{Kind: kindWarning, Table: r.Options.Topic(w.Table), Subject: w.Table.String()}
	if t := r.tables[w.Table]; w.Cascades != "" && t != nil && r.repairable(t) {
		return notice.Notice{
			Key:         key,
			Information: true,
			Text: fmt.Sprintf("the database does not log the changes that "+
				"foreign keys make to table %s, so they reach the lake later than others, when the source has compared the table", w.Table),
		}
	}

	return notice.Notice{Key: key, Text: w.Text, Repair: w.Repair}.Shortened()
}

// showRows adds the rows of a cut to a table's status, without waiting for the checkpoint.
func (r *session) showRows(t *table) {
	r.show(func(st *capture.Status) {
		if i := slices.Index(r.rows, &t.sent); i >= 0 {
			st.Tables[i].Rows = t.Rows
		}
		t.sent.Store(0)
	})
}

func (r *session) measure(ctx context.Context) error {
	kept, err := r.measureIn(ctx, r.db, r.position)
	if err != nil {
		return err
	}
	if kept.Rewound { // the next session finds the gap
		return fmt.Errorf("the database's log ends before position %s, so it was reset", r.position.Text)
	}
	return r.watchServer(ctx, kept)
}

func (s *Source) connectAndMeasure(ctx context.Context, at capture.Position) (capture.Retention, error) {
	db, err := s.connect(ctx)
	if err != nil {
		return capture.Retention{}, err
	}
	defer db.Close()
	return s.measureIn(ctx, db, at)
}

// measureIn updates the figures and the notice about the log that the server keeps for the source.
func (s *Source) measureIn(ctx context.Context, db capture.Database, at capture.Position) (capture.Retention, error) {
	kept, err := timed(ctx, func(ctx context.Context) (capture.Retention, error) { return db.Retained(ctx, at) })
	if err != nil {
		return kept, err
	}

	s.show(func(st *capture.Status) { st.BehindBytes, st.RetainedBytes = kept.Behind, kept.Kept })
	key := notice.Key{Kind: kindRetained}
	if kept.Kept < muchRetained && (kept.Limit <= 0 || kept.Kept < kept.Limit/2) {
		s.Notices.Clear(key)
		return kept, nil
	}

	// The text has a round size, so that it seldom changes.
	mib := int64(1)
	for 2*mib <= kept.Kept>>20 {
		mib *= 2
	}
	danger := "which can fill the database's disk"
	if kept.Limit > 0 {
		danger = fmt.Sprintf("and changes are lost when it discards the log at %d MiB", kept.Limit>>20)
	}

	s.Notices.Raise(notice.Notice{
		Key:      key,
		Standing: true,
		Repair:   notice.Advise(kept.Repair, "The log is released as the source catches up and old transactions end."),
		Text: fmt.Sprintf("the database retains more than %d MiB of its log for this source, %s. Use the suggested fix only if you no "+
			"longer need the source", mib, danger),
	})
	return kept, nil
}
