package source

import (
	"context"
	"errors"
	"hash/maphash"
	"time"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/privacy/bans"
	"sluice.io/sluice/worker/source/rowdiff"
)

const (
	// firstRepairOrdinal ranks the events of a repair above any others that have the commit of its cut.
	firstRepairOrdinal = 1 << 40
	// changedKeyBits is the size of a keyFilter. With a million keys, it takes about 1 % of all others for one of them.
	changedKeyBits = 1 << 24
)

// needsCopyError is the reason why a table cannot be repaired by difference.
type needsCopyError string

func (e needsCopyError) Error() string { return string(e) }

// RepairRows compares a table, named SCHEMA.TABLE, with each of its silver tables, and sends an event for each row that differs. It
// reads from one cut for at most timeout. The result has Busy even if there is an error.
func (s *Source) RepairRows(ctx context.Context, name string, sinks []Silver, timeout time.Duration) (result capture.Repair, err error) {
	select {
	case s.repairing <- struct{}{}:
		defer func() { <-s.repairing }()
	case <-ctx.Done():
		return result, ctx.Err()
	}

	var first *repairCut
	for _, to := range sinks {
		v := &verification{Source: s, Silver: to, name: name, attempts: backgroundAttempts, readTimeout: timeout}
		v.patch = &patch{verification: v, onlySink: len(sinks) == 1}
		err := v.patch.apply(ctx, &result)
		if err != nil || result.Obstacle != "" {
			return result, err
		}
		if first == nil {
			first = v.patch.at
		}
	}

	if first == nil {
		return result, class.Invalidf("no connector merges table %s into a silver table", name)
	}
	return result, s.ask(ctx, func(ctx context.Context, r *session) error {
		r.endRepair(first)
		return r.checkpoint(ctx)
	})
}

// apply repairs one silver table, and adds the outcome to result.
func (p *patch) apply(ctx context.Context, result *capture.Repair) error {
	defer p.close()

	found, err := p.run(ctx)
	if err == nil {
		err = p.sendDeletes(ctx)
	}
	if err == nil && p.doubtful {
		err = needsCopyError("the missing rows cannot be told from erased ones")
	}

	result.Busy += p.busy
	result.Sent += p.sent
	result.Erased += p.erased
	_, needsCopy := errors.AsType[needsCopyError](err)
	if !needsCopy && !errors.Is(err, rowdiff.ErrReadTimeout) {
		if result.Found.Equal() {
			result.Found = found
		}
		return err
	}

	result.Obstacle = err.Error()
	result.Found = found
	result.Found.Partial = !p.counted
	if p.counted && found.Missing == 0 {
		return nil
	}
	result.Found.MayBeErased, err = bans.HasErasures(ctx, p.Lake, p.topic)
	return err
}

// repairCut is what a session knows about the cut of a repair. Only the session's goroutine changes it.
type repairCut struct {
	table  *table
	commit uint64 // of the events
	made   time.Time

	// These describe the table and the log at the cut.
	log        uint64
	orders     int
	suspicions int
	suspected  bool
	layout     capture.Layout

	// changed has the keys that the log has changed since.
	changed   keyFilter
	truncated bool
	// ordinal is that of the last event, or 0.
	ordinal uint64
}

// beginRepair starts to note the changes that follow a cut. The log must have been sent exactly up to it.
func (r *session) beginRepair(t *table, cut capture.Cut) *repairCut {
	r.repair = &repairCut{
		table:      t,
		commit:     cut.Commit() - 1,
		made:       time.Now(),
		log:        r.head.Log,
		orders:     t.orders,
		suspicions: t.suspicions,
		suspected:  t.Suspect.Reason != "",
		layout:     t.Layout,
		changed:    keyFilter{seed: maphash.MakeSeed()},
	}
	return r.repair
}

// note takes a change of the table from the log.
func (c *repairCut) note(ev *capture.Event) {
	c.truncated = c.truncated || ev.Kind == capture.Truncate
	c.changed.add(ev.Table, ev.Before)
	c.changed.add(ev.Table, ev.After)
}

// mayRepair reports whether the differences at a cut are still those of its table, apart from the rows that have changed since.
func (r *session) mayRepair(ctx context.Context, c *repairCut, shape *capture.Table) bool {
	t := c.table
	sameTable := !t.Gone && t.orders == c.orders && t.Layout == c.layout && !c.truncated
	return r.repair == c && r.head.Log == c.log && sameTable && !r.withholds(ctx, shape)
}

// sendRepairs sends some events of a repair that has at most total, and returns how many of them it has sent.
func (r *session) sendRepairs(ctx context.Context, c *repairCut, events []capture.Event, total int64) (sent int64, err error) {
	t := c.table
	if err := r.awaitRelease(ctx, t); err != nil {
		return 0, err
	}

	if c.ordinal == 0 { // the log may stand still, so a later repair or copy must know that these positions are taken
		c.ordinal = firstRepairOrdinal + t.Repaired
		t.Repaired += uint64(total)
		t.To = max(t.To, c.commit)
		r.dirty[t.id] = true
		if err := r.checkpoint(ctx); err != nil {
			return 0, err
		}
	}

	r.unsaved = true
	for i := range events {
		ev := &events[i]
		// Law 3. The newer event nearly always makes the row right, but it may omit a value, or be that of another key.
		if c.changed.mayHave(ev.Table, ev.Before) || c.changed.mayHave(ev.Table, ev.After) {
			r.suspect(t, "rows changed while they were being repaired", false)
			continue
		}

		c.ordinal++
		ev.Commit = c.commit
		ev.Ordinal = c.ordinal
		messages, err := r.out.encoder.Change(t.Topic, ev)
		if err != nil {
			return sent, err
		}
		if ev.After != nil {
			r.noteLosses(t, ev.After.Losses)
		}
		if err := r.out.send(ctx, t.Topic, t.Generation, messages); err != nil {
			return sent, err
		}
		sent++
	}

	return sent, nil
}

// endRepair drops the suspicions that are older than the cut of a complete repair.
func (r *session) endRepair(c *repairCut) {
	r.repair = nil
	t := c.table
	if r.tables[t.id] != t || t.Suspect.Reason == "" { // the events of an earlier session may be lost
		return
	}

	if t.suspicions == c.suspicions {
		t.Suspect = suspicion{}
	} else {
		t.Suspect.SinceMs = c.made.UnixMilli()
	}

	r.dirty[t.id] = true
}

// hashKey returns the hash of a row's key in the database.
func hashKey(seed maphash.Seed, shape *capture.Table, row *capture.Row) uint64 {
	var h maphash.Hash
	h.SetSeed(seed)
	for _, i := range shape.Key {
		_, _ = h.Write(row.Value(i)) // it cannot fail
		_ = h.WriteByte(',')
	}
	return h.Sum64()
}

// keyFilter is a Bloom filter of the keys of rows. It ignores nil rows and tables without a key.
type keyFilter struct {
	seed maphash.Seed
	bits []byte
}

func (f *keyFilter) places(shape *capture.Table, row *capture.Row) [2]uint64 {
	hash := hashKey(f.seed, shape, row)
	return [2]uint64{hash % changedKeyBits, hash >> 32 % changedKeyBits}
}

func (f *keyFilter) add(shape *capture.Table, row *capture.Row) {
	if row == nil || len(shape.Key) == 0 {
		return
	}
	if f.bits == nil {
		f.bits = make([]byte, changedKeyBits/8)
	}
	for _, bit := range f.places(shape, row) {
		f.bits[bit/8] |= 1 << (bit % 8)
	}
}

func (f *keyFilter) mayHave(shape *capture.Table, row *capture.Row) bool {
	if row == nil || f.bits == nil {
		return false
	}
	for _, bit := range f.places(shape, row) {
		if f.bits[bit/8]&(1<<(bit%8)) == 0 {
			return false
		}
	}
	return true
}
