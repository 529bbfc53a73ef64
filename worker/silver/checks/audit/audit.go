// Package audit finds evidence that a silver table lacks changes of its source: updates of rows that it never had, before images that
// contradict it, a snapshot that never ended, rows that a former filter has dropped, and source rows that share one silver.keys.
//
// A merge records such an event as a suspect in the table's audit state. A suspect raises a notice once it is confirmed: no late event has
// explained it in time, and nothing that is known about its topic does. A later snapshot removes it. The audit state is committed with the
// rows, so it survives restarts, and a rebuild starts a new one.
package audit

import (
	"context"
	"slices"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/internal/lakeformat/logpos"
	"sluice.io/sluice/worker/silver/checks/upstream"
	"sluice.io/sluice/worker/silver/merge/decide"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/merge/gather"
	"sluice.io/sluice/worker/silver/merge/routed"
	"sluice.io/sluice/worker/silver/table/known"
	"sluice.io/sluice/worker/silver/table/mergestate"
	"sluice.io/sluice/worker/silver/table/record"
)

const (
	// lateWait is how long a suspect waits for a late event, in addition to one commit interval. endWait is the same for the end of a
	// snapshot that may be in another partition, and backlogWait for a table that has more to merge.
	lateWait, endWait, backlogWait = 10 * time.Second, 30 * time.Second, 5 * time.Minute
	// muteFor is how long a symptom is ignored after it was found to be normal for a topic.
	muteFor = 10 * time.Minute
	// explainTimeout limits the questions of one Confirm, and explainRetry is the pause after one has failed.
	explainTimeout, explainRetry = 10 * time.Second, time.Minute
)

// Auditor audits one table. It belongs to the goroutine that merges the table. A nil Auditor does nothing.
type Auditor struct {
	table  *known.Table
	topics upstream.Topics
	now    func() time.Time
	filter filter
	cache  stateCache

	mutedUntil   map[symptom]time.Time
	explainAfter time.Time
	// Keys and before images have separate budgets, so that frequent samples cannot keep a rare collision from being read.
	keyBudget, sampleBudget budget
}

// New returns the Auditor of a table.
func New(t *known.Table, topics upstream.Topics, now func() time.Time) *Auditor {
	a := &Auditor{table: t, topics: topics, now: now, filter: filterOf(t.Config), mutedUntil: map[symptom]time.Time{}}
	a.remind(a.cache.load(t.State.Findings))
	return a
}

// remind asks for the table to be opened after a restart, if an audit state has suspects that wait.
func (a *Auditor) remind(l auditState) {
	if reminder, ok := a.topics.(upstream.Reminder); ok && l.hasUndecided() {
		reminder.Remind()
	}
}

// check is the audit of one merge.
type check struct {
	*Auditor
	w          *decide.Work
	auditState auditState
	hidden     hiddenPast
	// placed caches placedEvents, since all suspects may have the same key, and that may have most of the events.
	placed map[fold.Hash][]placedEvent
}

// placedEvent is an event with its position.
type placedEvent struct {
	event *gather.Event
	at    position
}

// Check audits a merge that is decided and not yet committed. It never changes rows, and skips what it cannot read.
func (a *Auditor) Check(ctx context.Context, w *decide.Work) {
	if a == nil || w.Partial { // the last part has all events again
		return
	}
	x := check{Auditor: a, w: w, auditState: a.cache.load(w.State.Findings)}
	x.trackFilters()
	x.trackHidden()

	if !a.table.Sequenced() { // otherwise stamps are not positions in the log
		x.trackSnapshots()
		x.dropExplained()
		x.findUnfinished()
		if a.table.Keyed() {
			x.findUnknownRows()
			x.compareRows(ctx)
		}
		x.dropExplained()
	}

	a.remind(x.auditState)
	w.StateChanged = a.cache.store(&w.State.Findings, x.auditState) || w.StateChanged
}

// wants reports whether further suspects with a symptom are of use.
func (x *check) wants(s symptom) bool {
	if s != unknownRow && routed.GetsSomeRows(x.table.Config) {
		return false
	}
	return x.auditState.count(s) < maxSuspects && !x.now().Before(x.mutedUntil[s]) && !x.filterExplains(s)
}

// suspectOf returns an event as a suspect.
func (x *check) suspectOf(s symptom, e *gather.Event) suspect {
	c := x.w.Peek(e)
	return suspect{
		Symptom:    s,
		Source:     x.sourceOf(c),
		Collection: collectionOf(c.Source),
		Key:        e.Hash,
		At:         positionOf(e.Stamp),
		Us:         gather.Micros(c),
		Topic:      c.Record.Topic,
		Partition:  c.Record.Partition,
		Offset:     c.Record.Offset,
		FoundMs:    x.w.NowMs,
	}
}

// dropExplained removes the suspects that a snapshot or a late event of this merge makes up for.
func (x *check) dropExplained() {
	x.auditState.Suspects = slices.DeleteFunc(x.auditState.Suspects, func(s suspect) bool {
		return x.auditState.Sources[s.Source].covers(s) || x.hasMissingEvent(s)
	})
}

// hasMissingEvent reports whether the merge has an event that belongs directly before a suspect.
func (x *check) hasMissingEvent(s suspect) bool {
	if s.Symptom == unfinished {
		return false
	}

	return slices.ContainsFunc(x.placedEvents(s.Key), func(placed placedEvent) bool {
		e, at := placed.event, placed.at
		if s.Symptom == collision { // within a transaction, a row may take a key before the previous row has left it
			return e.Op == connectors.Delete && at >= s.After && (at <= s.At || gather.Micros(x.w.Peek(e)) == s.Us)
		}
		isReadAgain := e.Op == connectors.Read && at >= s.At && routed.GetsSomeRows(x.table.Config) // The snapshot may end in another table.
		return isReadAgain || (at > s.After && at < s.At)
	})
}

// placedEvents returns the events of a key in stamp order.
func (ck *check) placedEvents(key fold.Hash) []placedEvent {
	events, isCached := ck.placed[key]
	if isCached {
		return events
	}

	for _, i := range ck.w.EventsOf(key) {
		e := &ck.w.Events[i]
		events = append(events, placedEvent{e, positionOf(e.Stamp)})
	}

	if ck.placed == nil {
		ck.placed = map[fold.Hash][]placedEvent{}
	}
	ck.placed[key] = events
	return events
}

// Confirm decides on the suspects that have waited long enough. Call it between merges. behind, which may be nil, reports whether more
// changes are waiting.
func (a *Auditor) Confirm(ctx context.Context, behind func() bool) {
	if a == nil || a.now().Before(a.explainAfter) {
		return
	}
	l := a.cache.load(a.table.State.Findings)
	if len(l.Suspects) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, explainTimeout)
	defer cancel()

	backlog := behind != nil && behind()
	for {
		i := slices.IndexFunc(l.Suspects, func(s suspect) bool { return !l.proves(s.Symptom) && a.isDue(s, backlog) })
		if i < 0 {
			break
		}
		if err := a.decide(ctx, &l, i); err != nil {
			a.table.Log.Warn("cannot check whether the table is missing changes; retrying later", "error", err)
			a.explainAfter = a.now().Add(explainRetry)
			break
		}
	}

	a.table.Unsaved = a.cache.store(&a.table.State.Findings, l) || a.table.Unsaved
}

func (a *Auditor) isDue(s suspect, backlog bool) bool {
	wait := lateWait
	if backlog {
		wait = backlogWait
	} else if s.Symptom == unfinished && len(a.table.State.Lineages.Parts) > 1 {
		wait = endWait
	}
	return a.now().Sub(time.UnixMilli(s.FoundMs)) >= wait+a.table.Config.CommitInterval
}

// decide confirms or removes the suspect with an index.
func (a *Auditor) decide(ctx context.Context, l *auditState, i int) error {
	s := l.Suspects[i]
	explanation, err := a.explain(ctx, l, s)
	if err != nil {
		return err
	}

	switch explanation {
	case upstream.Unexplained:
		l.Suspects[i].Confirmed = true
	case upstream.NormalForKey:
		l.Suspects = slices.Delete(l.Suspects, i, i+1)
	case upstream.NormalForTopic:
		l.Suspects = slices.DeleteFunc(l.Suspects, func(o suspect) bool { return o.Symptom == s.Symptom && o.Topic == s.Topic })
		a.mutedUntil[s.Symptom] = a.now().Add(muteFor)
	}

	return nil
}

func (a *Auditor) explain(ctx context.Context, l *auditState, s suspect) (upstream.Explanation, error) {
	sinceMs := max(l.Sources[s.Source].WholeMs, s.AfterUs/1000)
	if l.EditedMs > sinceMs {
		return upstream.NormalForTopic, nil
	}

	return a.topics.Explain(ctx, upstream.Missing{
		Topic:     s.Topic,
		Partition: s.Partition,
		Offset:    s.Offset,
		SinceMs:   sinceMs,
		AnyKey:    s.Symptom == unfinished,
	})
}

// NoteEdit records that another writer has deleted or changed rows on purpose, so that the table is expected to differ from its source.
func NoteEdit(t *known.Table, now time.Time) {
	var cache stateCache
	l := cache.load(t.State.Findings)
	l.EditedMs = now.UnixMilli()
	t.Unsaved = cache.store(&t.State.Findings, l) || t.Unsaved
}

// WasEdited reports whether NoteEdit was called for the table with some findings.
func WasEdited(findings mergestate.Findings) bool {
	return new(stateCache).load(findings).EditedMs != 0
}

// fromDebezium reports whether a change is in Debezium's envelope and comes from a relational database, so that its operation and its
// snapshot marker can be trusted. Sluice's own sources use that envelope too, but they notice their losses themselves.
func fromDebezium(c *connectors.Change) bool {
	hasEnvelope := c.Raw.Source != "" || routed.InDatabase(c.Source) != c.Source
	return hasEnvelope && !logpos.Is(string(c.Position)) && cdc.Relational(routed.InDatabase(c.Source))
}

// sourceOf returns the key of a change's table in the database.
func (ck *check) sourceOf(c *connectors.Change) string {
	if origin := routed.InDatabase(c.Source); origin != c.Source {
		return record.TableKey(origin)
	}
	return ck.w.SourceOf(c)
}
