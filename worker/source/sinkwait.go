package source

import (
	"context"
	"errors"
	"fmt"
	"time"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/source/pipe"
)

const kindHeldUp = "source-held-up"

// sinkWait is the time in which a direct source cannot go on because of its sinks. It outlasts sessions.
type sinkWait struct {
	since    time.Time // zero if there is none; guarded by Source.mu, as is seen
	seen     time.Time // when it was last known to last
	measured time.Time // only Run uses it
}

// waitingFor is called by the pipe while it waits for a table, also in the goroutines of a copy.
func (r *session) waitingFor(ctx context.Context, on pipe.Target, since time.Time) error {
	if !r.awaitsSinks {
		r.Watch.Moved() // the pipe limits this wait
	} else if err := r.idleForSinks(ctx); err != nil {
		return err
	}
	if time.Since(since) >= r.pace.idle {
		r.showSinkWait(on, since)
	}
	return nil
}

// idleForSinks keeps a session alive that has not opened the log yet, and measures the log that piles up meanwhile.
func (r *session) idleForSinks(ctx context.Context) error {
	if r.Direct.Draining() {
		return errDrained
	}
	r.Watch.Done(r.pace.idle)
	if r.head.Position == nil || time.Since(r.sinkWait.measured) < r.pace.catalogue/2 {
		return nil
	}

	r.sinkWait.measured = time.Now()
	if _, err := r.measureIn(ctx, r.db, r.position); err != nil {
		return err
	}
	if time.Since(r.checkpointed) < idleTicks*r.pace.idle {
		return nil
	}
	r.checkpointed = time.Now()
	return r.checkOwner(ctx)
}

// endedBySinks reports whether a session has ended because of a sink, which is no failure of the source.
func (s *Source) endedBySinks(err error) bool {
	if blocked, ok := errors.AsType[*pipe.BlockedError](err); ok {
		s.showSinkWait(blocked.Target, time.Now())
		return true
	}
	return errors.Is(err, pipe.ErrSinksChanged)
}

// showSinkWait names the table that holds the source up in the status, and in a notice once that has lasted for some time.
func (s *Source) showSinkWait(on pipe.Target, since time.Time) {
	s.mu.Lock()
	if s.sinkWait.since.IsZero() {
		s.sinkWait.since = since
	}

	s.sinkWait.seen = time.Now()
	lasting := time.Since(s.sinkWait.since) >= s.pace.catalogue
	by := &capture.Holdup{Sink: on.Sink, Topic: on.Topic}
	cause := by.Cause()
	repair := notice.Command("sluice", "connector", "list")
	advice := ""
	if on.Sink != "" {
		advice = "If the sink is paused or stopped, run `" + notice.Command("sluice", "connector", "resume", on.Sink) + "`."
		repair = notice.Command("sluice", "connector", "status", on.Sink)
	}

	s.status.HeldBy = by
	s.status.Waiting = cause
	retained := s.status.RetainedBytes
	s.mu.Unlock()
	if !lasting {
		return
	}

	s.Notices.Raise(notice.Notice{
		Kind:     kindHeldUp,
		Standing: true,
		Repair:   notice.Advise(repair, "The source continues once every sink that reads it is running or has been deleted.", advice),
		Text:     fmt.Sprintf("the source is waiting because %s. None of its tables is being updated, and %s", cause, retainedText(retained)),
	})
}

// retainedText describes the retained log with a round size, so that the text seldom changes.
func retainedText(bytes int64) string {
	if bytes < 1<<20 {
		return "the database must retain its log in the meantime (less than 1 MiB is retained for the source)"
	}
	mib := int64(1)
	for 2*mib <= bytes>>20 {
		mib *= 2
	}
	return fmt.Sprintf("the database retains more than %d MiB of its log for the source", mib)
}

// endSinkWait ends the report of a wait when the source has run freely for a while. A sink that fails at each commit lets it start.
func (r *session) endSinkWait(now time.Time) {
	r.mu.Lock()
	ended := now.Sub(r.sinkWait.seen) >= r.pace.idle && (r.status.HeldBy != nil || !r.sinkWaitCleared)
	if ended {
		r.sinkWait.since = time.Time{}
		r.status.HeldBy = nil
	}
	r.mu.Unlock()

	if ended {
		r.sinkWaitCleared = true // an earlier run of the task may have left the notice
		r.Notices.Clear(notice.Key{Kind: kindHeldUp})
		r.showTables()
	}
}
