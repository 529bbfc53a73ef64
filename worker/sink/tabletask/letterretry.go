package tabletask

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/deadletter"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/packed"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/sink/readmit"
)

// A *dead letter* is a record that could not be applied. After correcting the configuration, the user can ask for a *retry*, which is
// stored in the dead-letter index and announced by a notice. This file merges those records again. Each is then resolved,
// refused again, missing, or left to a rebuild because the table cannot take it after newer events.

// letterRetry is a retry that a table task has found. Its records are read from bronze, or else from the letters, and merged as late
// events.
type letterRetry struct {
	deadletter.Retry
	bronze  map[*bronzeInput]*delta.Snapshot // it waits until these are merged, so that no record is applied ahead of its turn
	merging bool
	// readsLetters is set while the records come from the dead letters.
	readsLetters bool
	found        deadletter.Set            // in bronze
	changes      deadletter.Set            // those with a change of a table
	unrouted     deadletter.Set            // those of them whose delete goes to no table
	needsRebuild map[string]deadletter.Set // by table: those that only a rebuild can apply
	why          map[string]string
	refusals     deadletter.Refusals
	// admitted has the keys of the retried records that each table has taken in the current merge.
	admitted map[tableKey]bool
	// newest has the last change in bronze for the keys of the current merge.
	newest map[recordKey]newestChange
}

// lettersKey returns the progress key of retried records. Its value is the time of the last merge, and only serves to fence it (D2). A
// commit fails if another owner has moved it meanwhile.
func lettersKey(bronze string) string { return bronze + lakeformat.ProgressLetters }

// nextRetryVersion returns the version of the next batches under such a key.
func nextRetryVersion(progress int64) int64 { return max(time.Now().UnixMicro(), progress+1) }

// findRetry looks for a retry, if a notice says that there is one.
func (s *letterStates) findRetry(ctx context.Context) error {
	key := deadletter.RetryNotice(s.run.cfg.Name, s.run.env.Task.ID.Table).Key
	if s.retry != nil || !slices.Contains(s.run.env.Notices.Keys(key.Kind), key) {
		return nil
	}

	// The configuration may just have been corrected for this retry, which then is for the next run.
	if _, mine, _ := s.run.env.Runner.Options.Ownership.Owned(); !slices.ContainsFunc(mine, func(a cluster.Assignment) bool {
		return a.Task.ID == s.run.env.Task.ID && a.Epoch == s.run.env.Epoch && !a.Revoked
	}) {
		return nil
	}
	if err := s.read(ctx, time.Now()); err != nil {
		return err
	}

	asked, ok := s.index().Known(s.run.cfg.Name).State.Retries[s.run.env.Task.ID.Table]
	if !ok || asked.Outcome != nil {
		s.run.env.Notices.Clear(key)
		return nil
	}

	r := &letterRetry{Retry: asked, bronze: map[*bronzeInput]*delta.Snapshot{}}
	for _, input := range s.run.inputs {
		if input.table == nil {
			continue
		}
		s, err := input.table.Snapshot(ctx)
		if err != nil {
			return err
		}
		r.bronze[input] = s
	}

	s.retry = r
	return nil
}

// doRetry does the retry that was found, unless it has to wait for merges or a rebuild.
func (s *letterStates) doRetry(ctx context.Context) error {
	r := s.retry
	if r == nil || s.run.tables.replacing() != nil {
		return nil
	}
	for input, snapshot := range r.bronze {
		if input.Merged.Load() < snapshot.Version {
			return nil
		}
	}

	// The first save of a new table forgets what was resolved at its path, so it must not come after the retry.
	s.unsaved = true
	if err := s.save(ctx); err != nil {
		return err
	}

	s.run.env.Watchdog.Doing("retrying dead letters")
	r.merging = true
	r.found = deadletter.Set{}
	r.changes = deadletter.Set{}
	r.unrouted = deadletter.Set{}
	r.needsRebuild = map[string]deadletter.Set{}
	r.why = map[string]string{}
	r.refusals = deadletter.Refusals{}
	defer func() { s.retry = nil }() // after an error it is found again

	wanted := r.Wanted.Without(s.index().Known(s.run.cfg.Name).Resolved)
	for _, topic := range wanted.Topics() {
		if err := s.retryTopic(ctx, topic, wanted.Of(topic)); err != nil {
			return err
		}
	}

	out := &apitypes.RetryOutcome{Table: s.run.env.Task.ID.Table, Refused: s.refused.Len(), Missing: wanted.Without(r.found).Len()}
	if out.Refused > 0 {
		out.Reason = s.reason
	}

	for _, path := range slices.Sorted(maps.Keys(r.needsRebuild)) {
		out.Rebuilds = append(out.Rebuilds, apitypes.RetryRebuild{
			Table:   path,
			Count:   r.needsRebuild[path].Len(),
			Why:     r.why[path],
			Command: notice.Rebuild(s.run.lake.URL(), path, s.run.cfg.Name),
		})
		s.refused.AddAll(r.needsRebuild[path]) // although another of their changes may have been applied
	}

	s.probe.decoded = s.probe.decoded.With(r.changes.Among(s.refused))
	return s.endRetry(ctx, r, out)
}

// retryTopic merges the wanted records of a topic.
func (s *letterStates) retryTopic(ctx context.Context, topic string, wanted deadletter.Set) error {
	cfg := s.run.cfg.For(topic)
	gate, err := readmit.Open(ctx, readmit.Options{Run: s.run.env, Lake: s.run.lake, Config: cfg, Topic: topic, Refuse: s.refuseRecord})
	if err != nil {
		return err
	}
	defer gate.Close()

	if !layout.Of(s.run.cfg, topic).HasRawRecords() {
		return s.retryFromLetters(ctx, gate, topic, wanted)
	}

	for input, snapshot := range s.retry.bronze {
		admitted, err := s.amendBronze(ctx, gate, snapshot, topic, wanted)
		if err != nil {
			return err
		}
		if err := s.retryFromBronze(ctx, input, topic, admitted); err != nil {
			return err
		}
	}

	// Bronze does not have the records of a time in which it was turned off.
	if missing := wanted.Without(s.retry.found); missing.Len() > 0 && cfg.Appends() && len(cfg.SilverKeys) == 0 {
		return s.retryFromLetters(ctx, gate, topic, missing)
	}
	return nil
}

func (s *letterStates) refuseRecord(rec *connectors.Record, reason, summary string) {
	s.retry.found.Add(deadletter.PlaceOf(rec))
	s.refuseOne(deadletter.PlaceOf(rec), reason, summary)
}

// noteUnrouted notes a delete that goes to no table, so that no merge resolves its letter.
func (s *letterStates) noteUnrouted(c *connectors.Change) {
	if s.isRetrying() && s.retry.changes.Has(deadletter.PlaceOf(c.Record)) {
		s.retry.unrouted.Add(deadletter.PlaceOf(c.Record))
	}
}

// pickOptions selects some records of a topic, and adds those that bronze has to found.
func pickOptions(topic string, wanted, found deadletter.Set) bronze.PickOptions {
	o := bronze.PickOptions{
		Topic: topic,
		Want: func(partition int32, offset int64) bool {
			p := apitypes.RecordPlace{Topic: topic, Partition: partition, Offset: offset}
			if !wanted.Has(p) {
				return false
			}
			found.Add(p)
			return true
		},
	}

	o.From, o.To = wanted.Span()
	return o
}

// amendBronze makes bronze store the wanted records as if they had just arrived. It returns those that it has, and that may be merged.
func (s *letterStates) amendBronze(ctx context.Context, gate *readmit.Gate, in *delta.Snapshot, topic string,
	wanted deadletter.Set) (deadletter.Set, error) {
	stored := deadletter.Set{}
	err := bronze.Amend(ctx, s.run.env.Runner.Tables, in, pickOptions(topic, wanted, stored), gate)
	return stored.Without(s.refused), err
}

// isBeforeAmendment reports whether a retry has amended rows that the task has yet to merge, as in a rebuild.
func (input *bronzeInput) isBeforeAmendment() bool {
	if input.table == nil {
		return false
	}
	s := input.table.Cached()
	return s != nil && input.Merged.Load() < bronze.AmendedUpto(s)
}

// retryFromBronze merges some records of a topic that a bronze table has.
func (s *letterStates) retryFromBronze(ctx context.Context, input *bronzeInput, topic string, wanted deadletter.Set) error {
	if wanted.Len() == 0 {
		return nil
	}

	dec, err := s.decoders(topic)
	if err != nil {
		return err
	}
	amended, err := input.table.Snapshot(ctx)
	if err != nil {
		return err
	}

	progressKey := lettersKey(input.path)
	merge := s.newRetryMerge(func(ctx context.Context, packs []*packed.Pack) error {
		tombstones, err := s.laterTombstones(ctx, s.retry.bronze[input], topic, packs)
		if err != nil {
			return err
		}

		packer := packed.Packer{Unpacked: s.run.mergesUnpacked()}
		packer.Add(tombstones)
		packs = append(packs, packer.Take()...)
		return s.run.tables.merge(ctx, batchesOf(progressKey, nextRetryVersion(s.run.router.progress(progressKey)), packs))
	})

	for found, err := range bronze.Pick(ctx, amended, dec, pickOptions(topic, wanted, s.retry.found)) {
		if err != nil {
			return err
		}
		s.refuse(found.Letters)
		if err := merge.add(ctx, found.Changes); err != nil {
			return err
		}
	}

	return merge.flush(ctx)
}

// retryMerge collects the changes of a retry, and merges them whenever they fill the task's budget.
type retryMerge struct {
	*letterStates
	merge  func(context.Context, []*packed.Pack) error
	packer packed.Packer
}

func (s *letterStates) newRetryMerge(merge func(context.Context, []*packed.Pack) error) *retryMerge {
	return &retryMerge{letterStates: s, merge: merge, packer: packed.Packer{Unpacked: s.run.mergesUnpacked()}}
}

func (m *retryMerge) add(ctx context.Context, changes []connectors.Change) error {
	changes = slices.DeleteFunc(changes, func(c connectors.Change) bool { return c.Kind == connectors.Control })
	for i := range changes {
		m.retry.changes.Add(deadletter.PlaceOf(changes[i].Record))
	}

	m.packer.Add(changes)
	if m.packer.Bytes() < m.run.mergeBudget {
		return nil
	}
	return m.flush(ctx)
}

func (m *retryMerge) flush(ctx context.Context) error {
	packs := m.packer.Take()
	if len(packs) == 0 {
		return nil
	}

	m.retry.admitted = map[tableKey]bool{}
	m.retry.newest = map[recordKey]newestChange{}
	return m.merge(ctx, packs)
}

// admit returns the batches without the changes that the table cannot take late.
func (r *letterRetry) admit(m *trackedMerger, batches []silver.Batch) []silver.Batch {
	batches = slices.Clone(batches)
	for i := range batches {
		batches[i].Pack = batches[i].Pack.Filter(func(c *connectors.Change) bool {
			key := tableKey{m.path, recordKeyOf(c.Record)}
			if c.Kind == connectors.Tombstone && !r.changes.Has(deadletter.PlaceOf(c.Record)) { // It is one of laterTombstones.
				return r.admitted[key]
			}

			why := m.whyNotLate(c)
			if why == "" && r.newest[key.recordKey].isMergedDelete && m.hasSoftDeletes() {
				why = "their rows were deleted since, and silver.delete.mode=soft has kept the values of that time"
			}
			if why == "" || r.readsLetters { // refuseSplit has decided about those
				r.admitted[key] = true
				return true
			}
			if r.needsRebuild[m.path] == nil {
				r.needsRebuild[m.path] = deadletter.Set{}
			}

			r.needsRebuild[m.path].Add(deadletter.PlaceOf(c.Record))
			r.why[m.path] = cmp.Or(r.why[m.path], why)
			return false
		})
	}

	return batches
}

// endRetry stores the outcome of a retry.
func (s *letterStates) endRetry(ctx context.Context, r *letterRetry, out *apitypes.RetryOutcome) error {
	table := s.run.env.Task.ID.Table
	harmless := r.found.Without(r.changes).With(r.unrouted).Without(s.refused) // They change no table, as when a filter drops them.
	if err := s.run.tables.flush(ctx); err != nil {
		return err
	}

	_, err := s.index().Update(ctx, s.run.cfg.Name, func(_ *deadletter.Letters, state *deadletter.State) error {
		if len(harmless) > 0 {
			state.Resolved[table] = state.Resolved[table].With(harmless)
		}
		return nil
	})

	s.unsaved = true
	if err == nil {
		err = s.save(ctx)
	}
	if err != nil {
		return err
	}

	_, err = s.index().Update(ctx, s.run.cfg.Name, func(l *deadletter.Letters, state *deadletter.State) error {
		state.ReplaceReasons(l, r.found, r.refusals)
		if state.Retries[table].ID == r.ID { // otherwise a newer retry includes this one
			out.Resolved = r.Wanted.Among(l.Resolved).Len()
			state.Retries[table] = deadletter.Retry{ID: r.ID, Outcome: out, EndedMs: time.Now().UnixMilli()}
		}
		return nil
	})

	s.lookedAt = time.Time{} // the next look ends the notice
	return err
}
