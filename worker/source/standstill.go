package source

import (
	"context"
	"time"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/text/redact"
)

// Besides its sinks (sinkwait.go), two things can keep a running source from delivering any changes.
var (
	blockedByServer = notice.Key{Kind: kindHeldUp, Subject: "database"}
	notStarted      = notice.Key{Kind: kindHeldUp, Subject: "start"}
)

// standstill is what a session knows about a log that does not move.
type standstill struct {
	// reached is how far the log had come at the last measurement.
	reached uint64
	// since is when the server was first seen to hold changes back, or zero if it does not.
	since time.Time
}

// lagMs returns for how long the server has held back the changes from a commit on.
func (s standstill) lagMs(now time.Time, reached uint64) int64 {
	if s.since.IsZero() || reached != s.reached {
		return 0
	}
	return now.Sub(s.since).Milliseconds()
}

// watchServer asks the server for the cause if its log has moved on and ours has not. A standby is often behind for a moment, so the
// cause becomes a notice only if it lasts until the next poll.
func (r *session) watchServer(ctx context.Context, kept capture.Retention) (err error) {
	var cause *capture.Finding
	if db, ok := r.db.(capture.Withholder); ok && kept.Behind > 0 && r.reached == r.still.reached {
		cause, err = timed(ctx, db.Withholding)
		if err != nil {
			return err
		}
	}

	switch {
	case cause == nil:
		r.still = standstill{reached: r.reached}
		r.Notices.Clear(blockedByServer)
	case r.still.since.IsZero():
		r.still.since = time.Now()
	case time.Since(r.still.since) >= r.pace.catalogue/2:
		r.Notices.Raise(notice.Notice{Key: blockedByServer, Standing: true, Text: cause.Text, Repair: cause.Repair}.Shortened())
	}

	return nil
}

// showFailedStart reports that no session has got as far as the log. Unlike the trace of the task, a notice reaches the source's tables.
func (s *Source) showFailedStart(err error) {
	s.Notices.Raise(notice.Notice{
		Key:      notStarted,
		Standing: true,
		Repair:   notice.Command("sluice", "source", "check", s.Options.Name),
		Text:     "the source has not started reading, so none of its tables is being updated: " + redact.Text(err),
	})
}
