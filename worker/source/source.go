// Package source reads a database and writes its changes to Kafka: one loop for all kinds of databases. DESIGN.md has its laws.
package source

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/internal/text/redact"
	"sluice.io/sluice/worker/barrier"
	"sluice.io/sluice/worker/source/pipe"
)

// Config is what a source needs. Notices, Watch and Log may be nil.
type Config struct {
	Options *capture.Options
	Open    capture.Opener
	Kafka   Broker
	// Direct, if it is not nil, takes the place of Kafka: events go straight to bronze, and the progress is stored in the lake.
	Direct *pipe.Hub
	// MaxRecord, if it is not 0, is the size of the largest event that may go straight to bronze.
	MaxRecord int64
	// Topics says how the topics of tables are created.
	Topics  kafka.TopicSpec
	Notices notice.Reporter
	Watch   Watch
	Log     *slog.Logger
	// Sinks returns the sinks of the cluster. It may be nil.
	Sinks func() []*config.Sink
	// UnreadableSinks returns the names of the other sinks, which may hide columns but cannot be parsed. It may be nil.
	UnreadableSinks func() []string
	// alwaysWaits reports whether a doubt about any column stops a table, as a doubt about its key does. Only dry runs and tests set it.
	alwaysWaits func() bool
	// PatchSink sets properties of a sink. It is nil in a dry run.
	PatchSink func(ctx context.Context, sink string, patch map[string]*string) error
	// SinksRun means that these are connectors of a cluster, which commands can change. Otherwise they are only planned.
	SinksRun bool
	// Verified means that background verification runs, and calls RepairRows for the tables that have a PendingRepair.
	Verified bool
	// OpenLake opens the lake of a sink. It may be nil.
	OpenLake func(ctx context.Context, url string) (objstore.Bucket, error)
	// VectorWrites returns what keeping the deletion vectors of a sink's latest merges costs (class.Host). It may be nil.
	VectorWrites func(sink string, since time.Time) int
	// Written counts the writes of a sink (class.Host). It may be nil.
	Written func(sink *config.Sink) int64
	// Accounts may be nil.
	Accounts barrier.Accounts
	// LastRound, if it is not nil, is called when a direct source has stopped reading. The source answers requests for marks until it
	// returns.
	LastRound func(context.Context)
}

// Watch is the part of class.Status that a source reports to.
type Watch interface {
	Doing(what string)
	Done(rest time.Duration)
	Moved()
	Fail(reason string)
	Worked(bytes int64)
}

type noWatch struct{}

func (noWatch) Doing(string)       {}
func (noWatch) Done(time.Duration) {}
func (noWatch) Moved()             {}
func (noWatch) Fail(string)        {}
func (noWatch) Worked(int64)       {}

// pace holds the intervals of a source, which tests shorten.
type pace struct {
	checkpoint time.Duration // while there are changes
	idle       time.Duration // between checkpoints without changes
	catalogue  time.Duration
	cut        time.Duration // the first wait for a cut
	retry      time.Duration // the first pause after an error
}

var usualPace = pace{
	checkpoint: 500 * time.Millisecond,
	idle:       2 * time.Second,
	catalogue:  10 * time.Second,
	cut:        2 * time.Second,
	retry:      250 * time.Millisecond,
}

const (
	// requestTimeout limits each request to the database or to Kafka, except for reading rows.
	requestTimeout = time.Minute
	maxRetryPause  = 5 * time.Second
	// probation is how long a session must last to count as sound, if it stays at the place where the last ones have failed.
	probation = 20 * time.Second
)

// Source is a source connector's task. Its methods are safe for concurrent use.
type Source struct {
	Config
	pace      pace
	requests  chan request
	marks     chan markRequest
	repairing chan struct{} // holds a token during RepairRows
	stopped   chan struct{} // closed when Run has returned
	asked     atomic.Int32  // callers that wait to hand over a request
	sessions  atomic.Int64  // counts those that have ended
	events    atomic.Int64
	lagMs     atomic.Int64
	followed  *followedExclusions
	// heldHeaders has the values of hiding.HeaderHeld by topic. It is nil before the first poll of the catalog.
	heldHeaders atomic.Pointer[map[string][]byte]
	// ancestorHeaders is the same for hiding.HeaderAncestors.
	ancestorHeaders atomic.Pointer[map[string][]byte]

	// Only Run uses these.
	started  bool // a session has got as far as the log
	position capture.Position
	// failedAt is how far the last session that read the log has come. stuck means that the one before it failed there, too.
	failedAt uint64
	stuck    bool

	mu       sync.Mutex
	status   capture.Status
	rows     []*atomic.Int64 // for each of status.Tables, or nil
	sinkWait sinkWait
}

// request is work for the goroutine of the session, which does it between two transactions.
type request struct {
	do   func(context.Context, *session) error
	done chan error
}

// New returns a Source that does nothing until Run is called.
func New(c Config) *Source {
	c.Notices = notice.Or(c.Notices)
	if c.Watch == nil {
		c.Watch = noWatch{}
	}
	if c.Log == nil {
		c.Log = slog.New(slog.DiscardHandler)
	}

	followed := &followedExclusions{}
	c.Options = followed.options(c.Options)
	return &Source{
		Config:    c,
		pace:      usualPace,
		requests:  make(chan request),
		marks:     make(chan markRequest),
		stopped:   make(chan struct{}),
		repairing: make(chan struct{}, 1),
		followed:  followed,
		status:    capture.Status{Phase: "starting", Tables: []capture.TableStatus{}},
	}
}

// permanentError is an error that comes again until an operator has acted.
type permanentError struct{ error }

func (e permanentError) Unwrap() error { return e.error }

// Permanent reports whether an error of Run needs an operator.
func Permanent(err error) bool {
	_, ok := errors.AsType[permanentError](err)
	return ok
}

// ending says why a session has ended, which decides what Run does next.
type ending int

const (
	endedByStop       ending = iota // the task is being stopped
	endedByDrain                    // the node is stopping, and has the last checkpoint
	endedPermanently                // an operator must act
	endedByTakeover                 // this node will soon learn that the task has moved
	endedByOtherError               // another session may succeed
)

func (s *Source) endingOf(ctx context.Context, err error) ending {
	switch {
	case ctx.Err() != nil:
		return endedByStop
	case errors.Is(err, errDrained), s.Direct != nil && s.Direct.Draining():
		return endedByDrain
	case Permanent(err):
		return endedPermanently
	case errors.Is(err, kafka.ErrFenced):
		return endedByTakeover
	}

	return endedByOtherError
}

// Run reads the database until ctx ends, and then returns ctx's error. After any error that is not Permanent it starts again from
// the stored progress. It may be called once.
func (s *Source) Run(ctx context.Context) error {
	defer close(s.stopped)

	var measured time.Time
	for pause := s.pace.retry; ; pause = min(2*pause, maxRetryPause) {
		began := time.Now()
		err := s.runSession(ctx)
		switch s.endingOf(ctx, err) {
		case endedByStop, endedByDrain:
			<-ctx.Done()
			return ctx.Err()
		case endedPermanently:
			s.showEnd(err)
			return err
		case endedByTakeover:
			pause = min(20*s.pace.retry, maxRetryPause)
		case endedByOtherError:
			if time.Since(began) > 2*maxRetryPause { // the session has worked for a while
				pause = s.pace.retry
			}
		}

		s.showEnd(err)
		s.reportRestart(err, pause)
		if s.started && time.Since(measured) > 3*s.pace.catalogue { // the log also piles up while Kafka is away
			measured = time.Now()
			_, _ = s.connectAndMeasure(ctx, s.position)
		}

		if !delay.Sleep(ctx, pause) {
			return ctx.Err()
		}
	}
}

// showEnd puts the error that has ended a session into the status.
func (s *Source) showEnd(err error) {
	s.show(func(st *capture.Status) {
		st.Phase = "starting"
		if st.HeldBy == nil || !errors.Is(err, pipe.ErrSinksChanged) {
			st.Waiting = err.Error()
		}
	})
}

// reportRestart reports that another session follows. That is a failure unless a sink has caused it.
func (s *Source) reportRestart(err error, pause time.Duration) {
	if s.endedBySinks(err) {
		s.Log.Info("the source will restart when its sinks are running", "cause", err)
		return
	}
	if !s.started {
		s.showFailedStart(err)
	}
	s.Watch.Fail(redact.Text(err))
	s.Log.Warn("restarting the source", "error", err, "after", pause)
}

// Status returns the state of the source and of each table.
func (s *Source) Status() capture.Status {
	s.mu.Lock()
	defer s.mu.Unlock()

	st := s.status
	if st.HeldBy != nil { // A wait for sinks outlasts sessions, each of which resets Waiting.
		st.Waiting = cmp.Or(st.Waiting, st.HeldBy.Cause())
	}

	st.Events = s.events.Load()
	st.LagMs = s.lagMs.Load()
	st.Tables = slices.Clone(st.Tables)
	for i, n := range s.rows {
		if t := &st.Tables[i]; n != nil {
			t.Rows += n.Load()
			if t.State == "waiting" && t.Rows > 0 {
				t.State = "copying"
			}
		}
	}

	return st
}

func (s *Source) showWaiting(reason string) { s.show(func(st *capture.Status) { st.Waiting = reason }) }

func (s *Source) show(change func(*capture.Status)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change(&s.status)
}

// Snapshot orders that tables, named SCHEMA.TABLE, are copied again. It returns once that is stored. A table that waits
// because it may reveal hidden values is copied as it is.
func (s *Source) Snapshot(ctx context.Context, names []string) error {
	return s.ask(ctx, func(ctx context.Context, r *session) error {
		r.release(names)
		tables, err := r.named(ctx, names)
		if err != nil {
			return err
		}
		for _, t := range tables {
			r.copyAgain(t, "it was requested")
		}
		return r.checkpoint(ctx)
	})
}

// ask has the session call do. An error of do that is not cluster.ErrInvalid also ends the session.
func (s *Source) ask(ctx context.Context, do func(context.Context, *session) error) error {
	req := request{do, make(chan error, 1)}
	s.asked.Add(1)
	defer s.asked.Add(-1)

	select {
	case s.requests <- req:
	case <-s.stopped:
		return fmt.Errorf("the task of source %s has stopped: try again when it runs", s.Options.Name)
	case <-ctx.Done():
		if waiting := s.Status().Waiting; waiting != "" {
			return fmt.Errorf("source %s is not reading: %s: %w", s.Options.Name, waiting, ctx.Err())
		}
		return fmt.Errorf("source %s is busy with a long transaction or copy; try again later: %w", s.Options.Name, ctx.Err())
	}

	return <-req.done // do may use the caller's variables, and its requests have deadlines
}

// timed calls f with the deadline of a request.
func timed[T any](ctx context.Context, f func(context.Context) (T, error)) (T, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	return f(ctx)
}

func (c *Config) connect(ctx context.Context) (capture.Database, error) {
	return timed(ctx, func(ctx context.Context) (capture.Database, error) { return c.Open(ctx, c.Options) })
}
