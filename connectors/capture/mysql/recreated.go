package mysql

import (
	"maps"
	"slices"

	"sluice.io/sluice/connectors/capture"
)

// poll is what the log needs from a call of Tables. It never changes.
type poll struct {
	// now is the server's time before the catalog was read, and end the commit at the end of the log afterwards.
	now int64
	end uint64
	// created has the creation times of the selected tables. All times are in seconds since 1970.
	created map[capture.TableID]int64
	// exists has the tables of the selected databases, whatever the lists say.
	exists map[capture.TableID]bool
}

// settleSeconds is the age from which a creation time is judged. Until then, more tables with that time may appear.
const settleSeconds = 2

// recreations finds the tables that were created or altered with sql_log_bin=0, as by loading a dump. Their creation time in the catalog
// is new, although no statement in the log explains that. So a poll is judged only when the log has been read up to its end.
type recreations struct {
	// judged is the time below which all creation times are explained or reported. It is 0 until the first poll.
	judged int64
	// explained has, for each table, the time at which the last statement that may have defined it has ended.
	explained map[capture.TableID]int64
	// awaited is the poll whose end the log has yet to reach, and last the one that was judged before it.
	awaited, last *poll
	// found has the tables that are yet to be reported. After that, judged becomes next.
	found []capture.TableID
	next  int64
}

func (r *recreations) explain(id capture.TableID, until int64) {
	if r.explained == nil {
		r.explained = map[capture.TableID]int64{}
	}
	r.explained[id] = max(r.explained[id], until)
}

// start makes the tables of a poll count as known, unless an earlier session has stored a time.
func (r *recreations) start(p *poll) {
	if r.judged == 0 && p != nil {
		r.judged = p.now + 1
	}
}

// stored returns the value of judged for a later session, which does not read the statements before its position again.
func (r *recreations) stored() int64 {
	since := r.judged
	for _, until := range r.explained {
		since = max(since, until+1)
	}
	return since
}

// take returns the next table that was recreated outside of the log. All transactions below commit must have been passed on.
func (r *recreations) take(newest *poll, commit uint64) (id capture.TableID, ok bool) {
	if len(r.found) == 0 {
		r.judged = max(r.judged, r.next)
		if r.awaited == nil && newest != r.last {
			r.start(newest)
			r.awaited = newest
		}
		if r.awaited != nil && commit >= r.awaited.end {
			r.judge(r.awaited)
			r.last, r.awaited = r.awaited, nil
		}
	}

	if len(r.found) == 0 {
		return id, false
	}
	id, r.found = r.found[0], r.found[1:]
	return id, true
}

func (r *recreations) judge(p *poll) {
	settled := p.now - settleSeconds
	for id, created := range p.created {
		if created < r.judged || created > settled {
			continue
		}
		r.next = max(r.next, created+1)
		if created > r.explained[id] {
			r.found = append(r.found, id)
		}
	}

	slices.SortFunc(r.found, capture.TableID.Compare)
	maps.DeleteFunc(r.explained, func(_ capture.TableID, until int64) bool { return until < r.judged })
}

// reviewPoll uses the last poll of the catalog between two transactions, and reports whether l.event is to be returned.
func (l *log) reviewPoll() bool {
	p := l.db.polled.Load()
	if l.tx.begun || l.at.File == "" || p == nil {
		return false
	}
	if len(l.columns.redefined) > 0 && p.end <= l.floor {
		l.columns.polled(p.end)
	}

	id, ok := l.recreations.take(p, l.floor)
	if ok {
		l.event = capture.Event{
			Kind:   capture.Altered,
			Commit: l.floor,
			ID:     id,
			Reason: "it was created or altered outside of the binary log, as by loading a dump",
		}
	}

	return ok
}
