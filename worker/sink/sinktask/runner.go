package sinktask

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"time"

	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/cache"
	"sluice.io/sluice/internal/sys/memshare"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/privacy/eventkeys"
	"sluice.io/sluice/worker/privacy/keycopy"
	"sluice.io/sluice/worker/silver/checks/lakeview"
	"sluice.io/sluice/worker/silver/table/rowcache"
	"sluice.io/sluice/worker/tableio"
	"sluice.io/sluice/worker/task/idle"
)

// Host is the part of the runtime that the tasks need.
type Host interface {
	// Lake returns a lake, which must not be closed.
	Lake(ctx context.Context, url string) (objstore.Bucket, error)
	// Kafka returns a client with the node's properties and the overrides.
	Kafka(ctx context.Context, overrides map[string]string) (c *kafka.Client, release func(), err error)
	// Brokers returns the addresses to which such a client connects.
	Brokers(overrides map[string]string) string
	// Fetched returns the bytes of the records that all clients hold.
	Fetched() int64
	// Keys returns the keys of an event store's personal data.
	Keys(*config.EventKeys) *eventkeys.Ring
	// HasTask reports whether a task is on this node. It is called only during Runner.Follow and Runner.NoteLeftIndexes.
	HasTask(cluster.TaskID) bool
}

// Options configure a Runner.
type Options struct {
	Ownership cluster.Coordinator
	// Tables are the tables that the node appends to.
	Tables *tableio.Tables
	// Parse is classes.Parse.
	Parse func(cluster.Connector, config.Defaults) (class.Connector, *class.Class, error)

	// The others are described in worker.Options, which also sets their defaults.
	Node            string
	Formats         *cdc.Registry
	Defaults        config.Defaults
	DataDir         string
	MemoryLimit     int64
	Cache           *cache.Cache
	RowCacheLimit   int64
	Grace           time.Duration
	StallAfter      time.Duration
	CheckFilesEvery time.Duration
	KeepVersionsFor time.Duration
	Published       func(ctx context.Context, lake objstore.Bucket, ownCatalog bool) bool
	Logger          *slog.Logger
	ErasureDue      func()
	ActiveTopics    func(connector string) []string
	AskSource       func(ctx context.Context, source cluster.Connector, op string, tables []string) (json.RawMessage, error)
	Crash           func(phase string)
}

// Runner runs the partition tasks and table tasks of a node, and has what they share.
type Runner struct {
	Options Options
	Host    Host
	log     *slog.Logger
	hard    context.Context // ends when runs must drop everything
	Crashes bool            // a crash hook is set
	Writer  string          // bronze.Options.Writer

	Bills        *accounts
	Paces        *paces
	Rounds       *rounds
	Tables       *tableio.Tables
	Groups       *appenderGroups
	ChangeCaches *cacheSet
	GroupOffsets *groupOffsets
	Letters      *letterBoxes
	Statistics   *statistics

	Runs        runs
	Corrections correctionTurn
	// Salts has a Salt as its key for each salt with which a running task has opened a table.
	Salts sync.Map
	// keySamples is shared by the decoders of all tasks.
	keySamples keycopy.Samples
	// CorrectLags is health.Observer.CorrectLags, or nil. It is set before the Runner is used.
	CorrectLags func(connector string, figures []cluster.TaskFigures) []cluster.TaskFigures

	// NewNameCheck is tabletask.NewNameCheck, and is set like CorrectLags.
	NewNameCheck func(env *TaskRun, cfg *config.Sink, lake objstore.Bucket) (NameCheck, error)

	Polls     idle.Scheduler
	reporters sync.Map // a notice.Reporter for each connector that has tasks here, by its name
	survey    survey
	views     lakeview.Views

	Pools    pools
	RowCache *rowcache.Cache // may be nil

	commits     commitCounts
	OpenTables  *openTables
	Indexes     *indexes
	IndexBudget *indexBudget
	standbys    *standbys
}

// Salt is an entry of cluster.Configs.Salts, with the task that uses it.
type Salt struct {
	Task              cluster.TaskID
	Name, Fingerprint string
}

// New returns a Runner. Its Appenders and followers end with hard at the latest.
func New(hard context.Context, host Host, o Options) *Runner {
	crashes := o.Crash != nil
	if !crashes {
		o.Crash = func(string) {}
	}

	r := &Runner{Options: o, Host: host, log: o.Logger, hard: hard, Crashes: crashes, Tables: o.Tables, Writer: rand.Text()}
	r.Pools = newPools(o.MemoryLimit)
	r.Bills, r.Paces = newAccounts(), newPaces()
	r.Rounds = newRounds()
	r.OpenTables = newOpenTables()
	r.Indexes, r.standbys = newIndexes(), newStandbys(r)
	r.IndexBudget = newIndexBudget(o.MemoryLimit, r.Indexes)
	r.Groups = newGroups(r)
	r.ChangeCaches = newCacheSet(memshare.Hot.Of(o.MemoryLimit))
	r.GroupOffsets = newGroupOffsets(o.Logger)
	r.Letters = newLetterBoxes(r)
	r.Statistics = newStatistics(r)
	r.RowCache = rowcache.New(rowcache.Options{
		Dir:        o.DataDir,
		Limit:      o.RowCacheLimit,
		IndexBytes: r.AllIndexBytes,
		Memory:     memshare.Cache.Of(o.MemoryLimit),
		Parts:      o.Cache,
	})

	r.Tables.OnRefused(func() { r.Statistics.refusedBronze.Add(1) })
	return r
}

// overdraft returns bronze.Options.Overdraft for a lake. Each lake has its own, so that an outage of one does not stop the others.
func (r *Runner) overdraft(lake string) chan struct{} {
	c, _ := r.Pools.overdrafts.LoadOrStore(lake, make(chan struct{}, 1))
	return c.(chan struct{})
}

// CommitGroupOffsets copies progress to group offsets until ctx ends.
func (r *Runner) CommitGroupOffsets(ctx context.Context) { r.GroupOffsets.run(ctx) }

// TidyIndexes frees unused key indexes until ctx ends. It first deletes those that an earlier release has saved.
func (r *Runner) TidyIndexes(ctx context.Context) {
	if dir := r.Options.DataDir; dir != "" {
		if err := os.RemoveAll(filepath.Join(dir, "index", "saved")); err != nil {
			r.log.Warn("cannot delete the key indexes that an earlier release has saved; nothing reads them", "error", err)
		}
	}
	r.Indexes.run(ctx)
}

// FreeIndexes frees all key indexes that nobody uses.
func (r *Runner) FreeIndexes() { r.Indexes.evict(0) }

// Follow starts and stops the followers of other nodes' tables, and forgets deleted connectors. One goroutine calls it, NoteLeftIndexes and
// StopFollowing.
func (r *Runner) Follow(conns []cluster.Connector) {
	r.standbys.reconcile(conns)
	r.Bills.closeOthers(conns)
}

// NoteLeftIndexes finds the tasks of other nodes whose key indexes are left here. It is called after Budget.
func (r *Runner) NoteLeftIndexes() {
	if r.survey.fresh || r.standbys.anyLeft() {
		r.standbys.noteLeft()
	}
}

// StopFollowing ends all followers, and waits for them.
func (r *Runner) StopFollowing() { r.standbys.stop() }

// HoldLimit returns how long a transaction may hold records back without a notice. It is usually a minute, after which Kafka aborts the
// transactions of producers with default settings.
func (o *Options) HoldLimit() time.Duration { return 2 * o.StallAfter }
