package partitiontask

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/sink/sinktask"
	"sluice.io/sluice/worker/task/watchdog"
)

// watchInterval is how often the progress of readers is examined.
const watchInterval = 500 * time.Millisecond

// readerProgress is what a reader shows of itself.
type readerProgress struct {
	writer atomic.Pointer[bronze.Partition] // nil until it has joined the Appender
	reader atomic.Pointer[kafka.Reader]
	piped  atomic.Bool // it reads a direct source, and has no reader
	idle   atomic.Bool // it waits for records
	// refetching is set while it carries out a reset. searched is set whenever that has examined more offsets, which may need no commit.
	refetching, searched atomic.Bool

	committed   int64 // as watch saw it last
	advanced    bool  // since the run last reported progress; watch's
	transaction transactionWatch

	// awaited describes the silver table that the reader waits for, or is nil.
	awaited atomic.Pointer[string]
}

// keepsUp reports whether the reader has committed records since the last call, or has no reason to. due is when the
// Appender will next commit.
func (p *readerProgress) keepsUp(due time.Time) bool {
	if p.searched.Swap(false) {
		return true
	}
	writer, reader := p.writer.Load(), p.reader.Load()
	if writer == nil || (reader == nil && !p.piped.Load()) {
		return false
	}

	before := p.committed
	p.committed = writer.Committed()
	if p.committed > before && before != unseen {
		return true
	}
	if writer.Pending() {
		return time.Now().Before(due)
	}
	return p.idle.Load() && (reader == nil || reader.Current())
}

// activity is what a reader does. A task reports the highest one of its readers that have not advanced.
type activity int

const (
	reading activity = iota
	awaitingMemory
	appending
)

var activityTexts = [...]string{
	reading:        "reading from the broker",
	awaitingMemory: "waiting for memory that other tasks hold until the lake has stored their records",
	appending:      "storing records in the lake",
}

func (p *readerProgress) activity() activity {
	writer, reader := p.writer.Load(), p.reader.Load()
	switch {
	case writer == nil || writer.Pending() || !p.idle.Load():
		return appending
	case reader != nil && reader.LacksMemory():
		return awaitingMemory
	}
	return reading
}

// unseen is the offset of a reader that has not been examined yet.
const unseen = -2

// watchProgress reports the progress of a partition task and what it waits for. The task has completed a step when each of its readers has.
func watchProgress(env *sinktask.TaskRun, group *sinktask.AppenderGroup, readers []*partitionReader) {
	var tableCommits int64
	env.Polls.Repeat(0, func(context.Context) (time.Duration, error) {
		env.Watchdog.Resume()
		group.Appender.Notice()
		text := cmp.Or(group.Appender.Trouble(), group.Requests.Unanswered())
		all := true

		doing := reading
		for _, p := range readers {
			p.advanced = p.keepsUp(time.Unix(0, group.Due.Load())) || p.advanced
			all = all && p.advanced
			p.watchTransaction()
			p.reportPosition()
			if writer := p.writer.Load(); writer != nil {
				writer.CloseIfIdle(env.DecodersIdleAfter())
			}

			if r := p.reader.Load(); r != nil && text == "" {
				text = r.Trouble()
			}
			if awaited := p.awaited.Load(); awaited != nil && text == "" {
				text = *awaited
			}
			if !p.advanced {
				doing = max(doing, p.activity())
			}
		}

		// The offsets of a topic with many tables move only after the last of them has committed. Other partitions cause commits too, so
		// these excuse only a reader whose own records are waiting for them.
		if group.Output != nil && group.Output.Commits() > tableCommits && !slices.ContainsFunc(readers, (*partitionReader).lagsWithoutRecords) {
			tableCommits = group.Output.Commits()
			env.Watchdog.Moved()
		}

		env.Watchdog.AwaitCommit(awaitedInterval(group, readers))
		env.Watchdog.Explain(readersWait(group, readers))
		env.Watchdog.Doing(activityTexts[doing])

		if all {
			env.Watchdog.Done(watchInterval + env.Runner.Polls.Cycle())
			group.Requests.Done(0)
			for _, p := range readers {
				p.advanced = false
			}
		}

		env.Wait(text)
		if text != "" {
			env.Polls.Alert()
		} else if !all || slices.ContainsFunc(readers, (*partitionReader).unfinished) {
			env.Polls.Wake()
		}
		return watchInterval, nil
	})
}

// awaitedInterval returns watchdog.Progress.Interval for the readers of a task.
func awaitedInterval(group *sinktask.AppenderGroup, readers []*partitionReader) time.Duration {
	pending := false
	for _, p := range readers {
		if p.refetching.Load() { // its records wait for another reason, and for any length of time
			return 0
		}
		writer := p.writer.Load()
		pending = pending || (writer != nil && writer.Pending())
	}

	if !pending {
		return 0
	}
	return time.Duration(group.Interval.Load())
}

// lagsWithoutRecords reports whether the reader has not advanced, although none of its records wait for a commit.
func (p *partitionReader) lagsWithoutRecords() bool {
	writer := p.writer.Load()
	return !p.advanced && (writer == nil || !writer.Pending())
}

// unfinished reports whether records wait for their commit, or for the end of a producer's transaction.
func (p *partitionReader) unfinished() bool {
	writer, reader := p.writer.Load(), p.reader.Load()
	return (writer != nil && writer.Pending()) || (reader != nil && !reader.Hold().Since.IsZero())
}

// reportPosition tells the observers how far the partition is in bronze, and until when its records wait on purpose.
func (p *partitionReader) reportPosition() {
	writer := p.writer.Load()
	if writer == nil {
		return
	}
	input := strconv.Itoa(int(p.partition))
	if p.refetching.Load() { // new records wait until the old ones are stored
		p.env.Watchdog.Hold(input, time.Now())
		return
	}

	next := writer.Next() // unlike the committed offset, it moves past transaction markers
	if writer.Pending() {
		next = writer.Committed()
		p.env.Watchdog.Hold(input, time.Unix(0, p.group.Due.Load()))
	} else if p.isPacedByRounds() {
		p.env.Watchdog.Hold(input, time.Now()) // the barrier coordinator decides when it reads on, and its limits expire if it fails
	}

	next = min(next, writer.Next()) // a refused commit may have dropped the records meanwhile
	if next >= 0 {
		p.reportVersion(writer.CommittedIn())
		p.env.Watchdog.Reach(input, next-writer.Base())
	}
}

// reportVersion tells the observers that a version of bronze has the records up to the position that the reader reports next.
func (p *partitionReader) reportVersion(tableID string, version int64) {
	p.env.Watchdog.Cover(func(c *watchdog.Coverage) {
		if c.Bronze == nil {
			c.Bronze = map[string]int64{}
		}
		if version > c.Bronze[tableID] {
			c.Bronze = map[string]int64{tableID: version}
		}
	})
}
