package source

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lakeformat/logpos"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/sys/guard"
	"sluice.io/sluice/internal/text/redact"
	"sluice.io/sluice/worker/barrier"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/task/lease"
	"sluice.io/sluice/worker/task/watchdog"
)

// session is one attempt of a Source: it lasts from taking over until the first error. One goroutine owns it.
type session struct {
	*Source
	db     capture.Database
	log    capture.Log
	writer Writer
	out    *sender // for the log's events

	connector string // of the dialect of db, which is closed before the session ends

	head, stored head
	tables       map[capture.TableID]*table
	dirty        map[capture.TableID]bool // tables whose state is not stored, including removed ones
	queue        []*table                 // those to be copied; it may also hold some that no longer are
	catalogue
	marking
	protection

	reading bool           // begin has succeeded
	start   uint64         // changes below it were sent by an earlier session
	reached uint64         // all transactions below it are sent
	sentTo  uint64         // no transaction from it on is sent
	within  bool           // a transaction is sent in part
	held    *capture.Event // read from the log, but after a cut
	refs    int            // the number of all tables' refs
	unsaved bool           // events were sent since the last checkpoint

	began        time.Time
	checkpointed time.Time
	cutAfter     uint64        // no cut is made until the log has reached it
	cutTimeout   time.Duration // how long a cut waits for the log
	repair       *repairCut    // of the last repair by difference, unless that is complete
	repairsAll   bool          // all tables were repairable at the last poll of the catalog
	still        standstill
	probes       probes

	// Only a direct source uses these.
	direct          *directWriter              // the same as writer
	deferred        map[capture.TableID]bool   // dirty tables that can wait for the next checkpoint
	spacing         time.Duration              // between checkpoints while there are changes
	budgets         map[string]*barrier.Budget // by sink
	synced          time.Time                  // when the last barrier began
	ticked          time.Time
	awaitsSinks     bool // the session waits for its first barriers
	sinkWaitCleared bool
}

func (s *Source) runSession(ctx context.Context) (err error) {
	r := &session{Source: s, tables: map[capture.TableID]*table{}, dirty: map[capture.TableID]bool{}, began: time.Now()}
	r.probes.watch = watchdog.From(ctx)
	defer func() {
		r.probes.watch.Cover(func(c *watchdog.Coverage) { c.Excused = false })
		r.probes.watch.CurrentAt(time.Time{}) // the next session may have other sinks
		if r.reading {
			r.recordEnd()
		}
		s.sessions.Add(1)
		err = r.explain(err)
		r.close(ctx)
	}()

	if err := r.begin(ctx); err != nil {
		return err
	}
	s.Notices.Clear(notStarted)
	for !r.head.Finished {
		if err := r.step(ctx); err != nil {
			return err
		}
	}

	return r.rest(ctx)
}

// recordEnd notes how far the session has come, and whether it has soon ended at the same place as the one before it.
func (r *session) recordEnd() {
	r.stuck = r.reached == r.failedAt && time.Since(r.began) < probation
	r.failedAt = r.reached
}

// close ends the session. If the task is being stopped, a last checkpoint spares the next owner the repeats.
func (r *session) close(ctx context.Context) {
	if r.log != nil {
		if ctx.Err() != nil && r.reading {
			last, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
			_ = r.checkpoint(last)
			cancel()
		}
		r.log.Close()
	}

	if r.db != nil {
		r.db.Close()
	}
	if r.writer != nil {
		r.writer.Close()
	}
}

// begin connects, takes over, and opens the log at the stored position or at a new one.
func (r *session) begin(ctx context.Context) (err error) {
	r.Watch.Doing("connecting to the database")
	r.db, err = r.connect(ctx)
	if err != nil {
		return err
	}

	r.connector = r.db.Dialect().Connector
	if err := r.check(ctx, true); err != nil {
		return err
	}
	if err := lease.Await(ctx, r.showWaiting); err != nil { // taking over would displace a successor
		return err
	}

	r.Watch.Doing("reading the progress")
	w, p, err := r.takeOver(ctx)
	if err != nil {
		return err
	}

	r.writer = w
	r.restore(p)
	r.head.Finished = r.head.Finished && r.Options.SnapshotMode == capture.InitialOnly
	if r.head.Finished {
		return nil
	}
	if direct, ok := w.(*directWriter); ok {
		if err := r.openPipe(ctx, direct); err != nil {
			return err
		}
	}

	if err := r.refresh(ctx); err != nil {
		return err
	}
	if err := r.openLog(ctx); err != nil {
		return err
	}
	if r.Options.SnapshotMode == capture.Always && !r.started {
		r.copyAll("snapshot.mode is always")
	}

	r.out = r.newSender()
	if err := r.checkpoint(ctx); err != nil {
		return err
	}
	r.started, r.reading = true, true
	r.showTables()
	r.show(func(st *capture.Status) { st.Waiting = "" })
	r.Watch.Doing("reading the log")
	return r.measure(ctx)
}

// restore makes the stored progress the state of the session.
func (r *session) restore(p *progress) {
	r.head = p.head
	r.stored = p.head
	r.excluded = p.excluded
	r.storedExcluded = p.excluded

	for id, state := range p.tables {
		r.tables[id] = &table{id: id, tableState: state}
		if r.tables[id].needsCut() {
			r.queue = append(r.queue, r.tables[id])
		}
	}

	r.followExclusions()
}

// startAt records that earlier sessions have sent the changes below a commit, and this one none.
func (r *session) startAt(commit uint64) {
	r.start = commit
	r.reached = commit
	r.sentTo = 0
	r.still = standstill{reached: commit}
}

func (r *session) openLog(ctx context.Context) (err error) {
	r.Watch.Doing("opening the log")
	keys := map[capture.TableID][]string{}
	for id, t := range r.tables {
		if !t.Gone || t.Absence == absentDropped { // the log may still have changes of a dropped table
			keys[id] = t.Key
		}
	}

	open := func(at capture.Position) (err error) {
		r.startAt(at.Commit)
		log, err := timed(ctx, func(ctx context.Context) (capture.Log, error) { return r.db.Open(ctx, at, keys) })
		if err == nil {
			r.log = log
		}
		return err
	}

	if r.head.Position != nil {
		err := open(*r.head.Position)
		if gap, ok := errors.AsType[*capture.GapError](err); ok {
			if err := r.acceptGap(gap); err != nil {
				return err
			}
		} else {
			if err == nil && r.log.Renumbered() {
				r.startAt(0)
				r.renumber("the log belongs to a different server", true)
			}
			return err
		}
	}

	at, err := timed(ctx, r.db.Attach)
	if err != nil {
		return err
	}

	r.head.Position = &at
	r.renumber("the log starts again", false)
	if err := r.checkpoint(ctx); err != nil {
		return err
	}
	return open(at)
}

// acceptGap orders the copies that make up for a lost log, if snapshot.mode allows them.
func (r *session) acceptGap(gap *capture.GapError) error {
	if mode := r.Options.SnapshotMode; mode != capture.WhenNeeded && mode != capture.Always {
		return permanentError{fmt.Errorf("changes are lost: %w. With snapshot.mode=%s the tables are not copied again: set "+
			"snapshot.mode=when_needed to copy all tables and continue", gap, mode)}
	}
	r.Log.Warn("the log is lost, so all tables are copied again", "cause", gap.Text)
	r.head.Gap = time.Now().UTC().Format(time.RFC3339) + ": " + gap.Text
	r.head.Mending = true
	r.copyAll("the log was lost")
	return nil
}

// renumber gives the log a new id. A copy's rows must share one, so those in progress start again. If changes may be sent again
// under the new id, tables without a key would have them twice, and are copied.
func (r *session) renumber(why string, repeats bool) {
	r.head.renumber()
	for _, t := range r.tables {
		if t.Copy != "" {
			r.copyAgain(t, t.Copy)
		} else if repeats && len(t.Key) == 0 && !t.Gone {
			r.outdated(t, why, r.Options.SnapshotMode != capture.NoData)
		}

		if t.From != 0 || t.To != 0 {
			t.From = 0
			t.To = 0
			r.dirty[t.id] = true
		}
	}

	if r.out != nil {
		r.out = r.newSender()
	}
}

// step sends one event of the log, and does whatever is due.
func (r *session) step(ctx context.Context) error {
	if err := r.advance(ctx, noLimit); err != nil || r.within {
		return err
	}
	if err := r.drain(ctx); err != nil {
		return err
	}
	if err := r.serveRequest(ctx); err != nil {
		return err
	}

	if err := r.pollIfDue(ctx); err != nil {
		return err
	}
	if err := r.copyQueued(ctx); err != nil {
		return err
	}
	if len(r.queue) == 0 && r.Options.SnapshotMode == capture.InitialOnly && !r.within {
		r.head.Finished = true
		return r.checkpoint(ctx)
	}
	return nil
}

// serveRequest carries out a request, if one waits. A request that is merely invalid does not end the session.
func (r *session) serveRequest(ctx context.Context) error {
	select {
	case req := <-r.requests:
		err := guard.Do(func() error { return req.do(ctx, r) })
		req.done <- err
		if !errors.Is(err, cluster.ErrInvalid) {
			return err
		}
	default:
	}

	return nil
}

func (r *session) pollDue() bool { return time.Now().After(r.nextRefresh) }

// pollIfDue polls the catalog and measures the retained log.
func (r *session) pollIfDue(ctx context.Context) error {
	if !r.pollDue() {
		return nil
	}
	if err := r.refresh(ctx); err != nil {
		return err
	}
	return r.measure(ctx)
}

// copyQueued makes one cut after another, until no table is ready for one or something else is due.
func (r *session) copyQueued(ctx context.Context) error {
	for r.reached >= r.cutAfter && len(r.queue) > 0 {
		tables := r.nextTables()
		if len(tables) == 0 {
			break
		}
		if err := r.copyCut(ctx, tables); err != nil {
			return err
		}
		if err := r.serveMark(ctx, time.Now()); err != nil {
			return err
		}
		if r.copiesMustYield() {
			break
		}
	}

	return nil
}

// copiesMustYield reports whether the rest of a transaction, a poll, a request or the node's stop comes before the next cut.
func (r *session) copiesMustYield() bool {
	isStopping := r.direct != nil && r.Direct.Draining()
	return r.within || r.pollDue() || r.asked.Load() > 0 || isStopping
}

const noLimit = ^uint64(0)

// advance sends the next event of the log, unless it is a change from limit on: that is held for the next call.
func (r *session) advance(ctx context.Context, limit uint64) (err error) {
	ev := r.held
	r.held = nil
	if ev == nil {
		ev, err = r.log.Next(ctx)
		if err != nil {
			return permanentIfFinding(err)
		}
	}

	now := time.Now()
	switch {
	case ev.Kind == capture.Idle:
		if !r.within {
			r.lagMs.Store(r.still.lagMs(now, r.reached))
		}
	case ev.Kind == capture.Boundary:
		r.within = false
		r.reached = max(r.reached, ev.Commit)
	case ev.Commit < r.start:
	case ev.Commit >= limit:
		r.held = ev
		r.reached = max(r.reached, ev.Commit)
	case ev.Kind == capture.Altered:
		r.altered(ev)
	case ev.Kind == capture.Cascaded:
		r.cascaded(ev)
	case ev.Kind == capture.Statement:
		r.statementLogged(ev)
	case ev.Kind == capture.Skipped:
		r.rowsSkipped(ev)
	default:
		r.recordChange(ev, now)
		if err := r.send(ctx, ev); err != nil {
			return err
		}
	}

	if err := r.tick(now); err != nil {
		return err
	}

	r.passProbes(now)
	if err := r.serveMark(ctx, now); err != nil {
		return err
	}
	if r.checkpointDue(now) {
		return r.checkpoint(ctx)
	}
	return ctx.Err()
}

// recordChange notes that a change is being sent, so that its transaction is sent in part and a checkpoint becomes due.
func (r *session) recordChange(ev *capture.Event, now time.Time) {
	if !r.within {
		r.withinSince = now
	}
	r.within = true
	r.unsaved = true
	r.sentTo = max(r.sentTo, ev.Commit+1)
	r.lagMs.Store(max(0, now.UnixMilli()-ev.Origin.Micros/1000))
}

func permanentIfFinding(err error) error {
	if _, ok := errors.AsType[*capture.Finding](err); ok {
		return permanentError{err}
	}
	return err
}

// send sends a change.
func (r *session) send(ctx context.Context, ev *capture.Event) error {
	id := ev.Table.ID
	if r.skipped[id] != nil || r.withholds(ctx, ev.Table) {
		return nil
	}

	t := r.tables[id]
	if t == nil {
		// The table is newer than the last look at the catalogue, or is gone already.
		t = &table{id: id, Topic: r.topicFor(id, ""), unlisted: true}
		r.tables[id] = t
		r.refreshNext()
	}

	if err := r.openTopic(ctx, t); err != nil {
		return err
	}
	if err := r.awaitRelease(ctx, t); err != nil {
		return err
	}

	if err := r.suspectGenerated(ctx, t, ev.Table); err != nil {
		return err
	}
	ev = r.screenChange(t, ev)
	if ev == nil {
		return nil
	}

	at := logpos.Place{Log: r.head.Log, Commit: ev.Commit, Ordinal: ev.Ordinal}
	if err := r.followChange(ctx, t, ev, at); err != nil {
		return err
	}

	messages, err := r.out.encoder.Change(t.Topic, ev)
	if err != nil {
		return permanentIfFinding(err)
	}
	if r.repair != nil && r.repair.table == t {
		r.repair.note(ev)
	}
	if ev.Kind == capture.Truncate && strings.Contains(r.Options.Skipped, "t") {
		r.outdated(t, "it was truncated, and skipped.operations skips truncates", false)
	}

	if ev.After != nil && len(messages) > 0 {
		r.noteLosses(t, ev.After.Losses)
		r.noteColumnsSent(t)
	}
	if t.Cursor != "" && r.out.encoder.Omitted() {
		r.remember(t, ev.After.Ref)
	}
	return r.out.send(ctx, t.Topic, t.generationAt(at), messages)
}

// rest is all that is left to do once snapshot.mode=initial_only has copied the tables. A log that nobody reads must not be kept.
func (r *session) rest(ctx context.Context) error {
	if r.log != nil {
		r.log.Close()
		r.log = nil
	}
	if r.direct != nil {
		r.direct.Close() // nothing follows, so the node need not wait for it
	}
	if _, err := timed(ctx, r.db.Drop); err != nil {
		return err
	}

	r.db.Close()
	r.db = nil
	r.reportBusy()
	r.Notices.Clear(notice.Key{Kind: kindRetained})
	r.showTables()
	r.show(func(st *capture.Status) {
		st.Waiting = ""
		st.BehindBytes = 0
		st.RetainedBytes = 0
	})

	for {
		r.Watch.Done(r.pace.catalogue)
		select {
		case req := <-r.requests:
			req.done <- class.Invalidf("source %s has finished, since snapshot.mode is initial_only: set snapshot.mode=when_needed to copy "+
				"all tables and capture their changes", r.Options.Name)
		case req := <-r.marks:
			req.answer <- markResult{err: barrier.ErrFinished}
		case <-time.After(r.pace.catalogue):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// explain names the table and the way out for a row that Kafka refuses.
func (r *session) explain(err error) error {
	large, ok := errors.AsType[*kafka.TooLargeError](err)
	if !ok {
		return err
	}

	row := "a record"
	for _, t := range r.tables {
		if t.Topic == large.Topic {
			row = "a row of table " + t.id.String()
		}
	}

	subject := errors.New(row)
	if key := keyPayload(large.Key, r.Options); len(key) > 0 {
		subject = redact.Errorf("%s with the key %.200s", row, redact.Value(key))
	}
	limit := fmt.Sprintf("max.message.bytes=%d", (2*large.Size>>20+1)<<20)
	return permanentError{fmt.Errorf("%w takes %d bytes, which is more than max.message.bytes of topic %s. Raise that limit, then restart "+
		"the task:\n%s", subject, large.Size, large.Topic, notice.Command("kafka-configs.sh", "--bootstrap-server", "BROKER", "--alter",
		"--topic", large.Topic, "--add-config", limit))}
}
