package tabletask

import (
	"context"
	"errors"
	"slices"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/sys/testhook"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/sink/sinktask"
)

// sharedTables is the hook for topics without bronze, whose partition tasks write the silver tables themselves. It follows their commits,
// so that the other hooks maintain the tables as usual.
//
// Such a topic also has an offsets table, which lists its silver tables. If bronze was turned off later, the topic has a *former* bronze
// table, which the run goes on merging until the partition tasks take over.
type sharedTables struct {
	run    *tableRun
	topics []string
	// committed has a signal when this node has added rows.
	committed <-chan struct{}
	askedAt   time.Time
	// listed has the version of each topic's offsets table at which its silver tables were last read.
	listed map[string]int64
	// counted is what the metrics have of each table's contributions.
	counted map[*merger]silver.Contributions
	// checkedAt is when the run last compared its inputs with the former bronze tables.
	checkedAt time.Time
	// restsUntil is when the tables may next be followed during a rebuild.
	restsUntil time.Time
}

func newSharedTables(ctx context.Context, run *tableRun) *sharedTables {
	h := &sharedTables{run: run, listed: map[string]int64{}, counted: map[*merger]silver.Contributions{}, checkedAt: time.Now()}
	paths := []string{run.env.Task.ID.Table}
	for _, topic := range run.env.Task.Topics {
		if !layout.Of(run.cfg, topic).HasRawRecords() {
			h.topics = append(h.topics, topic)
			paths = append(paths, run.cfg.OffsetsTable(topic))
		}
	}

	committed, stop := run.env.Runner.Watch(run.lake.URL(), paths)
	h.committed = committed
	context.AfterFunc(ctx, stop)
	return h
}

// isShared reports whether partition tasks write the run's tables.
func (run *tableRun) isShared() bool { return !layout.AllHaveRawRecords(run.cfg, run.env.Task.Topics) }

// readsBronzeOf reports whether the run must merge the bronze table of a topic. Without bronze, it does so until the topic has left the
// one that it had.
func (run *tableRun) readsBronzeOf(ctx context.Context, topic string) (bool, error) {
	if layout.Of(run.cfg, topic).HasRawRecords() {
		return true, nil
	}
	former, err := run.env.Runner.FormerBronze(ctx, run.lake, run.cfg, topic)
	return former != nil, err
}

// backlogRecords is the lag from which the compaction of a shared table waits, unless it is urgent.
const backlogRecords = 100_000

// isBehind implements silver.Options.Behind.
func (run *tableRun) isBehind() bool {
	return run.hasUnreadVersions() || (run.isShared() && run.env.Runner.Statistics.Unread(run.cfg.Name, run.env.Task.Topics) >= backlogRecords)
}

// afterStep implements stepHook.
func (h *sharedTables) afterStep(ctx context.Context, _ []*silverTable) error {
	run := h.run
	if err := h.checkInputs(ctx); err != nil {
		return err
	}
	for _, topic := range h.topics { // what a partition task has committed is in silver
		run.env.Runner.Statistics.Committed(run.cfg.Name, []string{topic}, run.cfg.OffsetsTable(topic)).Merged()
	}

	run.env.Watchdog.Doing("reading the logs of its tables")
	began := time.Now()
	hasNews, err := h.findNews(ctx)
	if err != nil {
		return err
	}

	for table := range run.tables.opened() {
		if err := h.follow(ctx, table, hasNews); err != nil {
			h.askedAt = time.Time{}
			clear(h.listed)
			return err
		}
	}

	if hasNews {
		h.restsUntil = time.Now().Add(min(followingRest*time.Since(began), maxFollowingRest))
	}
	return nil
}

// Following takes several requests for each table. If it came after each step of a rebuild, the time for that would grow with the square
// of their number. So it then rests for a multiple of the time that it has taken.
const followingRest, maxFollowingRest = 9, 2 * time.Minute

// checkInputs restarts the run once a topic has left its bronze table, or if it turns out to have one after all.
func (h *sharedTables) checkInputs(ctx context.Context) error {
	run := h.run
	reads := func(topic string) bool { return slices.Contains(run.bronzePaths(), run.cfg.BronzeTable(topic)) }
	pause := confirmEvery
	if slices.ContainsFunc(h.topics, reads) {
		pause = run.pollInterval
		if err := run.router.saveProgress(ctx); err != nil { // the partition tasks wait for it
			return err
		}
	}

	if time.Since(h.checkedAt) < pause {
		return nil
	}

	h.checkedAt = time.Now()
	for _, topic := range h.topics {
		mustRead, err := run.readsBronzeOf(ctx, topic)
		if err != nil {
			return err
		}
		if mustRead != reads(topic) {
			return errRestart
		}
	}

	return nil
}

// findNews reports whether the tables may have new versions, and adds those that are new to the run.
func (h *sharedTables) findNews(ctx context.Context) (hasNews bool, err error) {
	if time.Now().Before(h.restsUntil) && h.run.tables.replacing() != nil {
		return false, nil
	}

	// poll is how often the run looks for new versions, and ask how often it may send a request to the lake for that.
	poll, ask := h.run.pollIntervals()
	select {
	case <-h.committed:
	default:
		if time.Since(h.askedAt) < max(ask, poll*9/10) { // timers are not exact
			return false, nil
		}
	}

	h.askedAt = time.Now()
	if h.run.router.singleTable() != nil {
		return true, nil
	}

	for _, topic := range h.topics {
		isNewer, err := h.addTablesOf(ctx, topic)
		if err != nil {
			h.askedAt = time.Time{}
			return false, err
		}
		hasNews = hasNews || isNewer
	}

	return hasNews, nil
}

// addTablesOf opens the tables that the offsets table of a topic lists, and reports whether that has a new version.
func (h *sharedTables) addTablesOf(ctx context.Context, topic string) (isNewer bool, err error) {
	run := h.run
	offsets, err := run.env.Runner.Tables.Open(ctx, run.lake, run.cfg.OffsetsTable(topic))
	if errors.Is(err, delta.ErrNotTable) {
		return false, nil
	}
	if err != nil {
		return false, err
	}

	s := offsets.Cached()
	if version, ok := h.listed[topic]; ok && version == s.Version {
		return false, nil
	}

	if err := run.tables.openShared(ctx, topic, layout.Of(run.cfg, topic).TablesIn(s)); err != nil {
		return false, err
	}

	h.listed[topic] = s.Version
	return true, nil
}

// follow brings a table's Merger to the newest version if there may be one, or if its own commit has met that of a partition task. It then
// updates the metrics.
func (h *sharedTables) follow(ctx context.Context, table *silverTable, hasNews bool) error {
	m := table.merger
	if _, isLoaded := m.Final(); !hasNews && (isLoaded || !m.hasTable) {
		return nil
	}

	s, err := m.Refresh(ctx)
	if err != nil {
		// A misfit is a setting that the existing table contradicts, such as another key. The table then needs a rebuild.
		return table.handleMisfit(ctx, err)
	}
	table.noteOrder(s)

	// Other Mergers have added the rows. What their totals have grown by since the last call is reported as one merge.
	now, before := m.Stats().Contributed, h.counted[m]
	if s == nil || now == before {
		m.recordSize()
		return nil
	}

	h.counted[m] = now
	m.recordMerge(silver.Result{
		Committed:   true,
		Events:      int(now.Events - before.Events),
		Expired:     int(now.Expired - before.Expired),
		DeadLetters: int(now.DeadLetters - before.DeadLetters),
	}, nil, time.Now())
	return nil
}

// NewNameCheck returns a check that reports the names in the settings that match no column. A table task usually does that, but the changes
// of a partition task without bronze never reach one.
func NewNameCheck(env *sinktask.TaskRun, cfg *config.Sink, lake objstore.Bucket) (sinktask.NameCheck, error) {
	asTable := *env
	topic := env.Task.ID.Topic
	asTable.Task.ID.Table, asTable.Task.Topics = cfg.SilverTable(topic), []string{topic}
	names, err := (&tableRun{env: &asTable, cfg: cfg, lake: lake}).columnNames()
	if err != nil {
		return nil, err
	}

	var mu testhook.Mutex
	return func(ctx context.Context, batches []silver.Batch) {
		mu.Lock()
		defer mu.Unlock()
		names.inspect(ctx, batches)
	}, nil
}
