package partitiontask

import (
	"slices"
	"time"

	"sluice.io/sluice/worker/sink/sinktask"
	"sluice.io/sluice/worker/task/watchdog"
)

// readersWait returns what the records of a task's partitions wait for, and until when if that is known. The oldest records are the
// furthest on their way, so it asks the last stage first. The Appender's blocker is the store, memory or a registry.
func readersWait(group *sinktask.AppenderGroup, readers []*partitionReader) (watchdog.Cause, time.Time) {
	var unknown time.Time
	anyReader := func(is func(*partitionReader) bool) bool { return slices.ContainsFunc(readers, is) }
	blocker := group.Requests.Blocker()

	switch {
	case anyReader(func(p *partitionReader) bool { return p.refetching.Load() }):
		return watchdog.Reset, unknown
	case blocker != "":
		return blocker, unknown
	case anyReader(func(p *partitionReader) bool { return p.awaited.Load() != nil && p.writer.Load() != nil }): // it is in awaitTables
		return watchdog.Rebuild, unknown
	case anyReader(func(p *partitionReader) bool { return p.awaited.Load() != nil }), group.Appender.Trouble() != "":
		return watchdog.Task, unknown
	case anyReader(func(p *partitionReader) bool { return p.writer.Load() == nil }): // it reads its offset from the table
		return watchdog.Store, unknown
	case anyReader(func(p *partitionReader) bool { return !p.idle.Load() }):
		return watchdog.CPU, unknown
	case anyReader(func(p *partitionReader) bool { return p.writer.Load().Pending() && !p.hasBacklog() }):
		return paceWait(group.Pace())
	case anyReader(func(p *partitionReader) bool { return p.activity() == awaitingMemory }):
		return watchdog.Memory, unknown
	case anyReader((*partitionReader).isPacedByRounds):
		return watchdog.Source, unknown
	}

	return watchdog.Kafka, unknown
}

// paceWait is readersWait for rows that are buffered.
func paceWait(pace sinktask.Pace) (watchdog.Cause, time.Time) {
	if time.Now().After(pace.Until) { // The commit is due and has no open request, so it is being encoded.
		return watchdog.CPU, time.Time{}
	}

	switch pace.Cause {
	case sinktask.AwaitsRound:
		return watchdog.Source, time.Time{}
	case sinktask.AwaitsCostLimit:
		return watchdog.CostLimit, pace.Until
	case sinktask.AwaitsProcessor:
		return watchdog.CPU, pace.Until
	default:
		return watchdog.Interval, pace.Until
	}
}

// backlogRecords is the number of unread records from which fetching them takes longer than the wait for a commit.
const backlogRecords = 10_000

// hasBacklog reports whether a reader that has joined its Appender is far behind the end of its partition.
func (p *partitionReader) hasBacklog() bool {
	writer, reader := p.writer.Load(), p.reader.Load()
	return reader != nil && writer.Base()+reader.HighWater()-writer.Next() >= backlogRecords
}

// isPacedByRounds reports whether a barrier coordinator decides when the reader reads on.
func (p *partitionReader) isPacedByRounds() bool {
	return p.cfg.TransactionsSource != "" && p.env.Runner.Rounds.Paces(p.cfg.Name, p.topic.Name)
}
