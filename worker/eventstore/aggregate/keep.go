package aggregate

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"sluice.io/sluice/connectors/eventmodel"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/sys/guard"
	"sluice.io/sluice/internal/text/redact"
	"sluice.io/sluice/worker/eventstore/aggregate/snapshotstore"
)

// farBehind is the number of events that may be missing from the snapshot while a long log is read. It is more than a client
// would wait for.
const farBehind = 500_000

// Figures returns how many events this owner has written, and how many records it has to read before it can decide.
func (p *Partition) Figures() (written, left int64) { return p.written.Load(), p.left.Load() }

// portion are aggregates on their way to the snapshot, as they were at an offset.
type portion struct {
	from     *snapshotstore.Set
	upto     int64
	list     []aggregate
	recent   []snapshotstore.Did
	receipts map[eventmodel.CommandID]receipt
	isLast   bool // the next owner waits for it

	set *snapshotstore.Set // the result
	err error
}

// portion returns what is not in the snapshot.
func (s *state) portion() *portion {
	out := &portion{from: s.set, upto: s.next, list: make([]aggregate, len(s.fresh)), recent: s.lately(), receipts: maps.Clone(s.receipts)}
	for i, key := range s.fresh {
		out.list[i] = *s.all[key]
	}
	s.moving, s.fresh, s.behind = len(s.fresh), nil, 0
	return out
}

// kept handles the result of saving a portion.
func (s *state) kept(p *portion) {
	s.moving = 0
	if p.err == nil {
		s.set = p.set
		s.snapshotted(p.receipts)
	}

	for i := range p.list {
		was := &p.list[i]
		key := eventmodel.Key(was.Type, was.ID)
		a := s.all[key]
		if p.err == nil {
			a.base, a.at = was.Version, slices.Clone(a.at[len(was.at):])
			s.weigh(key, a)
		}
		if len(a.at) > 0 {
			s.fresh = append(s.fresh, key)
			s.behind += len(a.at)
		}
	}
}

// save adds a portion to the snapshot.
func (p *Partition) save(ctx context.Context, x *portion) {
	entries := make([]*snapshotstore.Entry, len(x.list))
	for i := range x.list {
		if ctx.Err() != nil { // Looking up a key of personal data may wait for the broker, and ignores ctx.
			x.err = ctx.Err()
			return
		}

		a := &x.list[i]
		e := &snapshotstore.Entry{
			Key:     eventmodel.Key(a.Type, a.ID),
			Version: a.Version,
			Last:    a.LastAt.UnixMicro(),
			Did:     a.did,
			RowAt:   snapshotstore.Unknown,
			Places:  snapshotstore.PlacesOf(a.at),
		}

		if !a.part {
			e.First = a.FirstAt.UnixMicro()
			e.RowAt = a.Version
			e.Model = p.o.Model.Hash(a.Type)
			e.Row, x.err = p.keepRow(&a.Aggregate)
			if x.err != nil {
				return
			}
		}

		entries[i] = e
	}

	for id, r := range x.receipts {
		entries = append(entries, snapshotstore.Receipt(id, r.Did, r.until))
	}

	save := p.o.Snapshots.Save
	if x.isLast {
		save = p.o.Snapshots.SaveQuickly
	}
	x.set, x.err = save(ctx, x.from, entries, x.upto, x.recent)
	if errors.Is(x.err, snapshotstore.ErrDamaged) { // it would always fail
		p.lost(x.from, x.err)
	}
}

// tidy ensures that the snapshot lacks few events and that there is room in memory. The snapshot is written while the loop
// continues.
func (p *Partition) tidy(ctx context.Context) {
	select {
	case x := <-p.saved:
		p.keep(x)
	default:
	}

	p.tryBury(ctx)
	s := p.state
	if !p.saving && len(s.fresh) > 0 && len(s.erased) == 0 && (s.behind >= p.o.Behind || s.crowded()) && time.Now().After(p.notBefore) {
		p.saving = true
		x := s.portion()
		p.helpers.Go(func() {
			if err := guard.Do(func() error { p.save(ctx, x); return nil }); err != nil {
				x.err = err
			}
			p.saved <- x // there is room, since only one is in progress at a time
		})
	}

	if s.crowded() {
		s.shrink()
	}
}

// keep handles a portion that was saved, or could not be.
func (p *Partition) keep(x *portion) {
	p.saving = false
	p.state.kept(x)
	if x.err != nil {
		p.notBefore = time.Now().Add(5 * time.Second)
		p.o.Logger.Warn("cannot save the aggregate state; retrying, and until then the next owner has to read more events",
			"error", x.err)
	}
}

// An owner that stops saves its aggregates if the next one would have to read handOverFrom events. It tries that for handOverTimeout.
const handOverFrom = 2000

var handOverTimeout = time.Second

// handOver spares the next owner the reading of the log. ctx has ended.
func (p *Partition) handOver(ctx context.Context) {
	s := p.state
	if p.saving {
		s.kept(<-p.saved)
	}
	if !p.taken || s.behind < handOverFrom || len(s.erased) > 0 {
		return
	}

	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), handOverTimeout)
	defer cancel()

	x := s.portion()
	x.isLast = true
	p.save(ctx, x)
	if x.err != nil {
		p.o.Logger.Info("the aggregate state was not saved, so the next owner has to read more events", "error", x.err)
	}
}

// catchUp is like tidy, while a log is read, and waits for the result. So do all commands, and therefore it saves only when it must.
func (p *Partition) catchUp(ctx context.Context) error {
	if p.saving {
		p.keep(<-p.saved)
	}
	s := p.state
	hasRoomForCommands := s.bytes <= s.memory.share()*3/2
	if s.behind < farBehind && hasRoomForCommands {
		return nil
	}

	if len(s.fresh) > 0 {
		if err := p.bury(ctx); err != nil { // readers of the log after the snapshot's offset do not see that it must be done
			p.owed = p.bury
			return err
		}

		x := s.portion()
		p.save(ctx, x)
		s.kept(x)
		if x.err != nil {
			return x.err
		}
	}

	s.shrink()
	return nil
}

// turn waits for one of the places, which limit the concurrent work of the same kind.
func turn(ctx context.Context, places chan struct{}) (done func(), err error) {
	select {
	case places <- struct{}{}:
		return func() { <-places }, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// find completes what the loop knows of an aggregate only in part or not at all. Callers use it, so that the loop does
// not wait.
func (p *Partition) find(ctx context.Context, known *aggregate, set *snapshotstore.Set) (*found, error) {
	done, err := turn(ctx, p.finds)
	if err != nil {
		return nil, err
	}
	defer done()

	key := eventmodel.Key(known.Type, known.ID)
	old, err := set.Get(ctx, key)
	if err != nil {
		return nil, err
	}
	a := *known
	a.part, a.at = false, slices.Clone(known.at)
	state := eventmodel.Aggregate{Type: a.Type, ID: a.ID}

	if old != nil {
		switch {
		case a.Version == 0:
			a.Version, a.base, a.last = old.Version, old.Version, old.Places.Last
		case old.Version != a.base:
			return nil, redact.Errorf("%w: %s is at version %d there, and its events continue after version %d", snapshotstore.ErrDamaged,
				redact.Value(key), old.Version, a.base)
		}

		a.did = snapshotstore.Follow(old.Did, a.did...)
		if old.RowAt > 0 && old.Model == p.o.Model.Hash(a.Type) {
			there, err := p.keptRow(&state, old.Row)
			if err != nil {
				return nil, err
			}
			if there {
				state.Version = old.RowAt
				state.FirstAt = timeOf(old.First)
				state.LastAt = timeOf(old.Last)
			}
		}
	}

	if state.Version < a.Version { // the model has changed, or there are newer events
		offsets, err := p.places(ctx, &a, set, state.Version+1, a.Version+1)
		if err == nil {
			err = p.read(ctx, &a, state.Version+1, offsets, func(e *eventmodel.Event) (more bool, err error) {
				state, err = p.o.Model.Evolve(state, e)
				return true, err
			})
		}

		if err != nil {
			return nil, err
		}
	}

	a.Aggregate = state
	for _, d := range a.did {
		a.Seen = append(a.Seen, d.ID)
	}
	return &found{&a, set, known.Version}, nil
}

// lost tells the loop that a Set cannot be read.
func (p *Partition) lost(set *snapshotstore.Set, err error) {
	if errors.Is(err, snapshotstore.ErrDamaged) || errors.Is(err, objstore.ErrNotFound) {
		select {
		case p.broken <- broken{set, err}:
		default:
		}
	}
}

// broken is a Set that cannot be read.
type broken struct {
	set *snapshotstore.Set
	err error
}

// places returns the offsets of an aggregate's events for the versions in [from, to).
func (p *Partition) places(ctx context.Context, a *aggregate, set *snapshotstore.Set, from, to int64) ([]int64, error) {
	from, to = max(from, 1), min(to, a.Version+1)
	if from >= to {
		return nil, nil
	}
	var out []int64

	if from <= a.base {
		var err error
		out, err = set.Places(ctx, eventmodel.Key(a.Type, a.ID), from, min(to, a.base+1))
		if err != nil {
			return nil, err
		}
	}

	if to > a.base+1 {
		out = append(out, a.at[max(from-a.base-1, 0):to-a.base-1]...)
	}
	if int64(len(out)) != to-from {
		return nil, redact.Errorf("%w: for %s it has %d positions for versions %d to %d", snapshotstore.ErrDamaged,
			redact.Value(eventmodel.Key(a.Type, a.ID)), len(out),
			from, to-1)
	}
	return out, nil
}
