package worker

import (
	"sync"

	"sluice.io/sluice/connectors/delta"
	"sluice.io/sluice/internal/ownership"
)

// eventTableFigures are the measurements of a task that maintains an event table.
type eventTableFigures struct {
	u     *run
	table func() *delta.Table // nil: it does not exist yet

	mu       sync.Mutex
	appended int64
	seen     map[int32]int64 // all events below these offsets are in the table
}

// step records the result of a step.
func (f *eventTableFigures) step(appended int64, seen map[int32]int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.appended, f.seen = f.appended+appended, seen
}

// measure sets the measurements. Only the node that reads the partitions knows the end of the topic.
func (f *eventTableFigures) measure(to *ownership.TaskFigures) {
	f.mu.Lock()
	defer f.mu.Unlock()
	to.Records = f.appended
	if t := f.table(); t != nil && t.Cached() != nil {
		to.Rows, _ = t.Cached().NumRecords()
		to.LastCommitMs = t.Cached().Timestamp.UnixMilli()
	}
	stats := f.u.rt.stats
	stats.mu.Lock()
	defer stats.mu.Unlock()
	for id, p := range stats.partitions[topicKey{f.u.task.ID.Connector, f.u.task.Topics[0]}] {
		if end, _ := p.get(); end >= 0 {
			to.Lag = max(to.Lag, 0) + max(0, end-f.seen[id])
		}
	}
}
