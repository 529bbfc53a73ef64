// Package dbcheck compares the tables of a sink behind Debezium with the database, through a read-only account. It finds what events do not
// show, such as a table that is not published. DESIGN.md has its rules.
package dbcheck

import (
	"context"
	"fmt"
	"log/slog"
	"regexp"
	"sync"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/connectors/capture/mysql"
	"sluice.io/sluice/connectors/capture/postgres"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/config/debeziumprops"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/sys/testhook"
	"sluice.io/sluice/internal/text/redact"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/source/reverify"
)

const (
	// maxInterval is the time between two polls of the catalog, unless schema.follow.delay.ms is shorter.
	maxInterval = time.Minute
	// requestTimeout limits a poll, and any other step that does not read a whole table.
	requestTimeout = 2 * time.Minute
)

// Options is what a Checker needs.
type Options struct {
	// Sink must have an account in the database.
	Sink    *config.Sink
	Lake    objstore.Bucket
	Kafka   *kafka.Client
	Formats *cdc.Registry
	// NewDecoder returns a decoder for the format and the transforms of some settings. It must raise no notices.
	NewDecoder func(*config.Sink) (connectors.Decoder, error)
	Notices    notice.Reporter
	Log        *slog.Logger
	// TempDir takes the hashes of large tables. If it is empty, the system's directory does.
	TempDir string
}

// Checker checks one sink. Its methods are safe for concurrent use.
type Checker struct {
	Options
	source   capture.Options
	pace     config.Verification
	interval time.Duration
	stream   *stream
	requests *reverify.Requests

	// surveying is held from reading the catalog until the state has the result, so that an older catalog never replaces a newer one.
	surveying testhook.Mutex
	// saving does the same for the stored state.
	saving testhook.Mutex

	mu     sync.Mutex
	state  *state  // nil until it is loaded
	tables []table // as of the last survey
	// polledAt is when the last poll began that has read the catalog, or has raised a notice because it could not.
	polledAt time.Time
	// blocker is what keeps all comparisons in the background from starting.
	blocker failure
	// quickRestUntilMs is the end of the pause that isQuick describes.
	quickRestUntilMs int64
	// holdingSince is when Unsettled began to hold a snapshot back for comparisons.
	holdingSince time.Time
}

// New returns a Checker, which does nothing until Run is called.
func New(o Options) *Checker {
	c := &Checker{
		Options:  o,
		source:   *o.Sink.DebeziumSource().Options,
		pace:     config.GivenVerification(o.Sink.Raw),
		interval: min(maxInterval, o.Sink.Debezium.Delay),
		requests: reverify.NewRequests(),
	}
	c.source.LosesShapes = true

	c.source.ViaPartitionRoot = false // The publication exists, so its own option decides.
	c.stream = newStream(o, c.interval, c.hasChanges)
	return c
}

// Run polls the catalog and compares tables until ctx ends. What goes wrong becomes a notice, and never ends it.
func (c *Checker) Run(ctx context.Context) error {
	compare := func(ctx context.Context) error { return class.Beside(ctx, c.requests.Run, c.compareInBackground) }
	return class.Beside(ctx, (&poller{Checker: c, sampled: map[string]bool{}}).run, compare)
}

// connect opens a session. None is kept between two uses, so a restart or a failover of the database needs no handling.
func (c *Checker) connect(ctx context.Context) (capture.Observer, error) {
	open := postgres.Open
	if c.Sink.Debezium.IsMySQL {
		open = mysql.Open
	}

	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	added, err := c.unlistedTables(ctx)
	if err != nil {
		return nil, err
	}

	options := c.source
	options.Added = added
	db, err := capture.OpenPrimary(open)(ctx, &options)
	if err != nil {
		return nil, err
	}

	observer, ok := db.(capture.Observer)
	if !ok {
		db.Close()
		return nil, fmt.Errorf("a sink cannot read a database of the kind %s", db.Dialect().Connector)
	}
	return observer, nil
}

// update calls a function that uses the state.
func (c *Checker) update(f func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f()
}

// sourceProperty matches the properties of a source that the readers of databases mention.
var sourceProperty = regexp.MustCompile(
	` (database\.(?:hostname|port|user|password|dbname|ssl)|publication\.name|message\.key\.columns|(?:table|column)\.exclude\.list)`)

// public returns the text of an error without secrets and values of rows, and with the names that properties have in a sink.
func (c *Checker) public(err error) string {
	return sourceProperty.ReplaceAllString(c.Sink.DebeziumSource().Scrub(redact.Text(err)), " "+debeziumprops.Prefix+"$1")
}
