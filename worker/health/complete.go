package health

import (
	"cmp"
	"slices"
	"strconv"
	"time"

	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/cluster/lineage"
	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/source/pipe"
	"sluice.io/sluice/worker/task/watchdog"
)

// A table is behind when it was last caught up more than behindAfter plus two commit intervals ago.
const behindAfter = time.Minute

// completeness has the time as of which a task's table is complete. DESIGN.md explains why that is never too late.
//
// Each round sets the task a goal: what it must reach to be complete as of some time. The goal of a reader is the ends that Kafka has told
// after the round began. That of a table is the versions of bronze in which its readers have met their goals, and it has their time. So a
// time passes from stage to stage together with the records.
type completeness struct {
	// inputs identifies what the table is made of. A time means nothing for other inputs.
	inputs uint64
	// asOf is the time, or zero.
	asOf time.Time
	// voidedAt is when the table was last seen to lack what it has had. No earlier time holds any more.
	voidedAt time.Time
	// caughtUpAt is when the table last had all that it could have, or was excused. It takes the place of an earlier asOf when the table is
	// judged.
	caughtUpAt time.Time
	// watchedSince is when this node has first seen the task.
	watchedSince time.Time
	// mayLackInputs reports that a connector which this node cannot load may write an input. Only other nodes can then find a time.
	mayLackInputs bool
	// awaitsTransaction reports that a producer has an open transaction in a partition of a reader.
	awaitsTransaction bool
	// isNew reports that the table has never had a time.
	isNew bool
	// mayStand reports that the time may stand still without a fault, because the table is new or its source is busy.
	mayStand bool
	// isExcused reports that the table may take as long as it needs.
	isExcused       bool
	interval, limit time.Duration

	// all pursues all committed records, and yields asOf. readable pursues those that a reader can get, and yields caughtUpAt.
	all, readable pursuit

	// These are as a run has last reported them. They still hold while the task moves or is paused.
	offsets, bronze map[string]int64
	current         time.Time
}

// pursuit has the goals that a task has yet to meet.
type pursuit struct {
	goals []goal // the oldest first
	// proven is the time of the last goal that was met, or zero.
	proven time.Time
	// provenIn has the versions of bronze with the records of a reader as of proven. It is nil if they are unknown.
	provenIn map[string]int64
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

// pursue adds a goal of a task unless it has no valid time, and advances to the last one that is met.
func (w *watch) pursue(p *pursuit, next goal) {
	c := &w.complete
	if next.asOf.After(c.voidedAt) {
		p.goals = append(p.goals, next)
	}

	if w.readsPartitions() {
		p.advance(c.offsets, c.bronze, c.current)
		if r := w.stored.reading; r != nil { // it stands in for the report of an owner that does not answer
			p.advance(r.offsets(), r.bronze, c.current)
		}
	} else {
		p.advance(c.bronze, c.bronze, c.current)
	}

	// As with arrivals, the goals of a long wait lie further and further apart.
	if n := len(p.goals); n > 2 && p.goals[n-1].set.Sub(p.goals[n-2].set) <= p.goals[n-2].set.Sub(p.goals[0].set)/agePrecision {
		p.goals = p.goals[:n-1]
	}
}

func (p *pursuit) advance(reached, bronze map[string]int64, current time.Time) {
	for i, g := range slices.Backward(p.goals) {
		if g.isMet(reached, current) {
			p.proven = delay.Later(p.proven, g.asOf)
			p.provenIn = bronze
			p.goals = p.goals[i+1:]
			return
		}
	}
}

// void withdraws all times up to one.
func (p *pursuit) void(at time.Time) {
	p.goals = slices.DeleteFunc(p.goals, func(g goal) bool { return !g.asOf.After(at) })
	if !p.proven.After(at) {
		p.proven = time.Time{}
	}
}

// void withdraws all times up to one. The table keeps the rest of its limit to get another, so that no alarm follows from that alone.
func (c *completeness) void(at time.Time) {
	if !at.After(c.voidedAt) {
		return
	}

	c.voidedAt = at
	c.all.void(at)
	c.readable.void(at)
	if !c.asOf.After(at) {
		c.caughtUpAt = delay.Later(c.caughtUpAt, c.asOf)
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
	if from := delay.Later(c.asOf, c.caughtUpAt); !from.IsZero() {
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

	all, readable, isKnown := w.goalsInKafka(s)
	c.noteRun(w, run, s, isYoung)
	c.adopt(w.status.ID.String(), s)
	c.isNew = c.isNew && c.asOf.IsZero()
	from := w.inherit(s)
	if !isKnown || c.mayLackInputs {
		from.asOf = time.Time{}
		from.readableAsOf = time.Time{}
	}

	if !w.readsPartitions() {
		all = w.goalInBronze(func(reader *completeness) pursuit { return reader.all })
		readable = w.goalInBronze(func(reader *completeness) pursuit { return reader.readable })
		c.current = delay.Later(c.current, w.inferCurrent(s))
	}

	before := c.readable.proven
	w.pursue(&c.all, goal{asOf: from.asOf, set: s.ended, positions: all})
	w.pursue(&c.readable, goal{asOf: from.readableAsOf, set: s.ended, positions: readable})
	c.asOf = delay.Later(c.asOf, c.all.proven)
	c.caughtUpAt = delay.Later(c.caughtUpAt, c.readable.proven)
	w.noteExcuse(run, from, isKnown, s.ended)

	// The commit interval shrinks when other tables become quiet, which must not make a record late that has been queued behind them.
	interval := max(w.stage.Interval, w.interval, run.Interval, coverageOf(run).Intervals[""], from.interval)
	if c.readable.proven.After(before) || interval > c.interval {
		c.interval = interval
	}
	c.limit = behindAfter + 2*c.interval + from.limit
}

// noteExcuse counts a table as caught up while it may take as long as it needs. That holds for a rebuild and a reset. While the time may
// stand still, it also holds for a gold query, for a reader whose commits a source times, and for a task whose goal is unknown.
func (w *watch) noteExcuse(run watchdog.Progress, from inheritance, hasGoal bool, now time.Time) {
	c, coverage := &w.complete, coverageOf(run)
	isRedone := run.Wait.Cause == watchdog.Rebuild || run.Wait.Cause == watchdog.Reset || coverage.SetBack
	hasNoPace := w.stage.Kind == lineage.GoldClaim || w.isTimedBySource() || !hasGoal
	c.mayStand = c.isNew || from.mayStand
	c.isExcused = from.isExcused || isRedone || coverage.Excused || (c.mayStand && hasNoPace)

	beginsToCount := c.mayStand && c.deadline().IsZero()
	if (c.isExcused || beginsToCount) && !w.resting {
		c.caughtUpAt = now
	}
}

// inheritance is what a task takes from its inputs: their oldest times, their excuses, their longest commit interval, and for gold their
// largest limit instead.
type inheritance struct {
	asOf, readableAsOf  time.Time
	mayStand, isExcused bool
	interval, limit     time.Duration
}

// inherit returns the inheritance of a task, which also loses the times that its inputs have lost.
func (w *watch) inherit(s *survey) inheritance {
	c, out := &w.complete, inheritance{asOf: s.began, readableAsOf: s.began}
	for _, input := range w.inputs {
		if input.stage == nil { // a source
			topic, source := w.stage.Topics[0].Name, coverageOf(s.runOf(input))
			sentAsOf := input.sent.asOf(topic, source)
			out.asOf = minTime(out.asOf, sentAsOf)
			out.interval = max(out.interval, source.Intervals[""], source.Intervals[w.status.ID.Connector])

			if c.isNew || source.Excused || slices.Contains(source.Omitted, topic) {
				out.mayStand = true
			} else {
				out.readableAsOf = minTime(out.readableAsOf, sentAsOf)
			}
			continue
		}

		from := &input.complete
		out.asOf = minTime(out.asOf, from.all.proven)
		out.readableAsOf = minTime(out.readableAsOf, from.readable.proven)
		out.mayStand = out.mayStand || from.mayStand
		out.isExcused = out.isExcused || from.isExcused
		c.void(from.voidedAt)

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
		c.caughtUpAt = time.Time{}
	}

	if w.readsPartitions() && len(run.Reached) > 0 {
		c.offsets = run.Reached
		c.bronze = coverage.Bronze
	} else if len(coverage.Bronze) > 0 {
		c.bronze = coverage.Bronze
	}
	c.current = delay.Later(c.current, coverage.Current.Before(s.began))
}

// goalsInKafka returns the offsets that a reader must reach to have all committed records, and those that it can reach now. ok is false,
// for any task, if its table may have topics or partitions whose ends the round does not know. It must be called before the offsets of this
// round are noted, which may be later than the ends.
func (w *watch) goalsInKafka(s *survey) (all, readable map[string]int64, ok bool) {
	c, connector := &w.complete, w.status.ID.Connector
	if len(w.stage.Topics) > 0 && s.unplanned[connector].mayFeed(w.stage) {
		return nil, nil, false
	}
	if !w.readsPartitions() {
		return nil, nil, true
	}

	topic := w.stage.Topics[0]
	if topic.ID == pipe.TopicID { // A direct source reports its time only when bronze has committed all that it has sent.
		if s.hub == nil {
			return nil, nil, false
		}
		all = map[string]int64{"0": s.hub.Acknowledged(pipe.Target{Sink: connector, Topic: topic.Name})}
		return all, all, c.offsets != nil
	}

	ends := s.ends[connector][topic.Name]
	if w.hasLostRecords(ends) {
		c.reset(s.ended)
		return nil, nil, false
	}

	for id, end := range ends.HighWater {
		if id >= topic.Partitions && end > 0 {
			return nil, nil, false
		}
	}

	all, readable = map[string]int64{}, map[string]int64{}
	for _, id := range w.stage.Partitions {
		offsets, known := ends.Readable[id]
		if !known {
			return nil, nil, false
		}

		input := strconv.Itoa(int(id))
		all[input] = ends.HighWater[id]
		readable[input] = offsets.End
	}

	c.awaitsTransaction = !covers(readable, all)
	return all, readable, true
}

// hasLostRecords reports whether the topic of a reader was truncated or created again. The leader does not find the new ID of a topic
// whose sink is paused.
func (w *watch) hasLostRecords(ends kafka.TopicEnds) bool {
	for id, offsets := range ends.Readable {
		if offsets.End < w.complete.offsets[strconv.Itoa(int(id))] {
			return true
		}
	}

	agreedID, r := w.stage.Topics[0].ID, w.stored.reading
	hasOtherID := agreedID != "" && ends.ID != "" && agreedID != ends.ID
	return hasOtherID || (r != nil && r.hasFormerTopic)
}

// goalInBronze returns the versions of bronze that have the records as of the times that one pursuit of the readers has proven, or nil if
// they are unknown.
func (w *watch) goalInBronze(pursuitOf func(reader *completeness) pursuit) map[string]int64 {
	if w.stage.Kind != lineage.SilverClaim {
		return nil
	}

	versions := map[string]int64{}
	for _, reader := range w.inputs {
		if !layout.Of(reader.stage.Sink, reader.stage.Topics[0].Name).HasRawRecords() { // it commits to the table itself
			continue
		}
		provenIn := pursuitOf(&reader.complete).provenIn
		if provenIn == nil {
			return nil
		}

		for id, version := range provenIn {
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

// minTime returns the earlier of two times. Unlike for earlier, the zero time counts.
func minTime(a, b time.Time) time.Time {
	if b.Before(a) {
		return b
	}
	return a
}
