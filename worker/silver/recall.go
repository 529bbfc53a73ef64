package silver

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"sluice.io/sluice/internal/sys/guard"
	"sluice.io/sluice/worker/silver/index"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/merge/gather"
	"sluice.io/sluice/worker/silver/table/record"
)

// A merge sees only rows and pending events, so a carried value can be unknown or only a guess (fold.Image.HasUnresolved). Bronze has all
// events, but finding those of a key takes as long as reading all of its keys. So the state lists the unresolved keys, and a goroutine
// replays their events from bronze while merges continue. Only carried values are corrected.

// recallAfter holds the ages at which an unresolved key is looked up. There are several, because events may yet arrive through a partition
// that lags. A table that is not idle skips the first, since its next merges resolve most values.
var recallAfter = []time.Duration{0, time.Minute, time.Hour}

const (
	// recallKeys limits the keys in one search, and recallBytes the values of their events.
	recallKeys, recallBytes = 1 << 12, 128 << 20
	// recallRest is the pause after a search, as a multiple of its duration. It keeps the CPU share small.
	recallRest = 20
)

// recallState tracks this owner's searches in bronze.
type recallState struct {
	unresolved map[fold.Hash]unresolvedKey
	search     *search   // the running search, or nil
	next       time.Time // the earliest start of another
	most       int       // replaces recallKeys after a search that was too large
}

// unresolvedKey records when a key became unresolved, and how many of recallAfter have been used.
type unresolvedKey struct {
	since time.Time
	tries int
}

// search is a replay of some keys from bronze.
type search struct {
	keys   []fold.Hash
	began  time.Time
	view   *Merger                   // the table at that time
	stored map[fold.Hash]*fold.Image // the rows of the keys at that time
	cancel context.CancelFunc
	done   chan struct{}
	// The result, valid once done is closed.
	rows map[fold.Hash]*fold.Image
	seen map[fold.Seq]bool // the events that were replayed
	took time.Duration
	err  error
}

// resolveValues commits the result of a finished search, or starts one if it is due. It only logs failures, except ErrFenced.
func (m *Merger) resolveValues(ctx context.Context, idle bool) (err error) {
	switch s := m.recalls.search; {
	case !m.ready || m.Delta == nil:
	case s == nil:
		err = m.startSearch(ctx, m.dueKeys(idle))
	case s.finished():
		m.recalls.stop()
		m.recalls.next = m.now().Add(recallRest * s.took)
		err = m.finishSearch(ctx, s)
	}

	if err == nil || errors.Is(err, ErrFenced) {
		return err
	}
	if ctx.Err() == nil {
		m.Log.Warn("cannot look up doubtful values in bronze; retrying later", "error", err)
		m.recalls.next = m.now().Add(max(time.Minute, m.recalls.next.Sub(m.now())))
	}
	return nil
}

// dueKeys returns the keys to look up now.
func (m *Merger) dueKeys(idle bool) (keys []fold.Hash) {
	r, now := &m.recalls, m.now()
	if len(m.State.Unresolved) == 0 || !m.MayRecall() {
		r.unresolved = nil
		return nil
	}

	unresolved := make(map[fold.Hash]unresolvedKey, len(m.State.Unresolved))
	for _, h := range m.State.Unresolved {
		d, ok := r.unresolved[h]
		if !ok {
			d.since = now
		}

		next := d.tries
		if !idle {
			next = max(next, 1)
		}
		unresolved[h] = d
		if now.Sub(d.since) >= recallAfter[next] && len(keys) < cmp.Or(r.most, recallKeys) {
			keys = append(keys, h)
		}
	}

	r.unresolved = unresolved
	if now.Before(r.next) || (!idle && m.options.Behind != nil && m.options.Behind()) {
		return nil
	}
	return keys
}

func (m *Merger) startSearch(ctx context.Context, keys []fold.Hash) error {
	if len(keys) == 0 {
		return nil
	}
	s := &search{keys: keys, began: m.now(), view: newMerger(m.options), stored: map[fold.Hash]*fold.Image{}, done: make(chan struct{})}
	if err := m.readRows(ctx, keys, func(h fold.Hash, _ index.Entry, img *fold.Image) { s.stored[h] = img }); err != nil {
		return err
	}

	s.view.viewOf(m.Snap, m.Keys, m.State.Clone())
	merged := m.progress.Bronze()
	ctx, s.cancel = context.WithCancel(context.WithoutCancel(ctx)) // the search outlives this call; Close waits for it
	m.recalls.search = s
	go func() {
		defer close(s.done)
		s.err = guard.Do(func() error { return s.run(ctx, merged) })
	}()
	return nil
}

// run replays the events that the given bronze versions have.
func (s *search) run(ctx context.Context, merged map[string]int64) error {
	past, turn := s.view.options.Past, s.view.options.Searches
	if turn != nil {
		select {
		case turn <- struct{}{}:
			defer func() { <-turn }()
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	defer func(began time.Time) { s.took = time.Since(began) }(time.Now())

	// A row whose events exceed this keeps its unresolved value, so there must be room for several of the largest records.
	maxBytes := cmp.Or(min(8*s.view.RowMemory.Size(), recallBytes), recallBytes)
	c, err := s.view.chronicle(ctx, past, maxBytes, s.keys...)
	if err != nil {
		return err
	}

	s.rows, s.seen = map[fold.Hash]*fold.Image{}, map[fold.Seq]bool{}
	events, rows := c.replay(past.Merged(ctx, merged))
	for _, e := range events {
		s.seen[e.Stamp.Seq()] = true
	}

	for _, r := range rows {
		if r.EndBy == nil && s.stored[r.Key] != nil {
			s.rows[r.Key] = r.Image
		}
	}

	return nil
}

func (s *search) finished() bool {
	select {
	case <-s.done:
		return true
	default:
		return false
	}
}

// stop ends the running search, if any, and waits for it.
func (r *recallState) stop() {
	if s := r.search; s != nil {
		s.cancel()
		<-s.done
		r.search = nil
	}
}

// finishSearch commits the values that a search found, and drops the keys that have had their last try.
func (m *Merger) finishSearch(ctx context.Context, s *search) error {
	r := &m.recalls
	switch {
	case errors.Is(s.err, errTooMany) && len(s.keys) > 1:
		r.most = (len(s.keys) + 3) / 4
		return nil
	case errors.Is(s.err, errTooMany):
		m.Log.Warn("a row has a doubtful large value, and too many events to replay; sluice table why shows them",
			"event", s.eventOf(s.keys[0]), "error", s.err)
	case s.err != nil:
		return s.err
	case !s.view.Columns.Schema.Equal(m.Columns.Schema):
		return nil // the images do not fit; search again
	}

	attempt := m.newAttempt()
	defer attempt.releaseBuffers()

	present := map[fold.Hash]bool{}
	if err := m.readRows(ctx, s.keys, func(h fold.Hash, e index.Entry, now *fold.Image) {
		present[h] = true
		if img := s.corrected(h, now); img != nil {
			attempt.UpsertImage(h, img, e, true)
		}
	}); err != nil {
		return err
	}

	attempt.NoteUnresolved()
	if len(attempt.Winners) > 0 {
		if retry, err := attempt.commit(ctx); err != nil || retry != noRetry {
			return m.reloadAfter(err)
		}
		m.Log.Info("corrected carried values from bronze", "rows", len(attempt.Winners))
	}

	for _, h := range s.keys {
		d := r.unresolved[h]
		for d.tries < len(recallAfter) && recallAfter[d.tries] <= s.began.Sub(d.since) {
			d.tries++
		}
		if !present[h] { // nothing is left to correct, and the unresolved key would keep the table out of all states
			d.tries = len(recallAfter)
		}
		r.unresolved[h] = d
	}

	over := func(h fold.Hash) bool { return r.unresolved[h].tries == len(recallAfter) }
	if rest := slices.DeleteFunc(slices.Clone(m.State.Unresolved), over); len(rest) < len(m.State.Unresolved) {
		m.State.Unresolved, m.Unsaved = rest, true
	}
	maps.DeleteFunc(r.unresolved, func(h fold.Hash, _ unresolvedKey) bool { return over(h) })
	r.most = min(2*r.most, recallKeys)
	return nil
}

func (s *search) eventOf(h fold.Hash) string {
	if img := s.stored[h]; img != nil {
		return img.Meta.EventID
	}
	return ""
}

// readRows calls use with the row of each key that has exactly one.
func (m *Merger) readRows(ctx context.Context, keys []fold.Hash, use func(fold.Hash, index.Entry, *fold.Image)) error {
	type row struct {
		key   fold.Hash
		entry index.Entry
	}
	if err := m.Runs.Prefetch(ctx, slices.Clone(keys)); err != nil {
		return err
	}

	var rows []row
	for _, h := range keys {
		if e, ok, more := m.Index.Get(h); ok && !more && e.File != index.Dead {
			rows = append(rows, row{h, e})
		}
	}

	if err := m.Index.Err(); err != nil {
		return err
	}

	locate := func(r row) (uint32, int64) { return r.entry.File, r.entry.Position() }
	return gather.ReadEach(ctx, &m.Table, nil, rows, locate, func(r row, from *record.ImageReader, i int) error {
		img, err := from.Image(i)
		if err == nil {
			use(r.key, r.entry, img)
		}
		return err
	})
}

// corrected returns now, the row of key h, with the carried values that the replay has corrected, or nil if there are none. A value
// stays if a merge has replaced it since the search began, or if bronze lacks the event that supplied it.
func (s *search) corrected(h fold.Hash, now *fold.Image) *fold.Image {
	then, past := s.stored[h], s.rows[h]
	if past == nil || past.Meta.EventID != then.Meta.EventID || now.Origin != then.Origin || now.Deleted {
		return nil
	}

	var out *fold.Image
	for col, from := range now.From {
		at := past.StampAt(col)
		if was, ok := then.From[col]; !ok || was != from || !at.Set() || at.Seq() == from.Seq() || (from.Set() && !s.seen[from.Seq()]) {
			continue
		}
		if out == nil {
			out = now.Clone()
		}
		out.Take(col, past, at)
	}

	// The merges may have missed the key change that brought these values. Without it, they would seem to belong to an earlier row of the key.
	if out != nil && past.Origin != "" {
		out.Origin = past.Origin
		out.Tidy()
	}
	return out
}
