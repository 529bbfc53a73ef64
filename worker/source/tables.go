package source

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/worker/class"
)

// table is a table that the source captures.
type table struct {
	id capture.TableID
	tableState

	estimate    int64
	unlisted    bool // the log has named it since the last catalog poll, and it is not stored
	unpublished bool // it must not be copied yet, since the log lacks its changes
	opened      bool // the Writer knows its topic

	// refs has the rows that the next cut must read, because an event has omitted one of their values during the copy.
	refs map[string]struct{}
	// orders counts the calls of copyAgain, and suspicions those of suspect.
	orders, suspicions int
	// hold, if it is not nil, keeps the table's records back until it is closed.
	hold <-chan struct{}
	// sent counts the rows of the current cut.
	sent atomic.Int64
	// After failed attempts to copy, the next one is not made before retryAt.
	failures int
	retryAt  time.Time
	obstacle *capture.Finding
	layouts  layoutCache
	holds    holds
	screened screenedShape
}

// setEntry takes over what the catalog reports about the table.
func (t *table) setEntry(e capture.Entry, topic string) {
	t.opened = t.opened && topic == t.Topic
	t.Topic = topic
	t.Key = e.Key
	t.Stamp = e.Stamp
	t.Gone = false
	t.Absence = ""
	t.Reset = false
	if t.Unsent && !t.isReleased() { // Like a new table, it has shown its columns to no sink.
		t.Blank = true
	}

	t.Unsent = false
	t.estimate = e.Rows
	t.unlisted = false
	t.unpublished = e.Unpublished
}

// restartCopy puts the table at the start of a copy, which replaces all that was wrong with its topic.
func (t *table) restartCopy(why string) {
	if inherited := t.Copy != "" && t.orders == 0; inherited {
		t.To = noLimit // the former session may have sent rows from a cut that it did not store
	}

	t.orders++
	t.Copy = why
	t.Cursor = ""
	t.Rows = 0
	t.Stale = ""
	t.Losses = nil
	t.Suspect = suspicion{}
}

// recordFailure counts a failed attempt to publish or copy the table.
func (t *table) recordFailure(obstacle *capture.Finding) {
	t.failures++
	t.obstacle = obstacle
}

func (t *table) clearFailures() {
	t.failures = 0
	t.obstacle = nil
}

// catalogue is what a session knows from its last look at the database's catalogue.
type catalogue struct {
	// alteredSincePoll means that the log has shown a migration. Only the next poll tells whether it has changed rows without events.
	alteredSincePoll bool

	nextRefresh time.Time
	skipped     map[capture.TableID]*capture.Finding
	published   []capture.TableID // nil: Publish has not succeeded yet
	topics      map[string]capture.TableID
	warnings    []capture.Finding // of Check, about single tables
	checked     time.Time
	recheck     bool // the catalogue has changed since
}

// refreshNext makes the session poll the catalog at the end of its current step.
func (c *catalogue) refreshNext() { c.nextRefresh = time.Time{} }

const (
	reasonFirst = "the source is new"
	// maxRefs limits the refs of a table. Beyond it the copy starts again, which needs none.
	maxRefs = 200_000
)

// check runs the database's checks. At the start, all that keeps the source from running is an error.
func (r *session) check(ctx context.Context, start bool) error {
	findings, err := timed(ctx, r.db.Check)
	if err != nil {
		return err
	}
	var errs []error
	r.warnings = nil
	r.checked = time.Now()
	r.recheck = false

	for _, f := range findings {
		switch whole := f.Table == (capture.TableID{}); {
		case whole && !f.Warning:
			errs = append(errs, &f)
		case whole && !r.started:
			r.Log.Info(f.Text, "repair", f.Repair)
		case !whole && f.Warning:
			r.warnings = append(r.warnings, f)
		}
	}

	if start {
		return errors.Join(errs...)
	}
	return nil
}

// refresh compares the catalogue with the progress, orders the copies that are needed, and publishes the tables. The orders are stored
// first: once a table is published, nothing shows that its log is incomplete.
func (r *session) refresh(ctx context.Context) error {
	before, err := timed(ctx, r.takeProbe)
	if err != nil {
		return err
	}

	entries, err := timed(ctx, r.db.Tables)
	if err != nil {
		return err
	}
	if err := r.readInputs(ctx, entries); err != nil {
		return err
	}

	r.nextRefresh = time.Now().Add(r.pace.catalogue)
	r.alteredSincePoll = false
	r.forgetUnread(ctx)
	ids, publish := r.reconcile(ctx, entries)
	r.followExclusions()
	r.recordRenames(ctx)
	r.reportRemains(ctx)
	changed := len(r.dirty) > 0
	r.recheck = r.log != nil && (r.recheck || changed || len(r.warnings) > 0)
	if r.recheck && time.Since(r.checked) > r.pace.catalogue/2 {
		if err := r.check(ctx, false); err != nil {
			return err
		}
	}

	r.reviewSuspicions()
	if (len(r.dirty) > 0 || r.excludedChanged) && r.head.Position != nil {
		if err := r.checkpoint(ctx); err != nil {
			return err
		}
	}

	if publish || r.published == nil || !slices.Equal(ids, r.published) {
		if err := r.publish(ctx, ids); err != nil {
			return err
		}
		if err := r.restamp(ctx, entries); err != nil {
			return err
		}
	}

	for _, id := range ids {
		if err := r.openTopic(ctx, r.tables[id]); err != nil {
			return err
		}
	}
	r.showTables()
	r.probes.add(before)
	return r.tellGone(ctx)
}

func (r *session) publish(ctx context.Context, ids []capture.TableID) error {
	_, err := timed(ctx, func(ctx context.Context) (any, error) { return nil, r.db.Publish(ctx, ids) })
	busy, isBusy := errors.AsType[*capture.BusyError](err)
	if err != nil && (!isBusy || r.head.Position == nil) {
		return err
	}

	for _, t := range r.tables {
		if t.unpublished && isBusy {
			t.recordFailure(&capture.Finding{Text: busy.Text, Repair: busy.Repair})
		} else if t.unpublished {
			t.unpublished = false
			t.clearFailures()
		}
	}

	r.published = ids
	if isBusy {
		r.published = nil
		r.nextRefresh = time.Now().Add(r.pace.cut)
	}
	return nil
}

// restamp reads the catalog again if some of these entries have just been published. Their stamps must show that before their copies
// begin, or a table could leave the publication and come back unnoticed.
func (r *session) restamp(ctx context.Context, before []capture.Entry) error {
	published := map[capture.TableID]bool{}
	for _, e := range before {
		if e.Unpublished && e.Problem == nil && !r.tables[e.ID].unpublished {
			published[e.ID] = true
		}
	}

	if len(published) == 0 {
		return nil
	}
	entries, err := timed(ctx, r.db.Tables)
	if err != nil {
		return err
	}

	for _, e := range entries {
		if published[e.ID] && e.Problem == nil {
			r.update(e, false)
		}
	}

	return nil
}

// format returns head.Format for the options.
func format(o *capture.Options) string {
	m := o.Modes
	text := fmt.Append(nil, o.Columns.Include, o.Columns.Exclude,
		[]string{m.Decimal, m.Binary, m.Time, m.Interval, m.Hstore, m.UnsignedBigint})
	if len(o.ExcludedFields) > 0 { // without any, the hashes that earlier releases have stored stay valid
		text = fmt.Append(text, slices.Sorted(slices.Values(o.ExcludedFields)))
	}
	return fmt.Sprintf("%08x", crc32.ChecksumIEEE(text))
}

// tableFormat returns tableState.Format for a table and its entry, or "" if the catalog does not know its columns.
func (r *session) tableFormat(t *table, e capture.Entry) string {
	if len(e.Columns) == 0 {
		return ""
	}
	text := fmt.Append(nil, format(&capture.Options{Modes: r.Options.Modes}), r.Options.ExcludedFieldsOf(e.ID), r.excludedNames(t))
	for _, c := range e.Columns {
		text = fmt.Appendf(text, "%q %t", c.Name, r.Options.Columns.Matches(fullName(e.ID, c.Name)))
	}
	return fmt.Sprintf("%08x", crc32.ChecksumIEEE(text))
}

// reconcile brings the tables in line with the catalogue. It returns those that are captured, and whether one is unpublished.
func (r *session) reconcile(ctx context.Context, entries []capture.Entry) (ids []capture.TableID, publish bool) {
	slices.SortFunc(entries, func(a, b capture.Entry) int { return a.ID.Compare(b.ID) })
	r.skipped = map[capture.TableID]*capture.Finding{}
	r.topics = map[string]capture.TableID{}
	ids = []capture.TableID{}
	for id, t := range r.tables {
		r.topics[collisionKey(t.Topic)] = id
	}

	r.protect(ctx, entries)
	now, listed := format(r.Options), map[capture.TableID]bool{}
	for _, e := range entries {
		if e.Problem != nil {
			r.skipped[e.ID] = e.Problem
			continue
		}
		ids = append(ids, e.ID)
		listed[e.ID] = true
		publish = publish || e.Unpublished
		r.update(e, r.head.Format != "" && r.head.Format != now)
	}

	for id, t := range r.tables {
		switch {
		case listed[id]:
		case t.unlisted && r.skipped[id] == nil:
			// It came and went between two polls, but the lake has the rows that the log has shown. Its remaining changes are still sent.
			t.unlisted = false
			t.Reset = true
			r.markAbsent(t)
		case t.unlisted, t.Unsent && r.skipped[id] == nil:
			r.forgetTable(id)
		default:
			r.markAbsent(t)
		}
	}

	r.head.Format = now
	r.head.Adopt = false
	return ids, publish
}

// update applies a table's entry in the catalogue.
func (r *session) update(e capture.Entry, otherFormat bool) {
	t := r.tables[e.ID]
	isNew := t == nil || t.unlisted || t.Reset
	if t == nil {
		t = &table{id: e.ID, ancestry: r.traced[e.ID], Blank: !r.head.Adopt}
		r.tables[e.ID] = t
	}

	topic, mayCopy := r.topicFor(e.ID, t.Topic), r.Options.SnapshotMode != capture.NoData
	onChange := mayCopy && r.Options.CopyOnSchemaChange
	if now := r.tableFormat(t, e); now != t.Format {
		t.Format = now
		r.dirty[e.ID] = true
	} else if now != "" { // the options have changed only for other tables, if at all
		otherFormat = false
	}

	// Without a first copy, nothing is known about the columns that the lake has.
	if db, ok := r.db.(capture.Rememberer); ok && (t.Stamp != "" || (mayCopy && !r.head.Adopt)) {
		e.Stamp = db.Remember(t.Stamp, e.Stamp)
	}

	outdated := r.outdated
	if e.Stamp != t.Stamp && !otherFormat && r.repartitioned(t, e) {
		outdated = r.rowsChanged
	}

	switch {
	case isNew && !mayCopy && (r.withheld[e.ID] || t.Absence == absentSkipped):
		r.outdated(t, "its first changes were left out, since they might have revealed hidden values", false)
	case isNew && (!mayCopy || (r.head.Adopt && len(e.Key) > 0 && !e.Unpublished)):
	case isNew && r.head.Log == 0:
		r.copyAgain(t, reasonFirst)
	case isNew:
		r.copyAgain(t, "the table is new to the source")
	case t.Gone:
		r.outdated(t, t.Absence.gap(), mayCopy)
	case topic != t.Topic:
		r.outdated(t, "its topic has changed", mayCopy)
	case e.Unpublished && !t.unpublished:
		outdated(t, "it was not in the publication", mayCopy)
	case !slices.Equal(e.Key, t.Key):
		r.outdated(t, "its key has changed", onChange)
	case otherFormat:
		r.outdated(t, "the column lists or handling modes have changed", onChange)
	case e.Stamp != t.Stamp:
		if why := r.db.Changed(t.Stamp, e.Stamp); why != "" {
			outdated(t, why, onChange)
		}
	}

	if isNew || t.Gone || topic != t.Topic || e.Stamp != t.Stamp || !slices.Equal(e.Key, t.Key) {
		r.dirty[e.ID] = true
	}
	r.followEntry(t, e)
	t.setEntry(e, topic)
}

// collisionKey is equal for topics that Kafka cannot have at the same time.
func collisionKey(topic string) string { return strings.ReplaceAll(topic, ".", "_") }

// topicFor returns a table's topic. Names that differ only in characters which topics cannot hold would share one, so all but the
// first get a hash. A table keeps the topic that it has.
func (r *session) topicFor(id capture.TableID, has string) string {
	topic := r.Options.Topic(id)
	hashed := withHash(topic, id.Schema+"\x00"+id.Name)
	if other, taken := r.topics[collisionKey(topic)]; has == hashed || (has != topic && taken && other != id) {
		topic = hashed
	}
	r.topics[collisionKey(topic)] = id
	return topic
}

func (r *session) openTopic(ctx context.Context, t *table) error {
	if t.opened {
		return nil
	}
	_, err := timed(ctx, func(ctx context.Context) (any, error) { return nil, r.writer.Open(ctx, t.Topic, r.Topics) })
	t.opened = err == nil
	if t.opened {
		r.Watch.Moved()
	}
	return err
}

// altered handles a statement in the log.
func (r *session) altered(ev *capture.Event) {
	r.recheck = true
	r.alteredSincePoll = true
	if soon := time.Now().Add(r.pace.catalogue / 100); r.nextRefresh.After(soon) { // a migration has many statements
		r.nextRefresh = soon
	}
	if len(r.protected)+len(r.excluded) > 0 { // a protected or excluded table may have taken the name of another
		r.refreshNext()
	}

	if t := r.tables[ev.ID]; t != nil && ev.Reason != "" && !t.Gone && !t.unlisted {
		outdated := r.outdated
		if ev.OnlyRows {
			outdated = r.rowsChanged
		}
		outdated(t, ev.Reason, r.Options.CopyOnSchemaChange && r.Options.SnapshotMode != capture.NoData)
		r.refreshNext() // it may be gone
	}
}

// outdated records that a table's topic lacks changes. It is copied if that is allowed, or if a copy has been ordered anyway.
func (r *session) outdated(t *table, why string, mayCopy bool) {
	if mayCopy || t.Copy != "" {
		r.copyAgain(t, why)
	} else {
		t.Stale = why
		r.dirty[t.id] = true
	}
}

// copyAgain orders a copy of a table from its start.
func (r *session) copyAgain(t *table, why string) {
	if !t.needsCut() {
		r.enqueue(t)
	}
	r.forget(t)
	t.restartCopy(why)
	r.dirty[t.id] = true
}

func (r *session) enqueue(t *table) {
	if !slices.Contains(r.queue, t) {
		r.queue = append(r.queue, t)
	}
}

// withLosses returns known with those of more whose columns it lacks.
func withLosses(known, more []capture.Loss) []capture.Loss {
	for _, l := range more {
		if !slices.ContainsFunc(known, func(k capture.Loss) bool { return k.Column == l.Column }) {
			known = append(known, l)
		}
	}
	return known
}

func (r *session) noteLosses(t *table, losses []capture.Loss) {
	if all := withLosses(t.Losses, losses); len(all) > len(t.Losses) {
		t.Losses = all
		r.dirty[t.id] = true
	}
}

func (r *session) copyAll(why string) {
	for _, id := range slices.SortedFunc(maps.Keys(r.tables), capture.TableID.Compare) {
		if t := r.tables[id]; !t.Gone && (t.Copy == "" || t.Cursor != "") {
			r.copyAgain(t, why)
		}
	}
}

func (r *session) endCopy(t *table) {
	r.forget(t)
	t.Copy = ""
	t.Cursor = ""
	t.Inspect = false
	t.clearFailures()
	r.dirty[t.id] = true
}

func (r *session) prune() {
	r.queue = slices.DeleteFunc(r.queue, func(t *table) bool { return !t.needsCut() })
}

// remember makes the next cut read a row. It may have moved from a range that is not read yet to one that is, and then no record
// would have its omitted values.
func (r *session) remember(t *table, ref []byte) {
	if len(t.refs) >= maxRefs || len(ref) == 0 {
		r.copyAgain(t, t.Copy)
		return
	}
	if t.refs == nil {
		t.refs = map[string]struct{}{}
	}

	r.refs -= len(t.refs)
	t.refs[string(ref)] = struct{}{}
	r.refs += len(t.refs)
}

// forget drops a table's refs, so that they no longer hold the position back.
func (r *session) forget(t *table) {
	r.refs -= len(t.refs)
	t.refs = nil
}

// named returns the tables with these names, or all if there are none. An exact name wins over one in another case.
func (r *session) named(ctx context.Context, names []string) (out []*table, err error) {
	if err := r.refresh(ctx); err != nil {
		return nil, err
	}

	var all []*table
	for _, id := range r.captured() {
		all = append(all, r.tables[id])
	}
	if len(names) == 0 {
		return all, nil
	}

	for _, name := range names {
		for id, problem := range r.skipped {
			if id.String() == name {
				return nil, class.Invalidf("source %s cannot capture table %s: %s", r.Options.Name, name, problem.Error())
			}
		}

		found := slices.DeleteFunc(slices.Clone(all), func(t *table) bool { return t.id.String() != name })
		if len(found) == 0 {
			found = slices.DeleteFunc(slices.Clone(all), func(t *table) bool { return !strings.EqualFold(t.id.String(), name) })
		}
		if len(found) == 0 {
			ids := r.captured()
			return nil, class.Invalidf("source %s has no table %s: specify one of its %d tables as SCHEMA.TABLE, such as %v",
				r.Options.Name, name, len(ids), ids[:min(len(ids), 10)])
		}

		out = append(out, found...)
	}

	return out, nil
}

// captured returns the tables that the catalogue lists, in order.
func (r *session) captured() []capture.TableID {
	return slices.DeleteFunc(slices.SortedFunc(maps.Keys(r.tables), capture.TableID.Compare), func(id capture.TableID) bool {
		return r.tables[id].Gone || r.tables[id].unlisted
	})
}
