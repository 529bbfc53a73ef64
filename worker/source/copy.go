package source

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/internal/cluster/activity"
	"sluice.io/sluice/internal/lakeformat/logpos"
	"sluice.io/sluice/internal/sys/guard"
)

const (
	// maxCutTables limits the tables of a cut, unless more have refs.
	maxCutTables = 64
	// maxDoublings limits how often the wait for a cut doubles.
	maxDoublings = 5
	// maxReadSilence is how long a copy that runs beside the log may go without a row.
	maxReadSilence = 5 * time.Minute
)

// errBehind means that the log has not reached a cut in time.
var errBehind = errors.New("the log is too far behind")

// cutError is the failure of a cut or of reading in it. The log can go on.
type cutError struct{ error }

func (e cutError) Unwrap() error { return e.error }

// nextTables returns the tables for the next cut: first those with refs, then those whose copy has begun.
func (r *session) nextTables() (tables []*table) {
	r.prune()
	now, withRefs := time.Now(), 0
	for _, t := range r.queue {
		if !t.unpublished && !now.Before(t.retryAt) {
			tables = append(tables, t)
			withRefs += min(len(t.refs), 1)
		}
	}

	slices.SortStableFunc(tables, func(a, b *table) int {
		return cmp.Or(cmp.Compare(len(b.refs), len(a.refs)), cmp.Compare(min(len(b.Cursor), 1), min(len(a.Cursor), 1)))
	})
	limit := max(maxCutTables, withRefs)
	if c := r.db.Dialect().Connector; c == "mysql" || c == "mariadb" {
		limit = 1 // a lock on several tables can deadlock with the application, which the server then rolls back
	}
	return tables[:min(len(tables), limit)]
}

// makeCut asks the database for a cut. If that has to wait for a transaction, the log goes on meanwhile, or else catches up afterwards.
func (r *session) makeCut(ctx context.Context, ids []capture.TableID, readers int, wait time.Duration) (cut capture.Cut, err error) {
	r.Watch.Done(wait)
	cutCtx, cancel := context.WithTimeout(ctx, wait+requestTimeout)
	defer cancel()

	var logErr error
	if db, ok := r.db.(capture.SlowCutter); ok {
		cut, err = db.CutBeside(cutCtx, ids, readers, wait, func(commit uint64) error {
			logErr = r.advanceBriefly(ctx, commit)
			return logErr
		})
	} else {
		cut, err = r.db.Cut(cutCtx, ids, readers, wait)
		if _, busy := errors.AsType[*capture.BusyError](err); busy { // one transaction may block many tables, each in its own cut
			r.cutAfter, logErr = timed(ctx, r.db.End)
			r.log.Expect(r.cutAfter)
		}
	}

	if err != nil {
		return nil, cmp.Or(logErr, error(cutError{err}))
	}
	return cut, nil
}

// advanceBriefly sends the log towards a commit, but returns in time for a cut that has become ready.
func (r *session) advanceBriefly(ctx context.Context, commit uint64) error {
	r.log.Expect(commit)
	for deadline := time.Now().Add(r.pace.checkpoint); ; {
		if err := r.advance(ctx, commit); err != nil { // at least once, since it also makes the checkpoints and marks that are due
			return err
		}
		if r.reached >= commit || time.Now().After(deadline) {
			break
		}
	}

	if r.within {
		return nil
	}
	return r.drain(ctx)
}

// cut makes a cut and sends the log up to it. The caller must close it.
func (r *session) cut(ctx context.Context, ids []capture.TableID, readers int, wait time.Duration) (capture.Cut, error) {
	cut, err := r.makeCut(ctx, ids, readers, wait)
	if err != nil {
		return nil, err
	}

	commit := cut.Commit()
	if commit < r.sentTo { // its rows would follow newer changes
		cut.Close()
		return nil, cutError{capture.ErrVoid}
	}
	r.cutTimeout = max(r.cutTimeout, r.Options.Hold, r.pace.cut)
	r.log.Expect(commit)

	for deadline := time.Now().Add(r.cutTimeout); r.reached < commit; {
		err = r.advance(ctx, commit)
		if err == nil && r.reached < commit && time.Now().After(deadline) {
			// An open snapshot keeps the database from cleaning up, so the log catches up without it.
			r.cutAfter = commit
			r.cutTimeout *= 2
			err = errBehind
		}

		if err != nil {
			cut.Close()
			return nil, err
		}
	}

	r.cutTimeout = 0
	return cut, nil
}

// copyCut copies as much of the tables as fits into one cut.
func (r *session) copyCut(ctx context.Context, tables []*table) error {
	ids, failures := make([]capture.TableID, len(tables)), maxDoublings
	for i, t := range tables {
		ids[i] = t.id
		failures = min(failures, t.failures)
	}
	r.Watch.Doing("copying table " + ids[0].String())
	defer r.Watch.Doing("reading the log")

	readers := max(r.Options.Readers, 1)
	cut, err := r.cut(ctx, ids, readers, r.pace.cut<<failures)
	if _, failed := errors.AsType[cutError](err); failed && ctx.Err() == nil {
		r.postpone(tables, err)
		return r.endCut(ctx)
	} else if errors.Is(err, errBehind) {
		return nil
	} else if err != nil {
		return err
	}
	defer cut.Close()

	c := &copier{
		session:  r,
		cut:      cut,
		commit:   cut.Commit() - 1,
		senders:  make([]*sender, readers),
		deadline: time.Now().Add(r.Options.Hold),
	}

	for i, t := range tables {
		ranges := i == 0 || time.Now().Before(c.deadline)
		if !t.needsCut() || (!ranges && len(t.refs) == 0) {
			continue
		}
		if err := c.prepare(ctx, t); err != nil {
			return err
		}

		err := c.copy(ctx, t, ranges)
		if failed := cmp.Or(c.logErr, ctx.Err()); failed != nil {
			return failed
		}
		if err != nil { // the checkpoint finds out whether Kafka was the cause
			r.postpone(tables[i:i+1], err)
		}
		if err != nil || c.passed {
			break
		}
	}

	return r.endCut(ctx)
}

// postpone lets the log and other tables go on before the next attempt to copy some tables.
func (r *session) postpone(tables []*table, err error) {
	obstacle := &capture.Finding{Text: err.Error()}
	if busy, ok := errors.AsType[*capture.BusyError](err); ok {
		obstacle.Repair = busy.Repair
	} else {
		if f, ok := errors.AsType[*capture.Finding](err); ok {
			obstacle = f
		}
		r.refreshNext() // a table may be gone, or the connection
	}

	r.Log.Info("a table copy is postponed", "table", tables[0].id.String(), "cause", obstacle.Text)
	for _, t := range tables {
		pause := r.pace.cut << min(t.failures, maxDoublings)
		if errors.Is(err, capture.ErrVoid) {
			pause /= 10
		}
		t.recordFailure(obstacle)
		t.retryAt = time.Now().Add(pause)
		if t.failures > maxDoublings && len(t.refs) > 0 { // they hold the position back
			r.copyAgain(t, t.Copy)
		}
	}

	r.showTables()
}

// copier copies tables in one cut, while the log waits.
type copier struct {
	*session
	cut      capture.Cut
	commit   uint64 // of the rows
	senders  []*sender
	deadline time.Time
	passed   bool  // the log has gone on, so the cut is of no use for other tables
	logErr   error // from then
}

// claimPosition makes sure that a table's rows can be sent at the cut's commit. A sink tells them from those of an earlier copy only by
// their position, and rows can change while the log stands still. So a copy that begins where an earlier one has sent rows gets a new
// log id.
func (c *copier) claimPosition(ctx context.Context, t *table) error {
	taken := t.Cursor == "" && max(t.From, t.To) >= c.commit
	if taken {
		c.renumber("", false)
		clear(c.senders)
	}

	keyless := len(t.Key) == 0
	if keyless {
		t.From = c.commit
		c.dirty[t.id] = true
	}
	if taken || keyless { // a former owner gets no further than this
		return c.checkpoint(ctx)
	}
	return nil
}

// prepare does what must precede a table's records in this cut.
func (c *copier) prepare(ctx context.Context, t *table) error {
	if t.Copy != "" {
		if err := c.claimPosition(ctx, t); err != nil {
			return err
		}
	}

	for i, s := range c.senders {
		if s == nil {
			c.senders[i] = c.newSender()
		}
	}

	if err := c.awaitRelease(ctx, t); err != nil {
		return err
	}
	return c.openTopic(ctx, t)
}

// copy sends the rows of a table's refs and, with ranges, as many more as there is time for. The state changes only if all succeeds.
func (c *copier) copy(ctx context.Context, t *table, ranges bool) error {
	defer t.sent.Store(0)

	if t.Copy == "" {
		return c.inspect(ctx, t)
	}

	cursor := t.Cursor
	scan, err := c.scan(ctx, t, cursor)
	if err != nil {
		return err
	}
	if err := c.followScan(ctx, t, scan); err != nil || t.Cursor != cursor { // a new generation begins with the next cut
		return err
	}

	topic, generation := t.Topic, t.Generation // a poll may change the table while it is read beside the log
	var excluded []byte
	if names := c.excludedNames(t); len(names) > 0 {
		excluded = marshal(names)
	}

	from, rows := t.From, t.Rows
	if t.Cursor == "" || scan.Restarted() {
		from, rows = c.commit, 0
	}
	losses := make([][]capture.Loss, len(c.senders))
	defer func() { c.noteLosses(t, slices.Concat(losses...)) }()

	send := func(reader int, row *capture.Row, last bool) error {
		if row != nil && len(row.Losses) > 0 {
			losses[reader] = withLosses(losses[reader], row.Losses)
		}

		s := c.senders[reader]
		messages, err := s.encoder.Copy(topic,
			&capture.Copied{Table: scan.Table(), Row: row, Origin: scan.Origin(), Commit: c.commit, Last: last, From: from})
		if err != nil {
			return err
		}
		return s.sendCopied(ctx, topic, generation, excluded, messages)
	}

	for refs := range slices.Chunk(slices.Collect(maps.Keys(t.refs)), 1000) {
		if err := scan.ReadRefs(ctx, 0, refs, func(row *capture.Row) error { return send(0, row, false) }); err != nil {
			return err
		}
	}

	if !ranges {
		c.forget(t)
		return nil
	}

	// One row is kept back, since the end of the copy must be marked on a row that follows all others.
	var kept *capture.Row
	complete := false
	keyless := len(t.Key) == 0
	orders := t.orders
	read := func(ctx context.Context) (err error) {
		complete, err = c.readRanges(ctx, scan, keyless, func(reader int, row *capture.Row) error {
			if t.sent.Add(1) == 1 {
				kept = row.Clone()
				return nil
			}
			return send(reader, row, false)
		})
		return err
	}

	if keyless {
		err = c.besideLog(ctx, t, read)
	} else {
		err = read(ctx)
	}

	if err == nil || t.sent.Load() > 0 { // a table that fails at once must not make all other copies start again with each attempt
		t.To = c.commit
		c.dirty[t.id] = true
	}
	if !t.continuesCopy(orders) {
		return nil
	}
	if err == nil && complete && kept == nil && t.Cursor != "" {
		scan, kept, err = c.anyRow(ctx, t)
	}
	if err == nil && complete {
		err = c.writer.Flush(ctx)
	}

	// Without a row the end is a truncate. A new topic needs none, and so gets none if truncates are not wanted.
	if err == nil && (kept != nil || (complete && (t.Copy != reasonFirst || rows > 0 || !slices.Contains([]byte(c.Options.Skipped), 't')))) {
		err = send(0, kept, complete)
	}
	if err == nil && complete {
		err = c.describe(ctx, t, scan, logpos.Description{Copied: true})
	}
	if err != nil {
		return err
	}

	c.forget(t)
	t.From = from
	t.Rows = rows + t.sent.Load()
	t.clearFailures()
	c.dirty[t.id] = true

	if complete {
		c.Log.Info("a table is copied", "table", t.id.String(), "rows", t.Rows, "because", t.Copy)
		activity.Report(ctx, c.Options.Name, activity.New(activity.Snapshot, "A snapshot of {tables} was read from the database", t.id.String()))
		t.Incomplete = false
		c.endCopy(t)
		if t.Rows > 0 || c.Options.Follow { // the description of an empty table has its columns too
			c.noteColumnsSent(t)
		}
	} else {
		t.Cursor = scan.Cursor()
	}

	c.showRows(t)
	return nil
}

// continuesCopy reports whether nothing has restarted or ended the copy that the table had at a value of table.orders.
func (t *table) continuesCopy(orders int) bool { return t.orders == orders && t.Copy != "" }

// besideLog calls read, and lets the log and the polls go on if that takes longer than the cut's time. That is for tables without a key,
// which must be read in one cut, and whose records need no order.
func (c *copier) besideLog(ctx context.Context, t *table, read func(context.Context) error) error {
	reading, cancel := context.WithCancel(ctx)
	defer cancel()

	g, done := guard.New(), make(chan struct{})
	g.Go(func() error {
		defer close(done)
		return read(reading)
	})

	select {
	case <-done:
		return g.Wait()
	case <-time.After(time.Until(c.deadline)):
	}

	// From here on the log satisfies the watchdog, which therefore cannot see a reader that hangs.
	c.passed = true
	sent, moved := t.sent.Load(), time.Now()
	orders := t.orders
	for c.logErr == nil && t.continuesCopy(orders) {
		select {
		case <-done:
			return g.Wait()
		default:
		}

		if n := t.sent.Load(); n != sent {
			sent, moved = n, time.Now()
		} else if time.Since(moved) > maxReadSilence {
			break
		}
		c.logErr = c.advance(ctx, noLimit)
		if c.logErr == nil && !c.within { // without polls, the time of all tables would stand still
			c.logErr = c.pollIfDue(ctx)
		}
	}

	cancel()
	_ = g.Wait()
	return fmt.Errorf("no row has arrived for %v", maxReadSilence)
}

func (c *copier) scan(ctx context.Context, t *table, cursor string) (capture.Scan, error) {
	scan, err := timed(ctx, func(ctx context.Context) (capture.Scan, error) { return c.cut.Scan(ctx, 0, t.id, cursor) })
	if err != nil {
		return nil, err
	}
	if (len(scan.Table().Key) == 0) != (len(t.Key) == 0) || c.withholds(ctx, scan.Table()) || c.excludesKey(t, scan.Table()) {
		return nil, capture.ErrVoid
	}
	if c.renamedUnnoticed(t, scan.Table()) {
		return nil, capture.ErrVoid
	}
	return t.screenScan(scan)
}

// readRanges has all readers read ranges, each at least one, until the time is up. It reports whether the table's end was reached.
func (c *copier) readRanges(ctx context.Context, scan capture.Scan, all bool, each func(int, *capture.Row) error) (bool, error) {
	var mu sync.Mutex
	complete := false
	g, ctx := guard.WithContext(ctx)
	for reader := range c.senders {
		next := func(ctx context.Context) (part capture.Range, err error) {
			mu.Lock()
			defer mu.Unlock()
			if !complete {
				part, err = scan.Next(ctx, reader)
				complete = err == nil && part == nil
			}
			return part, err
		}

		g.Go(func() error {
			for more := true; more; more = all || time.Now().Before(c.deadline) {
				part, err := timed(ctx, next)
				if err != nil || part == nil {
					return err
				}
				if err := scan.Read(ctx, reader, part, func(row *capture.Row) error { return each(reader, row) }); err != nil {
					return err
				}
				c.Watch.Moved()
			}

			return nil
		})
	}

	err := g.Wait()
	return complete, err
}

// anyRow returns a row of a table, or nil if it is empty.
func (c *copier) anyRow(ctx context.Context, t *table) (scan capture.Scan, found *capture.Row, err error) {
	scan, err = c.scan(ctx, t, "")
	for err == nil && found == nil {
		var part capture.Range
		part, err = scan.Next(ctx, 0)
		if err != nil || part == nil {
			break
		}

		err = scan.Read(ctx, 0, part, func(row *capture.Row) error {
			if found == nil {
				found = row.Clone()
			}
			return nil
		})
		c.Watch.Moved()
	}

	return scan, found, err
}
