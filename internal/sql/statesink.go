package sql

import (
	"context"
	"strings"
	"sync"
	"time"

	"sluice.io/sluice/internal/lake/consistent"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/sys/delay"
)

const (
	// nextStateWait limits the wait for a state that is due. It counts from the first reader that waits for that state, so a sink that has
	// stopped writing states delays its readers only once.
	nextStateWait = time.Second
	// localStatePoll and remoteStatePoll are the intervals in which a waiting reader checks a directory and object storage.
	localStatePoll  = 5 * time.Millisecond
	remoteStatePoll = 100 * time.Millisecond
)

// sinkName identifies a sink by the URL of its lake and its name.
type sinkName struct{ lake, connector string }

// stateSink reads the states of one sink.
type stateSink struct {
	reader *consistent.Reader
	root   string // the URL of the lake, with a trailing slash
	poll   time.Duration

	mu       sync.Mutex
	awaited  int64     // the number of the Object whose successor readers have last waited for
	deadline time.Time // the end of that wait
}

func newStateSink(s consistent.Store) *stateSink {
	sink := &stateSink{reader: consistent.NewReader(s), root: strings.TrimSuffix(s.Lake.URL(), "/") + "/", poll: localStatePoll}
	if objstore.Remote(s.Lake) {
		sink.poll = remoteStatePoll
	}
	return sink
}

// pathOf returns the path of a table in the sink's lake, or "" if it is elsewhere. The table may have been opened through another bucket.
func (s *stateSink) pathOf(table *delta.Snapshot) string {
	path, inside := strings.CutPrefix(table.Table().URL(), s.root)
	if !inside {
		return ""
	}
	return path
}

// awaitNext waits a short time for the Object that follows the one with a number. It reports no errors, because the caller reads the
// newest Object afterwards in any case.
func (s *stateSink) awaitNext(ctx context.Context, number int64) {
	for deadline := s.deadlineFor(number); time.Now().Before(deadline); {
		object, err := s.reader.Newest(ctx)
		if err != nil || object.Number != number || !delay.Sleep(ctx, s.poll) {
			return
		}
	}
}

func (s *stateSink) deadlineFor(number int64) time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.awaited != number {
		s.awaited = number
		s.deadline = time.Now().Add(nextStateWait)
	}
	return s.deadline
}
