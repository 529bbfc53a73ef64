package sinktask

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc/events"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/connectors/schemaregistry"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/sys/guard"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/deadletter"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/privacy/hiding"
	"sluice.io/sluice/worker/privacy/scrub"
	"sluice.io/sluice/worker/sink/rebuild/deferral"
	"sluice.io/sluice/worker/sink/silverwriter"
	"sluice.io/sluice/worker/source/pipe"
	"sluice.io/sluice/worker/tableio"
	"sluice.io/sluice/worker/task/watchdog"
)

// An Appender buffers the records of a topic, and commits them to bronze in chunks. A *direct source* sends it records without Kafka. A
// barrier coordinator times the commits of a sink with transactions.source.

// appenderGroups holds the Appenders of this node. All partition tasks of a connector's topic share one. If a node reads twelve partitions
// of a topic in twelve tasks, it still writes one file and makes one commit in each interval.
type appenderGroups struct {
	runner *Runner
	// registries are the schema registries that decoders ask.
	registries *schemaregistry.Registries
	mu         sync.Mutex
	byKey      map[groupKey]*AppenderGroup
}

type groupKey struct {
	connector string
	digest    uint64 // a hash of the topic's settings, so that new settings get a new Appender
	topic     string
	topicID   string // differs if the topic was deleted and created again
	deferred  string // deferral.Tables.Key
}

// AppenderGroup is an Appender and the partition tasks that use it. It has nothing to do with a consumer group.
type AppenderGroup struct {
	key         groupKey
	Lake        objstore.Bucket
	Path        string // of the bronze table, or of the offsets table
	Appender    *bronze.Appender
	ChangeCache *ChangeCache
	// Deferred has the tables that are written with their former properties.
	Deferred deferral.Tables
	// Output and CheckNames are nil unless the topic has no bronze.
	Output     *silverwriter.Writer
	CheckNames NameCheck
	schedule   *schedule // decides when the Appender commits

	users int // guarded by appenderGroups.mu
	stop  context.CancelFunc
	done  chan struct{} // closed when the Appender has ended

	Due      atomic.Int64 // when the next commit is due, in Unix ns
	Interval atomic.Int64 // Pace.Interval, in ns
	pace     atomic.Pointer[Pace]
	Barrier  atomic.Int64    // since when a direct source has been waiting for a commit, in Unix ns; 0 if it is not
	Requests *watchdog.Watch // knows which of the Appender's requests the lake has not answered
}

func newGroups(runner *Runner) *appenderGroups {
	groups := &appenderGroups{runner: runner, byKey: map[groupKey]*AppenderGroup{}, registries: schemaregistry.New()}
	if err := groups.registries.Register(runner.Options.Formats); err != nil { // the converters have been registered already
		runner.log.Debug("the schema registry converters are already registered", "error", err)
	}
	return groups
}

// Join returns the running Appender for a topic, and starts one if there is none. The caller must call Leave.
func (groups *appenderGroups) Join(env *TaskRun, cfg *config.Sink, client *kafka.Client, topic kafka.Topic) (*AppenderGroup, error) {
	lake, err := groups.runner.Host.Lake(env.Ctx, cfg.LakeURL)
	if err != nil {
		return nil, err
	}
	if _, err := env.Decoder(cfg); err != nil { // the settings allow no decoder, which a retry cannot change
		return nil, tableio.Permanent(err)
	}

	deferred, err := env.Deferring(cfg).Find(env.Ctx, lake, topic.Name)
	if err != nil {
		return nil, err
	}

	key := groupKey{
		connector: cfg.Name,
		digest:    env.Digest(cfg, topic.Name),
		topic:     topic.Name,
		topicID:   topic.ID,
		deferred:  deferred.Key(topic.Name),
	}

	groups.mu.Lock()
	defer groups.mu.Unlock()

	// An Appender that has ended with an error stays in the map until its users have left.
	if group := groups.byKey[key]; group != nil && !group.hasEnded() {
		group.users++
		return group, nil
	}

	path := cfg.ProgressTable(topic.Name)
	group := &AppenderGroup{
		key:         key,
		Lake:        lake,
		Path:        path,
		Deferred:    deferred,
		ChangeCache: groups.runner.ChangeCaches.Get(lake.URL(), path, key.digest),
		Requests:    watchdog.New(groups.runner.Options.StallAfter),
		schedule:    groups.runner.schedule(cfg, lake, topic.Name, path),
		users:       1,
		done:        make(chan struct{}),
	}

	if !layout.Of(cfg, topic.Name).HasRawRecords() {
		if err := group.newOutput(env, cfg); err != nil {
			return nil, err
		}
	}

	group.Appender = bronze.New(groups.appenderOptions(group, env, cfg, client, topic))
	groups.runner.Statistics.appender(cfg.Name, topic.Name, path, group.Appender)
	groups.start(group)
	groups.byKey[key] = group
	return group, nil
}

// appenderOptions connects a new Appender to the settings of its sink, and to what the tasks of the node share.
func (groups *appenderGroups) appenderOptions(group *AppenderGroup, env *TaskRun, cfg *config.Sink, client *kafka.Client,
	topic kafka.Topic) bronze.Options {
	runner := groups.runner
	hub := pipe.For(client, topic) // nil unless a direct source sends the records, without Kafka

	options := bronze.Options{
		Connector:  cfg.Name,
		Topic:      topic.Name,
		TopicID:    topic.ID,
		Partitions: topic.Partitions,
		Bucket:     group.Lake,
		Path:       group.Path,
		Tables:     runner.Tables,
		Writer:     runner.Writer,

		Interval: cfg.CommitInterval,
		MaxBytes: cfg.CommitMaxBytes,
		Whole:    cfg.Format == events.Name,
		Due:      func(first time.Time) time.Time { return group.cutTime(first, hub != nil) },
		Uploaded: group.schedule.uploaded,
		Refused: func() {
			runner.Statistics.refusedBronze.Add(1)
			group.schedule.refused()
		},

		NewDecoder:   func() (connectors.Decoder, error) { return group.Deferred.Decoder(cfg, topic.Name, env.Decoder) },
		NewScrubber:  func() (*scrub.Scrubber, error) { return scrub.New(runner.Options.Formats, cfg) },
		Excluded:     scrub.Column{Names: hiding.NeverStoredIn(cfg, topic.Name), Separator: hiding.Separator(cfg)},
		Decisions:    cfg.Decisions,
		Sink:         cfg,
		Notices:      env.Notices,
		FailOnPoison: cfg.ErrorsTolerance == "none",
		Skips:        groups.skipCheck(group.Lake, cfg.Name, hub != nil),
		DeadLetters:  runner.Letters.Box(group.Lake, cfg, "", env.Notices),
		ChangeCache:  group.ChangeCache,
		Unpacked:     MergesUnpacked(cfg),

		Memory:       runner.Pools.chunks,
		Spares:       runner.Pools.spares,
		Encoders:     runner.Pools.encoders,
		LargeDecodes: runner.Pools.largeDecodes,
		Overdraft:    runner.overdraft(group.Lake.URL()),
		Logger:       runner.log,
		Crash:        runner.Options.Crash,
	}

	if group.Output != nil {
		options.Output, options.OutputPath, options.ChangeCache = group.Output, cfg.SilverTable(topic.Name), nil
	}
	if hub != nil {
		options.Process = hub.ID()
	} else {
		options.Mirror = func(topic string, next map[int32]int64) { runner.GroupOffsets.Set(client, cfg.GroupID, topic, next) }
	}
	return options
}

// skipCheck returns the function that reports whether an operator has decided to skip a record that cannot be decoded.
func (groups *appenderGroups) skipCheck(lake objstore.Bucket, connector string,
	isDirect bool) func(context.Context, *connectors.Record) (bool, error) {
	skipped := &skippedRecords{lake: lake, connector: connector}

	return func(ctx context.Context, record *connectors.Record) (bool, error) {
		deadLetters, err := groups.runner.Letters.Indexes.Of(lake).Read(ctx, connector, time.Now())
		if err != nil {
			return false, err
		}
		if isDirect { // such a record gets a new offset whenever it is sent again, so its offset does not identify it
			return skipped.has(ctx, deadLetters, record)
		}
		return deadLetters.Skips(deadletter.PlaceOf(record)), nil
	}
}

// start runs a new Appender in a goroutine. Its context is the node's and not a task's, since it outlives the task that has started it if
// others use it too. The last one that leaves waits for it.
func (groups *appenderGroups) start(group *AppenderGroup) {
	connector, topic := group.key.connector, group.key.topic
	// The Appender's requests count towards the costs of its connector.
	ctx := groups.runner.Bills.pays(groups.runner.hard, connector)
	Charge(ctx, group.schedule.cfg, topic)
	ctx, endCommits := ForCommit(ctx)
	ctx = watchdog.With(ctx, group.Requests)
	ctx, group.stop = context.WithCancel(ctx)

	go watchdog.Label(ctx, AppenderLabel(connector, topic), func() {
		defer close(group.done)
		defer group.schedule.close()
		defer endCommits()
		if group.Output != nil {
			defer group.Output.Close()
		}
		if err := guard.Do(func() error { return group.Appender.Run(ctx) }); err != nil {
			groups.runner.log.Error("cannot store the records of a topic", "connector", connector, "topic", topic, "error", err)
		}
	})
}

// cutTime implements bronze.Options.Due. It also publishes the time, so that the tasks can tell the watchdog why their records wait.
func (g *AppenderGroup) cutTime(first time.Time, isDirect bool) time.Time {
	var pace Pace
	if isDirect {
		pace = g.directDue(g.schedule, first)
	} else {
		pace = g.schedule.due(first)
	}

	g.pace.Store(&pace)
	g.Interval.Store(int64(pace.Interval))
	g.Due.Store(pace.Until.UnixNano())
	return g.schedule.nextCheck(pace)
}

// Pace returns what the buffered rows wait for. It has no meaning while there are none.
func (g *AppenderGroup) Pace() Pace {
	if pace := g.pace.Load(); pace != nil {
		return *pace
	}
	return Pace{}
}

// backlogRecords is the number of unread records from which a partition has a backlog.
const backlogRecords = 10_000

// NoteUnread takes the number of records in Kafka that follow those which a partition is adding.
func (g *AppenderGroup) NoteUnread(records int64) {
	if records >= backlogRecords {
		g.schedule.hasBacklog.Store(true)
		g.schedule.paces.NoteBacklog()
	}
}

// NoteResumed reports that a partition has added its first records, which were already waiting when it started. Partitions start one by
// one, so these may have missed the Appender's first chunk.
func (g *AppenderGroup) NoteResumed() { g.schedule.resumedAt.Store(new(time.Now())) }

func (g *AppenderGroup) hasEnded() bool {
	select {
	case <-g.done:
		return true
	default:
		return false
	}
}

// Abort ends an Appender although it has users. Later runs get a new one.
func (groups *appenderGroups) Abort(group *AppenderGroup) {
	groups.mu.Lock()
	defer groups.mu.Unlock()
	if groups.byKey[group.key] == group {
		delete(groups.byKey, group.key)
	}
	group.stop()
}

// Leave undoes Join. The last user stops the Appender and waits for it.
func (groups *appenderGroups) Leave(group *AppenderGroup) {
	groups.mu.Lock()
	group.users--
	last := group.users == 0
	if last && groups.byKey[group.key] == group {
		delete(groups.byKey, group.key)
	}
	groups.mu.Unlock()

	if last {
		group.stop()
		<-group.done
	}
}

// AppenderLabel returns the name of the goroutines of a topic's Appender.
func AppenderLabel(connector, topic string) string { return connector + "/appender/" + topic }
