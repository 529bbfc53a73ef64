package health

import (
	"cmp"
	"slices"
	"strconv"
	"time"

	"sluice.io/sluice/internal/cluster/lineage"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/source/pipe"
	"sluice.io/sluice/worker/task/watchdog"
)

// A table is behind when its time is older than behindAfter plus two commit intervals.
const behindAfter = time.Minute

// completeness has the time as of which a task's table is complete. DESIGN.md explains why that is never too late.
//
// Each round sets the task a goal: what it must reach to be complete as of some time. The goal of a reader is the ends that Kafka has told
// after the round began. That of a table is the versions of bronze in which its readers have met their goals, and it has their time. So a
// time passes from stage to stage together with the records.
type completeness struct {
	// inputs identifies what the table is made of. A time means nothing for other inputs.
	inputs uint64
	// asOf is the time, or zero. proven is the last one that this node has found itself.
	asOf, proven time.Time
	// provenIn has the versions of bronze with the records of a reader as of proven. It is nil if they are unknown.
	provenIn map[string]int64
	// voidedAt is when the table was last seen to lack what it has had. No earlier time holds any more.
	voidedAt time.Time
	// excusedAt takes the place of an earlier asOf when the table is judged.
	excusedAt time.Time
	// watchedSince is when this node has first seen the task.
	watchedSince time.Time
	// mayLackInputs reports that a connector which this node cannot load may write an input. Only other nodes can then find a time.
	mayLackInputs bool
	// isExempt reports that the table is judged by the age of its waiting records, if at all. A new one is until it has a time.
	isExempt, isNew bool
	interval, limit time.Duration

	goals []goal // the oldest first

	// These are as a run has last reported them. They still hold while the task moves or is paused.
	offsets, bronze map[string]int64
	current         time.Time
}

// goal says that a table is complete as of a time once it has reached some positions, or has been current since the goal was set.
type goal struct {
	asOf, set time.Time
	positions map[string]int64 // nil if they are unknown
}

func (g goal) isMet(reached map[string]int64, current time.Time) bool {
	return !current.Before(g.set) || (g.positions != nil && covers(reached, g.positions))
}

// covers reports whether each of some positions has been reached.
func covers(reached, positions map[string]int64) bool {
	for input, position := range positions {
		if reached[input] < position {
			return false
		}
	}
	return true
}

// pursue adds a goal unless it has no time, and advances to the last one that is met.
func (c *completeness) pursue(next goal, reached map[string]int64) {
	if next.asOf.After(c.voidedAt) {
		c.goals = append(c.goals, next)
	}
	c.advance(reached, c.bronze)

	// As with arrivals, the goals of a long wait lie further and further apart.
	if n := len(c.goals); n > 2 && c.goals[n-1].set.Sub(c.goals[n-2].set) <= c.goals[n-2].set.Sub(c.goals[0].set)/agePrecision {
		c.goals = c.goals[:n-1]
	}
}

func (c *completeness) advance(reached, bronze map[string]int64) {
	for i, g := range slices.Backward(c.goals) {
		if g.isMet(reached, c.current) {
			c.proven = later(c.proven, g.asOf)
			c.provenIn = bronze
			c.asOf = later(c.asOf, g.asOf)
			c.goals = c.goals[i+1:]
			return
		}
	}
}

// void withdraws all times up to one. The table keeps the rest of its limit to get another, so that no alarm follows from that alone.
func (c *completeness) void(at time.Time) {
	if !at.After(c.voidedAt) {
		return
	}

	c.voidedAt = at
	c.goals = slices.DeleteFunc(c.goals, func(g goal) bool { return !g.asOf.After(at) })
	if !c.proven.After(at) {
		c.proven = time.Time{}
	}
	if !c.asOf.After(at) {
		c.excusedAt = later(c.excusedAt, c.asOf)
		c.asOf = time.Time{}
	}
}

// reset is void for a table whose earlier positions no longer hold either.
func (c *completeness) reset(now time.Time) {
	c.void(now)
	c.offsets, c.bronze = nil, nil
	c.current = time.Time{}
}

// deadline returns until when the table is ok, or the zero time if nothing is known.
func (c *completeness) deadline() time.Time {
	if from := later(c.asOf, c.excusedAt); !from.IsZero() {
		return from.Add(c.limit)
	}
	return time.Time{}
}

// noteCompleteness updates the times of all tasks.
func (ob *Observer) noteCompleteness(s *survey) {
	ob.findInputs()
	done := make(map[*watch]bool, len(ob.watches))
	var update func(*watch)
	update = func(w *watch) {
		if done[w] || w.stage == nil {
			return
		}
		done[w] = true
		for _, input := range w.inputs {
			update(input)
		}
		w.noteCompleteness(s, ob.isYoung())
	}

	for _, w := range ob.watches {
		update(w)
	}
	for _, w := range ob.watches {
		w.sent = sent{asked: s.began, Coverage: s.runOf(w).Coverage}
	}
}

// noteCompleteness updates the time of a task, after those of its inputs.
func (w *watch) noteCompleteness(s *survey, isYoung bool) {
	c, run := &w.complete, s.runOf(w)
	if c.inputs != w.digest && c.inputs != 0 {
		c.reset(s.ended)
	}
	c.inputs = w.digest

	ends, isKnown := w.goalInKafka(s)
	c.noteRun(w, run, s, isYoung)
	c.adopt(w.status.ID.String(), s)

	cause := run.Wait.Cause
	c.isNew = c.isNew && c.asOf.IsZero()
	isExcused := cause == watchdog.Rebuild || cause == watchdog.Reset || coverageOf(run).SetBack || coverageOf(run).Excused
	c.isExempt = c.isNew || isExcused
	from := w.inherit(s)
	next := goal{set: s.ended}
	if isKnown && !c.mayLackInputs {
		next.asOf = from.asOf
	}

	before := c.proven
	if w.readsPartitions() {
		next.positions = ends
		c.pursue(next, c.offsets)
		if r := w.stored.reading; r != nil { // it stands in for the report of an owner that does not answer
			c.advance(r.offsets(), r.bronze)
		}
	} else {
		next.positions = w.goalInBronze()
		c.current = later(c.current, w.inferCurrent(s))
		c.pursue(next, c.bronze)
	}

	// The commit interval shrinks when other tables become quiet, which must not make a record late that has been queued behind them.
	interval := max(w.stage.Interval, w.interval, run.Interval, coverageOf(run).Intervals[""], from.interval)
	if c.proven.After(before) || interval > c.interval {
		c.interval = interval
	}
	c.limit = behindAfter + 2*c.interval + from.limit
	if c.isExempt && !w.resting {
		c.excusedAt = later(c.excusedAt, cmp.Or(w.lateSince(), s.ended))
	}
}

// inheritance is what a task takes from its inputs: their oldest time, their longest commit interval, and for gold their largest limit
// instead.
type inheritance struct {
	asOf            time.Time
	interval, limit time.Duration
}

// inherit returns the inheritance of a task, which also shares the exemptions of its inputs, and loses the times that they have lost.
func (w *watch) inherit(s *survey) inheritance {
	c, out := &w.complete, inheritance{asOf: s.began}
	for _, input := range w.inputs {
		if input.stage == nil { // a source
			topic, source := w.stage.Topics[0].Name, coverageOf(s.runOf(input))
			out.asOf = minTime(out.asOf, input.sent.asOf(topic, source))
			out.interval = max(out.interval, source.Intervals[""], source.Intervals[w.status.ID.Connector])
			c.isExempt = c.isExempt || source.Excused || slices.Contains(source.Omitted, topic)
			continue
		}

		from := &input.complete
		out.asOf = minTime(out.asOf, from.proven)
		c.void(from.voidedAt)
		c.isExempt = c.isExempt || from.isExempt

		if w.stage.Kind == lineage.GoldClaim {
			out.limit = max(out.limit, from.limit)
		} else {
			out.interval = max(out.interval, from.interval)
		}
	}

	return out
}

// noteRun takes the positions that a run has reported, if there is one, and withdraws the time if the table may have been set back.
func (c *completeness) noteRun(w *watch, run watchdog.Progress, s *survey, isYoung bool) {
	coverage := coverageOf(run)
	movedBack := len(coverage.Bronze) > 0 && !covers(coverage.Bronze, c.bronze)
	if movedBack || coverage.SetBack || run.Wait.Cause == watchdog.Reset || w.isStopped {
		c.reset(s.ended)
	}

	// A node that loads its connectors from a lake sees their tasks appear, although their tables are not new.
	if c.isNew && isYoung && c.offsets == nil && coverage.Resumed {
		c.isNew = false
		c.excusedAt = time.Time{}
	}

	if w.readsPartitions() && len(run.Reached) > 0 {
		c.offsets = run.Reached
		c.bronze = coverage.Bronze
	} else if len(coverage.Bronze) > 0 {
		c.bronze = coverage.Bronze
	}
	c.current = later(c.current, coverage.Current.Before(s.began))
}

// goalInKafka returns the offsets that a reader must reach. ok is false, for any task, if its table may have topics or partitions whose
// ends the round does not know. It must be called before the offsets of this round are noted, which may be later than the ends.
func (w *watch) goalInKafka(s *survey) (ends map[string]int64, ok bool) {
	connector := w.status.ID.Connector
	if len(w.stage.Topics) > 0 && s.unplanned[connector].mayFeed(w.stage) {
		return nil, false
	}
	if !w.readsPartitions() {
		return nil, true
	}

	topic := w.stage.Topics[0]
	if topic.ID == pipe.TopicID { // A direct source reports its time only when bronze has committed all that it has sent.
		if s.hub == nil {
			return nil, false
		}
		return map[string]int64{"0": s.hub.Acknowledged(pipe.Target{Sink: connector, Topic: topic.Name})}, w.complete.offsets != nil
	}

	all := s.ends[connector][topic.Name]
	for id, offsets := range all {
		if id >= topic.Partitions && offsets.End > 0 {
			return nil, false
		}
	}

	ends = map[string]int64{}
	for _, id := range w.stage.Partitions {
		input := strconv.Itoa(int(id))
		offsets, known := all[id]
		if !known {
			return nil, false
		}
		if offsets.End < w.complete.offsets[input] { // the topic was truncated, or created again
			w.complete.reset(s.ended)
			return nil, false
		}
		ends[input] = offsets.End
	}

	return ends, true
}

// goalInBronze returns the versions of bronze that have the records as of the readers' times, or nil if they are unknown.
func (w *watch) goalInBronze() map[string]int64 {
	if w.stage.Kind != lineage.SilverClaim {
		return nil
	}

	versions := map[string]int64{}
	for _, reader := range w.inputs {
		if !layout.Of(reader.stage.Sink, reader.stage.Topics[0].Name).HasRawRecords() { // it commits to the table itself
			continue
		}
		if reader.complete.provenIn == nil {
			return nil
		}

		for id, version := range reader.complete.provenIn {
			versions[id] = max(versions[id], version)
		}
	}

	return versions
}

// inferCurrent returns a time at which the table had all that its inputs had, as far as that follows from other evidence than its run's.
func (w *watch) inferCurrent(s *survey) time.Time {
	if w.stage.Kind == lineage.GoldClaim && w.reflectsNewest(s) {
		return s.ended
	}
	if r := w.stored.reading; r != nil && !r.behind && w.stored.err == nil && !w.resting {
		return w.stored.examined
	}
	return time.Time{}
}

// reflectsNewest reports whether a gold table has the newest versions of its inputs, although it may not have looked for some time. The
// nodes report all versions that their present runs have committed, and the table must have seen those of earlier runs.
func (w *watch) reflectsNewest(s *survey) bool {
	reached := s.runOf(w).Reached
	for _, path := range w.stage.Tables {
		if version, known := reached[path]; !known || version < s.versions[w.stage.Lake][path] {
			return false
		}
	}

	isLater := func(writer *watch) bool {
		coverage := s.runOf(writer).Coverage
		return coverage == nil || !coverage.Began.Before(s.ended).Before(w.complete.current)
	}
	hasLaterRun := func(input *watch) bool {
		return isLater(input) || (input.stage.Kind == lineage.SilverClaim && slices.ContainsFunc(input.inputs, isLater))
	}
	return !w.hasForeignInput && !slices.ContainsFunc(w.inputs, hasLaterRun)
}

// sent is what a source has reported in the last round. Only then do the ends of this round include all that it had sent.
type sent struct {
	asked time.Time
	*watchdog.Coverage
}

// asOf returns the time as of which a topic has all transactions, or zero. now is the source's report in this round.
func (s sent) asOf(topic string, now watchdog.Coverage) time.Time {
	if s.Coverage == nil || now.Current == 0 || slices.Contains(s.Omitted, topic) {
		return time.Time{}
	}
	return s.Current.Before(s.asked)
}

// coverageOf returns the zero value if there is no run.
func coverageOf(run watchdog.Progress) watchdog.Coverage {
	return *cmp.Or(run.Coverage, &watchdog.Coverage{})
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

// minTime returns the earlier of two times. Unlike for earlier, the zero time counts.
func minTime(a, b time.Time) time.Time {
	if b.Before(a) {
		return b
	}
	return a
}
