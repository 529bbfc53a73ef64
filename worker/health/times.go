package health

import (
	"cmp"
	"fmt"
	"hash/fnv"
	"slices"
	"time"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/worker/task/watchdog"
)

// Handover is what a node knows of the time of a task's table, in the terms of completeness.
type Handover struct {
	Inputs   uint64        `json:"inputs"`
	AsOf     watchdog.Age  `json:"as_of,omitempty"`
	Voided   watchdog.Age  `json:"voided,omitempty"`
	CaughtUp watchdog.Age  `json:"excused,omitempty"`
	Interval time.Duration `json:"turn,omitempty"`
}

// inputsDigest returns completeness.inputs.
func (w *watch) inputsDigest() uint64 {
	brokers := ""
	if w.stage.Sink != nil {
		brokers = w.stage.Sink.ConsumerOverride["bootstrap.servers"]
	}

	h := fnv.New64a()
	_, _ = fmt.Fprintln(h, brokers, w.root, w.stage.Path, w.stage.Topics, w.stage.Partitions, w.stage.Tables) // a hash returns no error
	return h.Sum64()
}

// adopt takes over the times of other nodes where they are later. An age counts from before the question, so no time moves forward.
func (c *completeness) adopt(task string, s *survey) {
	for _, r := range s.reports {
		h, found := r.Times[task]
		if !found || h.Inputs != c.inputs {
			continue
		}

		c.void(h.Voided.Before(s.began))
		c.caughtUpAt = delay.Later(c.caughtUpAt, h.CaughtUp.Before(s.began))
		if asOf := h.AsOf.Before(s.began); asOf.After(delay.Later(c.asOf, c.voidedAt)) {
			c.asOf = asOf
			c.interval = max(c.interval, h.Interval)
		}
	}
}

// shownTime is the published part of a task's completeness.
type shownTime struct {
	inputs                               uint64
	asOf, voidedAt, caughtUpAt, deadline time.Time
	// behindFrom is the deadline. Without one, it leaves the table as long to get a time.
	behindFrom time.Time
	interval   time.Duration
	// awaited completes the sentence "The records wait for".
	awaited string
	// isInherited reports that an input is not ok, which then takes the blame for the table. So does one of sources while it does not run.
	isInherited bool
	sources     []string
}

// publishTimes replaces the published times with those of the watches.
func (ob *Observer) publishTimes() {
	now := time.Now()
	times := make(map[cluster.TaskID]shownTime, len(ob.watches))
	for id, w := range ob.watches {
		if w.stage == nil {
			continue
		}

		c := &w.complete
		shown := shownTime{
			inputs:     c.inputs,
			asOf:       c.asOf,
			voidedAt:   c.voidedAt,
			caughtUpAt: c.caughtUpAt,
			deadline:   c.deadline(),
			behindFrom: cmp.Or(c.deadline(), c.watchedSince.Add(max(c.limit, behindAfter))),
			interval:   c.interval,
			awaited:    w.awaitedText(len(ob.watches)),
		}

		for _, input := range w.inputs {
			isLate := input.stage != nil && now.After(input.complete.deadline())
			shown.isInherited = shown.isInherited || isLate || input.verdict.Reason != ""
			if input.stage == nil {
				shown.sources = append(shown.sources, input.status.ID.Connector)
			}
		}
		times[id] = shown
	}

	ob.times.Store(&times)
}

// awaitedText returns what keeps the time of a task from advancing, which may be a matter of its inputs. depth limits the search.
func (w *watch) awaitedText(depth int) string {
	if coverageOf(w.run).ReplicaStopped {
		return "the replica that the source " + w.status.ID.Connector + " reads, whose replication has stopped: start it, or read the primary"
	}
	if w.stage == nil {
		return "the source " + w.status.ID.Connector + " to read them from the database"
	}
	if w.wait.cause != "" {
		return w.describeWait("").Awaited()
	}

	if w.complete.awaitsTransaction {
		return "a producer to end its open transaction in topic " + w.stage.Topics[0].Name
	}

	for _, input := range w.inputs {
		if depth > 0 && !input.complete.asOf.After(w.complete.asOf) {
			return input.awaitedText(depth - 1)
		}
	}
	return "the tasks to report their progress"
}

// Times returns Report.Times.
func (ob *Observer) Times() map[string]Handover {
	times := ob.times.Load()
	if times == nil {
		return nil
	}

	out := make(map[string]Handover, len(*times))
	for id, t := range *times {
		h := Handover{Inputs: t.inputs, AsOf: watchdog.AgeOf(t.asOf), Voided: watchdog.AgeOf(t.voidedAt), Interval: t.interval}
		if t.caughtUpAt.After(t.asOf) {
			h.CaughtUp = watchdog.AgeOf(t.caughtUpAt)
		}
		out[id.String()] = h
	}
	return out
}

const unknownTime = "this node does not know yet whether the table is up to date"

// addTimes gives tasks their times, and keeps those that are too old from being ok. The times age while a round hangs.
func (ob *Observer) addTimes(st cluster.ConnectorStatus) cluster.ConnectorStatus {
	times := ob.times.Load()
	st.Tasks = slices.Clone(st.Tasks)
	for i := range st.Tasks {
		t := &st.Tasks[i]
		var shown shownTime
		if times != nil {
			var found bool
			shown, found = (*times)[t.ID]
			if !found { // It has no table, or a new one.
				continue
			}
		}

		isLate := isActive(st) && t.State != cluster.Failed && time.Now().After(shown.deadline)
		isBehind := isLate && !shown.behindFrom.IsZero() && time.Now().After(shown.behindFrom)
		t.Complete = cluster.Completeness{AsOf: shown.asOf, Awaited: shown.awaited, Behind: isBehind}
		if t.Wait != nil {
			t.Wait = new(*t.Wait)
			t.Wait.Behind = t.Complete.Behind
		}
		if !isLate || shown.isInherited || t.Health() >= cluster.HealthStalled || slices.ContainsFunc(shown.sources, ob.isDown) {
			continue
		}

		t.Overdue = true
		switch {
		case t.Health() != cluster.HealthOK: // its trace says more
		case t.Complete.Behind:
			t.Trace = cluster.TraceBehind + "records wait for " + shown.awaited
		default:
			t.Trace = unknownTime
		}
	}

	return st
}

// isDown reports whether a connector is paused, stopped, stalled or failed, which the tables that depend on it inherit.
func (ob *Observer) isDown(connector string) bool {
	st, _ := ob.o.Cluster.Status(connector) // a deleted one has no effect on them
	hasFault := slices.ContainsFunc(st.Tasks, func(t cluster.TaskStatus) bool { return t.Health() >= cluster.HealthStalled })
	return hasFault || !isActive(st)
}

func isActive(st cluster.ConnectorStatus) bool {
	return st.State != cluster.Paused && st.State != cluster.Stopped && st.State != cluster.Failed
}
