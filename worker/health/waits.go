package health

import (
	"cmp"
	"maps"
	"time"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/cluster/lineage"
	"sluice.io/sluice/worker/task/watchdog"
)

// briefWait is the time below which a wait is not shown, unless the cost limit causes it.
const briefWait = 2 * time.Second

// wait is what the input of a task waits for. The zero value means that none waits.
type wait struct {
	cause    watchdog.Cause
	since    time.Time     // when the oldest record has arrived
	until    time.Time     // zero if the end is unknown
	interval time.Duration // 0 if none is promised
	// isShown is false for a wait that would be over before anybody reads of it.
	isShown bool
}

// readers has the watches of the tasks that read each topic.
type readers map[topicOf][]*watch

// of returns the watches of the tasks that read the topics of a stage.
func (rs readers) of(w *watch) (all []*watch) {
	for _, topic := range w.stage.Topics {
		all = append(all, rs[topicOf{w.status.ID.Connector, topic.Name}]...)
	}
	return all
}

// stages returns the watches of the tasks that read Kafka, and those of the tasks that read tables.
func (ob *Observer) stages() (rs readers, tables []*watch) {
	rs = readers{}
	for id, w := range ob.watches {
		switch {
		case w.stage == nil:
		case w.stage.Kind == lineage.BronzeClaim:
			topic := topicOf{id.Connector, w.stage.Topics[0].Name}
			rs[topic] = append(rs[topic], w)
		default:
			tables = append(tables, w)
		}
	}

	return rs, tables
}

// noteWaits updates the waits of all tasks.
func (ob *Observer) noteWaits(now time.Time, newest versions) {
	rs, tables := ob.stages()

	// The tables come first. A new version of bronze has the records that waited for it in the last round, and they keep their age.
	for _, w := range tables {
		arrived := now
		for _, reader := range rs.of(w) {
			if reader.wait.isShown && reader.wait.interval > 0 && !reader.isTimedBySource() {
				arrived = earlier(arrived, reader.wait.since)
			}
		}
		w.noteWait(now, arrived, newest)
	}

	for _, ofTopic := range rs {
		for _, w := range ofTopic {
			w.noteWait(now, now, newest)
		}
	}
}

// noteWait updates the wait of a task. Input that is new in this round has arrived at the given time.
func (w *watch) noteWait(now, arrived time.Time, newest versions) {
	was := w.wait
	w.wait = wait{}
	w.backlog.note(w.inputEnds(newest), w.positions(), arrived)

	// The ends may be out of date, as after a table was replaced. So a run that knows of no input is believed until the lake disagrees.
	explained := w.explanation()
	isIdle := w.running && explained.Cause == "" && len(w.stored.awaited) == 0
	lakeShowsProgress := w.stored.examined.Equal(now) && w.since.Equal(now) && (!w.running || len(w.stored.awaited) == 0)
	if w.resting || isIdle || lakeShowsProgress {
		w.backlog.settle()
		return
	}

	since := w.backlog.oldest()
	if since.IsZero() && w.stored.confirmed {
		since = w.since
	}
	if explained.Cause == watchdog.Rebuild { // Readers see nothing of its progress until it ends.
		since = earlier(since, was.since)
	}
	if since.IsZero() || (explained.Cause == "" && !w.stored.confirmed) {
		return
	}

	w.wait = wait{cause: cmp.Or(explained.Cause, watchdog.Task), since: since}
	w.wait.isShown = now.Sub(since)+explained.Left >= briefWait || explained.Cause == watchdog.CostLimit
	if explained.Left > 0 {
		w.wait.until = now.Add(explained.Left)
	}
	if w.wait.cause != watchdog.Rebuild && w.wait.cause != watchdog.Reset {
		w.wait.interval = w.complete.interval
	}
}

// positions returns how far the run has come in its inputs. A partition that holds its first records has no offset yet, and counts as 0.
func (w *watch) positions() map[string]int64 {
	if len(w.run.Held) == 0 {
		return w.run.Reached
	}

	positions := map[string]int64{}
	for input := range w.run.Held {
		positions[input] = 0
	}
	maps.Copy(positions, w.run.Reached)
	return positions
}

// explanation returns what the task's run says about its waiting input.
func (w *watch) explanation() watchdog.Wait {
	if w.run.Wait.Cause == "" && w.run.Due > 0 { // it rests until its next step is due
		return watchdog.Wait{Cause: watchdog.Interval, Left: w.run.Due}
	}
	return w.run.Wait
}

// isTimedBySource reports whether a source decides when a reader commits.
func (w *watch) isTimedBySource() bool {
	return w.readsPartitions() && (!w.readsKafka() || w.stage.Sink.TransactionsSource != "")
}

// tableWaits returns the wait of each table, by the task that shows it. That is the table's own task, or one of the readers of a topic that
// only goes to bronze.
func (ob *Observer) tableWaits() map[cluster.TaskID]*cluster.Wait {
	rs, tables := ob.stages()
	waits := map[cluster.TaskID]*cluster.Wait{}
	merged := map[topicOf]bool{}
	for _, w := range tables {
		if holder := longestWaiting(append(rs.of(w), w)); holder != nil && !w.resting {
			waits[w.status.ID] = holder.describeWait(w.stage.Path)
		}
		for _, topic := range w.stage.Topics {
			merged[topicOf{w.status.ID.Connector, topic.Name}] = true
		}
	}

	for topic, ofTopic := range rs {
		if holder := longestWaiting(ofTopic); holder != nil && !merged[topic] {
			waits[holder.status.ID] = holder.describeWait(holder.stage.Path)
		}
	}
	return waits
}

// longestWaiting returns the watch with the oldest waiting record, or nil if all waits are brief.
func longestWaiting(watches []*watch) (longest *watch) {
	for _, w := range watches {
		if w.wait.isShown && (longest == nil || w.wait.since.Before(longest.wait.since)) {
			longest = w
		}
	}

	return longest
}
