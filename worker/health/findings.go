package health

import (
	"slices"
	"time"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/notice/phrase"
)

// findings are the results of a round. They do not change once they are published.
type findings struct {
	at       time.Time
	verdicts map[cluster.TaskID]Verdict
	lags     map[cluster.TaskID]measuredLag
	waits    map[cluster.TaskID]*cluster.Wait
	tables   map[topicOf][]cluster.TaskID // the table tasks that show each topic
}

// topicOf is a topic of a connector.
type topicOf struct{ connector, topic string }

// publish replaces the findings with those of the watches.
func (ob *Observer) publish() {
	now := time.Now()
	f := &findings{
		at:       now,
		waits:    ob.tableWaits(),
		verdicts: map[cluster.TaskID]Verdict{},
		lags:     map[cluster.TaskID]measuredLag{},
		tables:   map[topicOf][]cluster.TaskID{},
	}

	for id, w := range ob.watches {
		if w.verdict != (Verdict{}) {
			f.verdicts[id] = w.verdict
		}
		if lag, ok := w.measureLag(); ok {
			f.lags[id] = lag
		}

		if id.Kind == cluster.TableTask && w.stage != nil {
			for _, t := range w.stage.Topics {
				key := topicOf{id.Connector, t.Name}
				f.tables[key] = append(f.tables[key], id)
			}
		}
	}

	ob.logWaits(f.waits, now)
	ob.publishTimes()

	ob.mu.Lock()
	defer ob.mu.Unlock()
	ob.findings = f
}

// found returns the last findings. blind reports that they are too old, because a round hangs.
func (ob *Observer) found() (f *findings, blind bool) {
	ob.mu.Lock()
	defer ob.mu.Unlock()
	if ob.findings == nil {
		return &findings{}, false
	}
	return ob.findings, time.Since(ob.findings.at) > max(blindAfter, ob.o.StallAfter)
}

// Verdicts returns Report.Verdicts.
func (ob *Observer) Verdicts() map[string]Verdict {
	f, _ := ob.found()
	out := map[string]Verdict{}
	for id, v := range f.verdicts {
		out[id.String()] = v
	}
	return out
}

// CorrectStatus returns an agreed status with what the Observer has found. It never makes a task healthier.
func (ob *Observer) CorrectStatus(st cluster.ConnectorStatus) cluster.ConnectorStatus {
	return ob.addTimes(ob.addVerdicts(st))
}

func (ob *Observer) addVerdicts(st cluster.ConnectorStatus) cluster.ConnectorStatus {
	f, blind := ob.found()
	if st.CutOff && !blind && !f.at.IsZero() { // The verdicts need no leader, so a table that advances is not called stalled.
		st.CutOff = false
		st.Leaderless = true
	}

	if (len(f.verdicts) == 0 && len(f.waits) == 0 && !blind) || st.State == cluster.Paused || st.State == cluster.Stopped {
		return st
	}

	isStalled := slices.ContainsFunc(st.Tasks, func(t cluster.TaskStatus) bool { return t.Health() == cluster.HealthStalled })
	st.Tasks = slices.Clone(st.Tasks)
	for i := range st.Tasks {
		t := &st.Tasks[i]
		if !blind {
			t.Wait = f.waits[t.ID]
		}
		if isStalled && t.Wait != nil {
			t.Wait = blameTaskIfExpired(*t.Wait)
		}

		v, found := f.verdicts[t.ID]
		if blind && !found {
			v.Reason = "this node cannot examine the progress of tables at the moment; ask another node"
		}

		switch health := t.Health(); {
		case v.Reason == "", health >= cluster.HealthStalled:
		case v.Stalled:
			t.Trace = stalledTrace(v, t.Trace)
		case health == cluster.HealthOK:
			t.Overdue, t.Trace = true, v.Reason
		default:
			t.Overdue = true
		}
	}

	return st
}

// stalledTrace returns the trace of a stalled task whose owner has last reported another one.
func stalledTrace(v Verdict, reported string) string {
	trace := cluster.TraceStalled + phrase.NoProgressSince + " " + v.Since.UTC().Format(time.RFC3339) + ": " + v.Reason
	if reported != "" {
		trace += ". The task last reported: " + reported
	}
	return trace
}
