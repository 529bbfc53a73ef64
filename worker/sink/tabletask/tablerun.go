package tabletask

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/internal/sys/memshare"
	"sluice.io/sluice/internal/text/redact"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/privacy/eventkeys"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/lifecycle"
	"sluice.io/sluice/worker/silver/merge/draft"
	"sluice.io/sluice/worker/silver/table"
	"sluice.io/sluice/worker/sink/rebuild"
	"sluice.io/sluice/worker/sink/sinktask"
	"sluice.io/sluice/worker/tableio"
)

// tableRun is one run of a table task. It reads new versions of its bronze tables, and merges their changes into its silver tables.
//
// Usually there is one of each. A task has several bronze tables if several topics have the same silver.path, and several silver tables if
// that path has variables such as ${table}.
type tableRun struct {
	// env is what the node gives to every run: its task, its contexts, its log, and the resources that all tasks share.
	env    *sinktask.TaskRun
	cfg    *config.Sink // the settings of its topics; each of several silver tables has its own
	policy lifecycle.Policy
	lake   objstore.Bucket
	topics map[string]bool

	inputs []*bronzeInput
	tables tableSet
	router router // decides which silver table gets a change
	hooks  hooks  // the work besides merging, such as compaction

	// wake has a signal when this node has committed to one of the bronze tables.
	wake         chan struct{}
	pollInterval time.Duration
	// decoders returns the decoder for a topic's rows in bronze. It is nil while the run is idle, which frees their memory.
	decoders func(topic string) (connectors.Decoder, error)

	// mergeBudget is the size of the changes at which a step stops reading.
	mergeBudget int64
	// decodeMemory is the run's reservation for changes that it decodes from files. decodedBytes is their size in the current step.
	decodeMemory sinktask.ColdShare
	decodedBytes int64
	// prefetched has the versions that were decoded during the last merge.
	prefetched map[versionID]decodedVersion
	// downloads belongs to the goroutine that reads ahead while there is one.
	downloads downloads
	// memory keeps the key indexes of the tables within the node's budget.
	memory *memoryHook

	// rebuilds knows the former properties of the appended tables, and performs the steps of their undos.
	rebuilds *rebuild.Task
	switches switchPace
	// maskedColumns has the maskedColumns of the tables that are being rebuilt, by their paths.
	maskedColumns sync.Map
	// missingRecords counts the records that a rebuild has to leave out.
	missingRecords missingRecords
	// letterStates tracks which dead letters are retried and resolved.
	letterStates *letterStates
	// personalKeys encrypt personal data that a history table must not keep after its erasure. It is nil if there is no such table.
	personalKeys *eventkeys.Ring
	// rounds coordinates the table with the others of its sink, so that they show whole transactions. It is nil without transactions.source.
	rounds *sinktask.TableVersions

	readTime        atomic.Int64 // nanoseconds spent on reading the current step from files, until a merge reports it
	nextMergeAt     time.Time    // see shouldDelayMerge
	lastChangeAt    time.Time    // when a step last found changes
	lastIdleHooksAt time.Time
}

// Run runs a table task until it is told to end or fails. When a table begins another phase, such as a rebuild, it starts over with a new
// tableRun.
func Run(env *sinktask.TaskRun, cfg *config.Sink, policy lifecycle.Policy) error {
	defer withdrawSalts(env)
	defer env.Runner.Corrections.Leave(env)

	for {
		run, err := newTableRun(env, cfg, policy)
		if err != nil {
			return err
		}

		// An event for any of these names wakes the task when it is idle.
		names := slices.Concat([]string{env.Task.ID.Table}, env.Task.Topics, run.bronzePaths())
		err = env.WithPolls(names, run.openAndMerge)
		if err != errRestart { //nolint:errorlint // it is a failure if it is wrapped
			return run.classifyError(err)
		}
	}
}

func newTableRun(env *sinktask.TaskRun, cfg *config.Sink, policy lifecycle.Policy) (*tableRun, error) {
	lake, err := env.Runner.Host.Lake(env.Ctx, cfg.LakeURL)
	if err != nil {
		return nil, err
	}

	run := &tableRun{
		env:            env,
		cfg:            cfg,
		policy:         policy,
		lake:           lake,
		topics:         map[string]bool{},
		wake:           make(chan struct{}, 1),
		pollInterval:   max(cfg.CommitInterval/2, 250*time.Millisecond),
		mergeBudget:    memshare.Merge.Of(env.Runner.Options.MemoryLimit),
		decodeMemory:   env.Runner.Pools.BronzeReads.Share(),
		downloads:      downloads{},
		missingRecords: missingRecords{reporter: env.Notices, connector: cfg.Name, topics: env.Task.Topics},
	}

	env.BeforeMask = run.newMaskDecoder
	run.tables.run = run
	run.router = newRouter(run)
	run.memory = newMemoryHook(run)
	run.letterStates = newLetterStates(run)

	if cfg.TransactionsSource != "" && !run.hasManyTables() {
		run.rounds = env.Runner.Rounds.Table(env.Task, lake.URL(), run.wake)
	}
	// If the lake is in a store that charges for requests, the task's writes may count towards commit.cost.limit.
	if class.Costs(lake.URL()) {
		env.Runner.Bills.Of(cfg.Name).Billed.Store(true)
		sinktask.Charge(env.Hard, cfg, env.Task.Topics...)
	}

	run.personalKeys, err = personalDataKeys(env, cfg)
	if err != nil {
		return nil, err
	}

	for _, topic := range env.Task.Topics {
		if err := run.addTopic(topic); err != nil {
			return nil, err
		}
	}
	run.rebuilds = run.newRebuilds()
	return run, nil
}

// addTopic makes the run read the bronze table of a topic.
func (run *tableRun) addTopic(topic string) error {
	run.topics[topic] = true
	reads, err := run.readsBronzeOf(run.env.Ctx, topic)
	if err != nil {
		return err
	}
	if !reads {
		return nil
	}

	path := run.cfg.BronzeTable(topic)

	// Topics that share a bronze table also share its input, which then names no topic.
	shared := slices.IndexFunc(run.inputs, func(input *bronzeInput) bool { return input.path == path })
	if shared >= 0 {
		run.inputs[shared].topic = ""
		return nil
	}

	// Settings that allow no decoder fail the task now, and not at its first version that has to be decoded.
	if _, err := run.decoder(topic); err != nil {
		return err
	}

	run.inputs = append(run.inputs, &bronzeInput{
		Wake:       run.wake,
		path:       path,
		topic:      topic,
		firstTopic: topic,
		cfg:        run.cfg.For(topic),
		cache:      run.env.Runner.ChangeCaches.Get(run.lake.URL(), path, run.env.Digest(run.cfg, topic)),
		newest:     -1,
	})
	return nil
}

// decoder returns the decoder for the rows of a topic in bronze.
func (run *tableRun) decoder(topic string) (connectors.Decoder, error) {
	if run.decoders == nil {
		run.decoders = run.env.Decoders(run.cfg)
	}
	return run.decoders(topic)
}

// openAndMerge opens the silver tables, merges until ctx ends, and closes them.
func (run *tableRun) openAndMerge(ctx context.Context) error {
	hooks, err := newHooks(ctx, run)
	if err != nil {
		return err
	}
	run.hooks = hooks
	defer run.closeTables()

	run.env.Watchdog.Doing("opening the table")
	if err := run.router.start(ctx); err != nil {
		return err
	}
	if err := (corrections{run}).afterStep(ctx, run.tables.all); err != nil { // so that no merge mixes two configurations
		return err
	}
	if err := run.mergeLoop(ctx); err != nil {
		return err
	}

	// If ctx has not ended, the table is blocked. Whatever an operator does about that restarts the task.
	for ctx.Err() == nil {
		if err := (corrections{run}).afterStep(ctx, run.tables.all); err != nil {
			return err
		}
		run.explainWait()
		run.reportProgress(sinktask.RestingPoll)
		delay.Sleep(ctx, sinktask.RestingPoll)
	}
	return nil
}

// closeTables saves the progress and closes the silver tables. It has a context of its own, since that of the run has usually ended.
func (run *tableRun) closeTables() {
	// env.Hard outlasts a request to stop. It ends only when the run must drop its unsaved work.
	ctx, cancel := context.WithTimeout(run.env.Hard, run.env.Runner.Options.Grace)
	defer cancel()

	if err := run.tables.close(ctx); err != nil {
		run.env.Log.Info("cannot save the final progress of a silver table; the work will be repeated", "error", err)
	}

	// A rebuild closes its table before it replaces the old one. If the run was told to end just then, its letters are not saved yet.
	run.letterStates.saveOrLog(ctx)
}

// isBlocked reports whether reading bronze is useless, because the only silver table waits for an operator to rebuild it.
func (run *tableRun) isBlocked() bool {
	table := run.router.singleTable()
	return table != nil && table.isBlocked()
}

// The pause before a failed step is repeated doubles from minBackoff to maxBackoff.
const minBackoff, maxBackoff = 100 * time.Millisecond, 10 * time.Second

// mergeLoop takes steps until ctx ends or the run is blocked. It repeats a step after a temporary error, and returns any other.
func (run *tableRun) mergeLoop(ctx context.Context) error {
	// Each input continues at the stored progress. Its change cache passes on the versions that this node appends, which saves reading their
	// files.
	for _, input := range run.inputs {
		input.Merged.Store(run.router.progress(input.path))
		run.env.Watchdog.Reach(input.path, input.Merged.Load())
		input.cache.Subscribe(&input.Subscriber)
		defer input.cache.Unsubscribe(&input.Subscriber)
		defer input.closeBacklog()
	}

	if run.rounds != nil {
		leaveRounds := run.rounds.Join()
		defer leaveRounds()
	}
	defer run.releaseStepMemory(nil)

	// Opening the tables may have taken long, which must not count as time without work.
	run.env.Polls.Wake()
	run.lastChangeAt = time.Now()
	run.lastIdleHooksAt = run.lastChangeAt

	backoff := minBackoff
	for ctx.Err() == nil && !run.isBlocked() {
		result, err := run.stepWithHooks(ctx, backoff)
		if errors.Is(err, errSplit) {
			<-ctx.Done()
			return nil
		}
		if ctx.Err() != nil {
			break
		}

		if err != nil {
			if !run.isRetriable(err) {
				return err
			}

			run.releaseStepMemory(nil) // other tables may need it during the pause
			run.reportFailure(run.classifyError(err))
			delay.Sleep(ctx, backoff)
			backoff = min(2*backoff, maxBackoff)
			continue
		}

		backoff = minBackoff
		if result == foundNothing && !run.isBlocked() {
			run.waitForWork(ctx)
		}
	}

	run.mergeLastRecords()
	return nil
}

// stepWithHooks takes a step, and then calls the hooks that are due. backoff is the pause that will follow an error.
func (run *tableRun) stepWithHooks(ctx context.Context, backoff time.Duration) (stepResult, error) {
	run.explainWait()
	result, err := run.step(ctx)
	err = discardIfBad(ctx, err)
	if err == nil && !run.isBlocked() {
		err = run.runHooks(ctx, result, backoff)
	}
	return result, run.tables.withAdvice(err)
}

const (
	// idleAfter is the time without work after which a task is idle. It then writes the progress of versions that changed no row, so that
	// the tables themselves show that they are up to date (D1).
	idleAfter = time.Second
	// idleHooksInterval is how often a task that is never idle maintains those of its tables that get no changes.
	idleHooksInterval = 10 * time.Second
)

// runHooks calls the hooks that are due after a step.
//
// Maintenance, such as compaction, is for tables that get no changes. If the task is idle, that is all of them. A task that merges
// "orders" every second and "countries" once a day is never idle, so it maintains "countries" between two steps.
func (run *tableRun) runHooks(ctx context.Context, result stepResult, backoff time.Duration) error {
	if err := run.hooks.afterStep(ctx, run.tables.all); err != nil {
		return err
	}
	if result != foundNothing {
		run.lastChangeAt = time.Now()
	}

	idleTables := run.tables.all
	isBusy := time.Since(run.lastChangeAt) <= idleAfter
	if isBusy {
		if result == mergedPart || time.Since(run.lastIdleHooksAt) < idleHooksInterval {
			return nil
		}
		gotChanges := func(table *silverTable) bool { return table.mergedAt.After(run.lastIdleHooksAt) }
		idleTables = slices.DeleteFunc(slices.Clone(idleTables), gotChanges)
	}

	run.lastIdleHooksAt = time.Now()
	run.env.Watchdog.Doing("maintaining the table")
	if err := run.hooks.whenIdle(ctx, idleTables); err != nil {
		run.env.Watchdog.Done(backoff) // no records wait for maintenance, so its failure is not a stall
		return err
	}
	return nil
}

// reportFailure shows the error of a step that will be repeated in the status of the task.
func (run *tableRun) reportFailure(err error) {
	// A large merge makes several commits, so after a failure the table may have rows from beyond its stored progress.
	run.forgetFloors()

	text := redact.Text(err)
	if strings.Contains(text, "no space left on device") {
		text = "the lake's disk is full; nothing is lost, and the task resumes when there is space: " + text
	}
	run.env.Fail(text)
}

// isRetriable reports whether this run may repeat the step that has failed with err.
func (run *tableRun) isRetriable(err error) bool {
	return !needsRestart(err) && tableio.Transient(run.classifyError(err))
}

// needsRestart reports whether an error means that what the run knows of its tables is out of date, for example because another node has
// committed to them (D2). The next run starts from what is in the lake.
func needsRestart(err error) bool {
	return errors.Is(err, silver.ErrFenced) || errors.Is(err, table.ErrReplaced) || errors.Is(err, delta.ErrReplaced) ||
		errors.Is(err, errRestart) || errors.Is(err, tableio.ErrLost)
}

// classifyError marks an error as temporary or as one that needs an operator, and adds what the operator can do.
func (run *tableRun) classifyError(err error) error {
	if needsRestart(err) {
		return tableio.Retry(fmt.Errorf("%w; restarting from the table's current state", err))
	}

	if setBack, ok := errors.AsType[*silver.SetBackError](err); ok {
		command := notice.Rebuild(run.lake.URL(), setBack.Path, run.cfg.Name)
		return tableio.Permanent(fmt.Errorf("%w. If you restart the task, it continues without the lost changes, and the table is reported as "+
			"needing attention. To merge the lost changes again: %s", err, command))
	}

	switch {
	case errors.Is(err, delta.ErrGap):
		return fmt.Errorf("%w; if these are the remains of a table that was moved or deleted during a commit, stop the connector, drop them "+
			"with `sluice table drop`, and resume it: the table is then created again", err)
	case errors.Is(err, draft.ErrPartition):
		property := run.cfg.WrittenKey("silver.partition.by")
		return tableio.Permanent(fmt.Errorf("%w; change %s, or give the connector another silver.path", err, property))
	case errors.Is(err, silver.ErrConfig):
		return tableio.Permanent(err)
	case errors.Is(err, silver.ErrIndex): // The key index must agree with the table's files (D8).
		return tableio.Permanent(fmt.Errorf("%w; restart the task to rebuild the index from the table", err))
	}

	return err
}
