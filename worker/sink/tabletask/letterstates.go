package tabletask

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/sys/testhook"
	"sluice.io/sluice/worker/deadletter"
	"sluice.io/sluice/worker/privacy/bans"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/sink/rebuild"
	"sluice.io/sluice/worker/sink/sinktask"
)

// letterStates is what a table task knows of its dead letters. One rule resolves them: a merge has applied the record. It does not matter
// whether a retry, a rebuild, a new table or a restarted task has brought it there.
type letterStates struct {
	run      *tableRun
	known    deadletter.Set // of the task's topics, in any state
	tables   map[string]*trackedMerger
	refused  deadletter.Set // since the last save
	reason   string         // of the first of these
	unsaved  bool
	decoders func(topic string) (connectors.Decoder, error) // those of the inputs are in use by merges
	retry    *letterRetry                                   // nil: none is in progress

	probe schemaProbe

	readAt, lookedAt time.Time

	// mu is taken by the methods that tables call side by side (see forEach and mergeOpenViews). Nothing else uses the states meanwhile.
	mu testhook.Mutex
}

func newLetterStates(run *tableRun) *letterStates {
	return &letterStates{run: run, tables: map[string]*trackedMerger{}, refused: deadletter.Set{}, decoders: run.env.Decoders(run.cfg)}
}

// trackedMerger notes the dead letters that a Merger applies.
type trackedMerger struct {
	sinktask.TableMerger
	t              *tableRun
	whyNotLate     func(*connectors.Change) string
	hasSoftDeletes func() bool
	isCopying      func() bool
	path, folder   string // folder is that of a rebuild, or empty
	applied        deadletter.Set
	// born reports that the table did not exist, so that the letters which an earlier one at its path has applied are open again.
	born bool
	// cancelled is the folder of a rebuild that is known not to have replaced the table. Each save would otherwise read its log again.
	cancelled string
}

// Intervals at which a task looks at its notices, and reads the letters while some are open.
const lookLettersEvery, readLettersEvery = 250 * time.Millisecond, 30 * time.Second

func (s *letterStates) index() *deadletter.Index {
	return s.run.env.Runner.Letters.Indexes.Of(s.run.lake)
}

// track makes the merges of a table that was just opened resolve dead letters. m is its Merger.
func (s *letterStates) track(ctx context.Context, table *silverTable, m *silver.Merger) error {
	tracked := &trackedMerger{
		TableMerger:    table.merger.TableMerger,
		t:              s.run,
		whyNotLate:     m.WhyNotLate,
		hasSoftDeletes: func() bool { return m.Decided && m.Config.SilverDeleteMode == "soft" },
		isCopying:      func() bool { return table.copy.isMerging },
		path:           table.path,
		folder:         table.state.Dir,
		applied:        deadletter.Set{},
		born:           !table.state.Replacing() && !table.merger.hasTable,
	}

	s.mu.Lock()
	defer s.mu.Unlock()

	table.merger.TableMerger = tracked
	s.tables[table.path] = tracked
	since := s.run.env.Began
	if table.isCorrecting() { // Its cause may be dead letters that an earlier run of this task has just written.
		since = time.Now()
	}

	err := s.read(ctx, since)
	s.unsaved = err != nil || len(s.known) > 0
	if err == nil {
		err = s.save(ctx)
	}

	if err != nil && !table.state.Replacing() { // letters stay open longer, which is no reason to delay other records
		if ctx.Err() == nil {
			s.run.env.Log.Warn("cannot read or save the states of dead letters; trying again later", "error", err)
		}
		return nil
	}

	return err
}

func (s *letterStates) read(ctx context.Context, since time.Time) error {
	l, err := s.index().Read(ctx, s.run.cfg.Name, since)
	s.known, s.readAt = l.All.Of(s.run.env.Task.Topics...), time.Now()
	return err
}

// all returns the dead letters of the task's topics, in any state. The caller must not change them.
func (s *letterStates) all() deadletter.Set {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.known
}

// refuse notes records that are not applied. It reports whether they are part of a retry.
func (s *letterStates) refuse(list []connectors.DeadLetter) (retried bool) {
	for _, l := range list {
		s.refuseOne(deadletter.PlaceOf(l.Record), l.Reason, bans.ReasonOfClass(l.Class))
	}
	return s.isRetrying()
}

// refuseOne notes a record that is not applied. summary is the reason without values of the record.
func (s *letterStates) refuseOne(p apitypes.RecordPlace, reason, summary string) {
	if !s.known.Has(p) || s.refused.Has(p) {
		return
	}

	if len(s.refused) == 0 {
		s.reason = reason
	}
	s.refused.Add(p)

	if s.isRetrying() {
		s.retry.refusals.Add(p, reason, summary)
	}
}

func (s *letterStates) isRetrying() bool { return s.retry != nil && s.retry.merging }

func (s *letterStates) forgetRefused() {
	if !s.isRetrying() { // its outcome needs them
		clear(s.refused)
	}
}

// Merge implements TableMerger.
func (m *trackedMerger) Merge(ctx context.Context, batches []silver.Batch) (silver.Result, error) {
	s := m.t.letterStates
	if m.isCopying() || len(s.known) == 0 { // A copied row resolves nothing: a record with several events may have both rows and a letter.
		return m.TableMerger.Merge(ctx, batches)
	}
	if s.isRetrying() {
		batches = s.retry.admit(m, batches)
	}

	met := deadletter.Set{}
	for _, b := range batches {
		if b.Version <= m.Progress(b.ProgressKey) {
			continue
		}
		for c := range s.known.Find(b.Pack) {
			if c.Kind != connectors.Control || m.t.letterStates.accepts(*c.Record) { // a record that a transform refuses also has such a change
				met.Add(deadletter.PlaceOf(c.Record))
			}
		}
	}

	if err := m.announce(ctx, met); err != nil {
		return silver.Result{}, err
	}

	res, err := m.TableMerger.Merge(ctx, batches)
	if err == nil && len(met) > 0 {
		m.applied.AddAll(met)
		s.unsaved = true
	}
	return res, err
}

// Close implements TableMerger. What a rebuild has applied is saved before the new table replaces the old one.
func (m *trackedMerger) Close(ctx context.Context) error {
	m.t.letterStates.saveOrLog(ctx)
	return m.TableMerger.Close(ctx)
}

// saveOrLog is save for callers that go on after a failure.
func (s *letterStates) saveOrLog(ctx context.Context) {
	s.mu.Lock()
	defer s.mu.Unlock()

	if err := s.save(ctx); err != nil {
		s.run.env.Log.Info("cannot save the states of dead letters; some that were applied may stay open", "error", err)
	}
}

// accepts reports whether a record passes the format and the transforms.
func (s *letterStates) accepts(r connectors.Record) bool {
	dec, err := s.decoders(r.Topic)
	if err == nil {
		_, err = dec.Decode(nil, &r)
	}
	return err == nil
}

// save stores what the merges have done to dead letters, and makes the notices follow.
func (s *letterStates) save(ctx context.Context) error {
	if !s.unsaved {
		s.forgetRefused()
		return nil
	}

	notices := s.run.env.Notices.Keys(deadletter.KindOpen) // before the letters are read, so that those of newer letters stay
	var resolved deadletter.Set
	l, err := s.index().Update(ctx, s.run.cfg.Name, func(before *deadletter.Letters, state *deadletter.State) error {
		resolved = before.Resolved.Of(s.run.env.Task.Topics...)
		for _, path := range slices.Sorted(maps.Keys(s.tables)) {
			if err := s.tables[path].save(ctx, state); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return err
	}

	for _, m := range s.tables {
		m.applied, m.born = deadletter.Set{}, false
	}

	s.forgetRefused()
	s.known, s.unsaved = l.All.Of(s.run.env.Task.Topics...), false
	for _, k := range notices {
		topics := []string{k.Table}
		if s.tables[k.Table] != nil {
			topics = s.run.env.Task.Topics
		}
		if len(s.known.Of(topics...)) > 0 && len(l.Noticed(k, topics)) == 0 {
			s.run.env.Notices.Clear(k)
		}
	}

	reopened := resolved.Among(l.Open)
	for _, topic := range reopened.Topics() {
		s.run.env.Notices.Raise(deadletter.OpenNotice(s.run.cfg.Name, topic, []string{topic}, reopened.Of(topic).Len()))
	}
	return nil
}

// save adds what the table has applied to the state.
func (m *trackedMerger) save(ctx context.Context, state *deadletter.State) error {
	applied := m.applied.Without(m.t.letterStates.refused)
	replacement, began := state.Rebuilds[m.path]

	if m.folder != "" {
		if replacement.Folder != m.folder {
			replacement = deadletter.Rebuild{Folder: m.folder}
		}
		replacement.Applied = replacement.Applied.With(applied)
		state.Rebuilds[m.path] = replacement
		return nil
	}

	resolved := state.Resolved[m.path]
	if m.born {
		resolved = nil
	}

	if began && replacement.Folder != m.cancelled {
		table, err := delta.Open(ctx, m.t.lake, m.path)
		if err != nil && !errors.Is(err, delta.ErrNotTable) {
			return err
		}

		if err == nil && admin.WasReplacedBy(table.Cached(), replacement.Folder) {
			// A rebuild loses no row, so newer records have replaced the resolved ones that bronze no longer has.
			replaced, err := rebuild.NotInBronze(ctx, m.t.lake, m.t.cfg, resolved.Without(replacement.Applied))
			if err != nil {
				return err
			}
			resolved = replacement.Applied.With(replaced)
			delete(state.Rebuilds, m.path)
		} else {
			m.cancelled = replacement.Folder
		}
	}

	state.Resolved[m.path] = resolved.With(applied)
	if len(state.Resolved[m.path]) == 0 {
		delete(state.Resolved, m.path)
	}
	return nil
}

// afterStep saves the effect of merges on dead letters, and does a retry that is requested. Its
// error is that of a retry's merge.
func (s *letterStates) afterStep(ctx context.Context, _ []*silverTable) error {
	if time.Since(s.lookedAt) < lookLettersEvery {
		return nil
	}

	s.lookedAt = time.Now()
	err := s.save(ctx)
	if err == nil && time.Since(s.readAt) > readLettersEvery && len(s.run.env.Notices.Keys(deadletter.KindOpen)) > 0 {
		err = s.read(ctx, time.Now().Add(-readLettersEvery))
	}
	if err == nil {
		err = s.retryLateSchemas(ctx)
	}
	if err == nil {
		err = s.findRetry(ctx)
	}

	if err != nil {
		if ctx.Err() == nil {
			s.run.env.Log.Warn("cannot read or save the states of dead letters; trying again later", "error", err)
		}
		s.lookedAt = time.Now().Add(5 * time.Second)
		return nil
	}

	return s.doRetry(ctx)
}
