// Package snapshots asks Debezium for the snapshots that the tables of a sink need, and checks that they are complete. DESIGN.md has the
// phases of a request.
package snapshots

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"time"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/config/debeziumprops"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/internal/text/redact"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/tableio"
	"sluice.io/sluice/worker/task/lease"
)

// Database is what a sink with an account knows about Debezium's database.
type Database interface {
	// Due returns the tables that differ from the lake in a way that a snapshot fixes. It sends no request.
	Due() []Due
	// Catalog reads the tables that Debezium captures.
	Catalog(context.Context) ([]capture.Entry, error)
	// NamesOf returns the names under which a table of the catalog has been seen.
	NamesOf(capture.Entry) []string
	// Unsettled returns a clause about why a snapshot might overtake changes or a migration, or "".
	Unsettled(context.Context) (string, error)
}

// Due is a table that needs a snapshot. One that is requested after SinceMs answers it.
type Due struct {
	Table   string
	SinceMs int64
	// MayLackRows means that the database has rows that silver is missing, or that not all rows were examined.
	MayLackRows bool
}

// Cluster is the part of class.Cluster that a Loop needs.
type Cluster interface {
	Status(name string) (cluster.ConnectorStatus, error)
	Topics(name string) []cluster.Topic
	Tasks(name string) ([]cluster.Task, error)
	RestartTask(ctx context.Context, name string, number int) error
}

// Options are what a Loop works with. Only Database may be nil.
type Options struct {
	Sink     *config.Sink
	Lake     objstore.Bucket
	Tables   *tableio.Tables
	Kafka    *kafka.Client
	Formats  *cdc.Registry
	Cluster  Cluster
	Database Database
	Notices  notice.Board
	Status   class.Status
	Log      *slog.Logger
}

// Loop looks after the snapshots of one sink. Other goroutines may call Request.
type Loop struct {
	Options
	debezium  *debeziumprops.Config
	converter cdc.Converter // nil for JSON
	commands  chan *command
	stopped   chan struct{}

	book *book
	exchange
	stepCache
	counters map[string]*counter
	// restarted has the tables whose tasks were restarted after their last offer.
	restarted map[string]bool

	causes map[cause][]target
	due    map[string]*dueTable
	// gone has the topics and paths of tables that the database no longer has.
	gone map[string]bool
	// topicCount is the number of topics that the sink had when the causes were located.
	topicCount int
	// newestChangeMs is the time of the newest notice about columns. changedAt is when such a notice or a cause was last found.
	newestChangeMs int64
	changedAt      time.Time

	// ends has the limits of the topics in the last step, while a request waits for Debezium to catch up.
	ends map[string]map[int32]kafka.Offsets
	// waitsFor is why the last step has sent no signal, and sendError why the last signal could not be written.
	waitsFor, sendError string
}

// stepCache has what lasts for one step.
type stepCache struct {
	targets      map[string][]target // by topic
	catalog      []capture.Entry
	catalogError error
	// hasUncounted means that the step has left rows for the next one.
	hasUncounted bool
}

// Open reads the stored requests of a sink that has the properties for signals.
func Open(ctx context.Context, o Options) (*Loop, error) {
	book, err := loadBook(ctx, o.Lake, o.Sink.Name)
	if err != nil {
		return nil, err
	}
	converter, err := o.Formats.ValueConverter(cdc.OptionsOf(o.Sink))
	if err != nil {
		return nil, err
	}

	l := &Loop{
		Options:     o,
		debezium:    o.Sink.Debezium,
		converter:   converter,
		commands:    make(chan *command),
		stopped:     make(chan struct{}),
		book:        book,
		nextSignals: offsets{}, nextNotifications: offsets{},
		counters:  map[string]*counter{},
		restarted: map[string]bool{},
		causes:    map[cause][]target{},
	}

	return l, nil
}

const (
	maxInterval = 2 * time.Second
	maxBackoff  = time.Minute
	stepTimeout = 2 * time.Minute
	// entryLifetime is how long a table is remembered after its last request, unless it is still due.
	entryLifetime = 30 * day
)

// answerTimeout is how long Debezium may take to react. It looks for signals every five seconds.
func (l *Loop) answerTimeout() time.Duration {
	return min(max(l.debezium.Delay, 20*time.Second), time.Minute)
}

// Run takes steps until ctx ends. Once the signal topic exists, a step sends requests only while a table waits for a snapshot.
func (l *Loop) Run(ctx context.Context) error {
	defer close(l.stopped)

	interval := min(l.debezium.Delay/2, maxInterval)
	for pause := interval; ; {
		l.Status.Done(stepTimeout)
		err := l.step(ctx)
		switch {
		case ctx.Err() != nil:
			return nil
		case errors.Is(err, errRecreated):
			return tableio.Retry(err)
		case err != nil: // The tables go on meanwhile, so this shows in their notices instead of stalling the sink.
			l.Log.Warn("cannot look after the snapshots; retrying", "error", err)
			l.waitsFor = "of an error: " + redact.Text(err)
			pause = delay.Double(max(pause, interval), maxBackoff)
		case l.hasUncounted:
			pause = time.Millisecond
		default:
			pause = interval
		}

		l.report()
		l.Status.Done(pause + stepTimeout)

		select {
		case <-ctx.Done():
			return nil
		case <-time.After(pause):
		case c := <-l.commands:
			c.message, c.err = l.obey(ctx, c.tables)
			close(c.done)
		}
	}
}

func (l *Loop) step(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()

	if err := l.refresh(ctx); err != nil {
		return err
	}
	if err := l.findSignalTopic(ctx); err != nil {
		return err
	}

	automatic, err := l.findAutomatic(ctx)
	if len(automatic) > 0 || slices.ContainsFunc(l.book.Tables, (*entry).isActive) {
		err = errors.Join(err, l.advance(ctx, automatic))
	} else {
		l.ends = nil
	}

	return errors.Join(err, l.book.save(ctx))
}

// refresh begins a step or a command. It finds the due tables, and forgets the requests that nobody waits for.
func (l *Loop) refresh(ctx context.Context) error {
	if !lease.Held(ctx) {
		return lease.ErrMissing
	}

	l.stepCache = stepCache{targets: map[string][]target{}}
	status, err := l.Cluster.Status(l.Sink.Name)
	if err != nil {
		return err
	}
	if err := l.findDue(ctx, status.Notices); err != nil {
		return err
	}

	for _, e := range l.book.in(failed) {
		isDismissed := func(n notice.Notice) bool { return n.Dismissed && n.Key == keyOf(e.target, subjectFailed) }
		if l.isGone(e.target) || slices.ContainsFunc(status.Notices, isDismissed) {
			e.Phase = idle
		}
	}

	l.book.Tables = slices.DeleteFunc(l.book.Tables, func(e *entry) bool {
		return !l.Sink.Reads(e.Topic) || (e.Phase == idle && l.due[e.Name] == nil && since(e.EndedMs) > entryLifetime)
	})
	maps.DeleteFunc(l.counters, func(name string, _ *counter) bool { return l.book.find(name).Phase != counting })
	return nil
}

// findAutomatic returns the tables for which the sink may request a snapshot by itself.
func (l *Loop) findAutomatic(ctx context.Context) (tables []*dueTable, err error) {
	for _, d := range l.unanswered() {
		// A reason may pass, like a key that is missing in the middle of a migration. So reviews are repeated, at doubling intervals.
		pause := max(l.debezium.Delay, d.reviewedAt.Sub(time.UnixMilli(d.sinceMs)))
		if d.review == nil || time.Since(d.reviewedAt) > pause {
			d.reviewedAt = time.Now()
			d.review, err = l.review(ctx, d.target)
			if err != nil {
				return tables, err
			}
		}

		if d.review.allowsRequest() && time.Now().After(l.notBefore(d)) {
			tables = append(tables, d)
		}
	}

	return tables, nil
}

// advance moves each request as far as it can go. An error of one table does not hold up the others.
func (l *Loop) advance(ctx context.Context, automatic []*dueTable) error {
	if err := l.listen(ctx); err != nil {
		return err
	}

	var errs []error
	for _, e := range l.book.Tables {
		err := l.advanceTable(ctx, e)
		if errors.Is(err, errTimeIsUp) {
			l.hasUncounted = true
			break
		}
		errs = append(errs, err)
	}

	return errors.Join(append(errs, l.restartTables(ctx), l.sendIfReady(ctx, automatic))...)
}

func (l *Loop) advanceTable(ctx context.Context, e *entry) (err error) {
	before := *e
	switch e.Phase {
	case signalled:
		l.awaitScan(e)
	case counting:
		err = l.awaitRows(ctx, e)
	case replacing:
		return l.awaitReplacement(ctx, e)
	default:
		return nil
	}

	if e.Phase == failed {
		err = l.closeOffer(ctx, e)
	}
	if err != nil {
		*e = before
	}
	return err
}
