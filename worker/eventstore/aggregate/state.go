package aggregate

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc/events"
	"sluice.io/sluice/connectors/eventmodel"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/text/redact"
	"sluice.io/sluice/worker/eventstore/aggregate/snapshotstore"
	"sluice.io/sluice/worker/privacy/eventkeys"
)

// aggregate is what the owner knows of an aggregate: its state, the offsets of its events, and the results of its last
// commands.
type aggregate struct {
	eventmodel.Aggregate
	base int64   // the snapshot has the events up to this version
	at   []int64 // offsets of the newer events; that of version v is at[v-base-1]
	last int64   // offset of the last event
	did  []snapshotstore.Did
	// part reports that there is more in the snapshot, or that a key was missing. The row and the time of the first event are not known,
	// and only the last commands are.
	part  bool
	used  bool // used since the last search for aggregates to drop
	bytes int64
}

// Memory limits the aggregates of a node. Each partition has the same share, and the rest of its aggregates is on its
// snapshot.
type Memory struct {
	limit  int64
	owners atomic.Int64
}

// NewMemory returns a Memory of some bytes.
func NewMemory(limit int64) *Memory { return &Memory{limit: limit} }

// leastShare is the least that a partition may use, however many there are.
const leastShare = 1 << 20

func (m *Memory) share() int64 {
	return max(m.limit/max(m.owners.Load(), 1), min(m.limit, leastShare))
}

// state is what the owner knows of its partition up to the offset next: the aggregates in memory, and those in the snapshot.
type state struct {
	model  *eventmodel.Model
	place  func(aggregateType, id string) (int32, error) // nil: all are here
	next   int64
	set    *snapshotstore.Set // nil: the snapshot was not looked at yet
	all    map[string]*aggregate
	bytes  int64 // approximate size of everything
	memory *Memory
	// fresh are the keys of aggregates with events that are neither in the snapshot nor being written there. behind is the
	// number of these events.
	fresh  []string
	behind int
	moving int // aggregates that are being put there
	// open decrypts an event. erased has the aggregates whose personal data was erased, but whose keys may still exist.
	open    func(*eventmodel.Event) error
	erased  []string
	keyless int // aggregates whose key was missing during the current take-over
	// doubts are commands for which it is not known whether they were written. What is found of them is recorded.
	doubts map[eventmodel.CommandID]snapshotstore.Did
	// recent are the last commands of the partition. An aggregate remembers only eight, and a node that has lost the
	// answer repeats the request within moments.
	recent map[eventmodel.CommandID]snapshotstore.Did
	order  []eventmodel.CommandID // of recent, as a ring
	oldest int
	// receipts are those that are not in the snapshot yet, by the id of the command and by its claim.
	receipts map[eventmodel.CommandID]receipt
}

func newState(m *eventmodel.Model, place func(aggregateType, id string) (int32, error), memory *Memory,
	open func(*eventmodel.Event) error) *state {
	memory.owners.Add(1)
	return &state{
		model:    m,
		place:    place,
		memory:   memory,
		open:     open,
		all:      map[string]*aggregate{},
		doubts:   map[eventmodel.CommandID]snapshotstore.Did{},
		recent:   map[eventmodel.CommandID]snapshotstore.Did{},
		receipts: map[eventmodel.CommandID]receipt{},
	}
}

// release returns the share of a state that is no longer used.
func (s *state) release() { s.memory.owners.Add(-1) }

// begin starts with what is in the snapshot.
func (s *state) begin(set *snapshotstore.Set) {
	s.set, s.next = set, set.Upto
	for _, d := range set.Recent {
		s.remember(d)
	}
}

// found is what the snapshot has of an aggregate, for a request that needs it.
type found struct {
	*aggregate
	set *snapshotstore.Set
	was int64 // its version in memory, or 0
}

// get returns an aggregate, which may have no events yet, or nil if it has to be looked up first.
func (s *state) get(kind, id string, f *found) *aggregate {
	key := eventmodel.Key(kind, id)
	a := s.all[key]
	switch {
	case a != nil && !a.part:
		a.used = true
		return a
	case f != nil && f.set == s.set && ((a == nil && f.was == 0) || (a != nil && f.was == a.Version)):
		if f.Version > 0 {
			s.put(key, f.aggregate)
		}
		return f.aggregate
	case a == nil && !s.set.Has(key):
		return &aggregate{Type: kind, ID: id}
	}

	return nil
}

// unknown asks for the aggregate of a request to be found.
func (s *state) unknown(r *request) reply {
	a := reply{Type: r.Type, ID: r.ID, find: true}
	if part := s.all[eventmodel.Key(r.Type, r.ID)]; part != nil {
		a.aggregate = *part
	}
	return a
}

func (s *state) put(key string, a *aggregate) {
	if old := s.all[key]; old != nil {
		s.bytes -= old.bytes
	}
	a.bytes, a.used = 0, true
	s.all[key] = a
	s.weigh(key, a)
}

// aggregateBytes is the size of an aggregate without its variable parts.
const aggregateBytes = 400

func (s *state) weigh(key string, a *aggregate) {
	n := int64(aggregateBytes + 2*len(key) + 8*cap(a.at) + 32*len(a.did) + 16*len(a.Seen))
	for i := range a.Row.Values {
		n += 64 + int64(len(a.Row.Values[i].Str))
	}
	s.bytes += n - a.bytes
	a.bytes = n
}

// decode is eventmodel.Decode, in a tenth of the time for most records. It copies, so that an aggregate keeps no whole fetch in memory.
func decode(r connectors.Record) (*eventmodel.Event, error) {
	r.Value = slices.Clone(r.Value)
	if e, standing, err := events.Read(&r); err == nil && standing == events.Valid {
		e.AggregateType = strings.Clone(e.AggregateType)
		return e, nil
	}
	return eventmodel.Decode(r.Value)
}

// read applies a record that another owner or an earlier process of this node has written. Barriers and void records
// have no effect.
func (s *state) read(r *connectors.Record) error {
	if (r.Key == nil && r.Value == nil) || !kafka.Valid(r) {
		return nil
	}
	wrong := func(err error) error {
		return fmt.Errorf("%s-%d at offset %d has a record that the event store did not write: %w; only Sluice may write to the topic of an "+
			"event store", r.Topic, r.Partition, r.Offset, err)
	}

	e, err := decode(*r)
	if err != nil {
		return wrong(redact.Errorf("it is not an event: %w", redact.Value(err)))
	}

	header, _ := r.Header(eventmodel.HeaderSeen)
	seen, err := eventmodel.DecodeSeen(header)
	if err != nil {
		return wrong(err)
	}
	if len(seen) == 0 {
		return wrong(fmt.Errorf("header %s is missing", eventmodel.HeaderSeen))
	}

	key := eventmodel.Key(e.AggregateType, e.AggregateID)
	if s.place != nil {
		if p, err := s.place(e.AggregateType, e.AggregateID); err != nil || p != r.Partition {
			return redact.Errorf("%s-%d has events of %s, which belong in another partition: set events.partitions and events.route to what they "+
				"were when the first event was written",
				r.Topic, r.Partition, redact.Value(key))
		}
	}

	a := s.all[key]
	if a == nil {
		a = &aggregate{Type: e.AggregateType, ID: e.AggregateID}
		if e.Version > 1 && s.set.Has(key) {
			a.Version, a.base, a.part = e.Version-1, e.Version-1, true
		}
	}

	if e.Version != a.Version+1 {
		return wrong(redact.Errorf("event %d of %s follows event %d", e.Version, redact.Value(key), a.Version))
	}

	if !a.part {
		switch err := s.open(e); {
		case errors.Is(err, eventkeys.ErrMissing): // Only the requests for this aggregate fail, and each of them looks for the key again.
			a.part = true
			s.keyless++
		case err != nil:
			return err
		}
	}

	after := a.Aggregate
	if a.part {
		after.Version, after.LastAt = e.Version, e.CreatedAt
		if s.model.Erases(e) {
			after.ErasedAt = e.CreatedAt
		}
	} else {
		after, err = s.model.Evolve(a.Aggregate, e)
		if err != nil {
			return redact.Errorf("%s-%d at offset %d: %w", r.Topic, r.Partition, r.Offset, redact.Value(err))
		}
	}

	after.Seen = seen
	s.all[key] = a
	s.note(after, seen[len(seen)-1], []int64{r.Offset})
	header, _ = r.Header(eventmodel.HeaderAsked)
	if asked, ok := decodeAsked(header); ok {
		s.receive(a, asked.claim)
	}
	return nil
}

// note records the events of a command at their offsets, and the aggregate after them.
func (s *state) note(after eventmodel.Aggregate, id eventmodel.CommandID, offsets []int64) {
	key := eventmodel.Key(after.Type, after.ID)
	a := s.all[key]
	if a == nil {
		a = &aggregate{}
		s.all[key] = a
	}
	if len(a.at) == 0 {
		s.fresh = append(s.fresh, key)
	}

	s.behind += len(offsets)
	a.Aggregate, a.used = after, true
	a.at, a.last = append(a.at, offsets...), offsets[len(offsets)-1]
	a.did = snapshotstore.Follow(a.did, snapshotstore.Did{ID: id, First: after.Version - int64(len(offsets)) + 1, N: int64(len(offsets))})
	did := a.did[len(a.did)-1] // all events of the command, which may have been read one by one
	s.weigh(key, a)
	if !after.ErasedAt.IsZero() && after.ErasedAt.Equal(after.LastAt) {
		s.erased = append(s.erased, key)
	}
	s.remember(did)
}

// mostRecent limits the commands that are remembered for a partition.
const mostRecent = 4096

func (s *state) remember(did snapshotstore.Did) {
	id := eventmodel.CommandID(did.ID)
	if _, in := s.doubts[id]; in {
		s.doubts[id] = did
	}
	_, again := s.recent[id]
	s.recent[id] = did

	switch {
	case again: // one more event of it
	case len(s.order) < mostRecent:
		s.order = append(s.order, id)
	default:
		delete(s.recent, s.order[s.oldest])
		s.order[s.oldest] = id
		s.oldest = (s.oldest + 1) % mostRecent
	}
}

// lately returns recent, the oldest first.
func (s *state) lately() []snapshotstore.Did {
	out := make([]snapshotstore.Did, 0, len(s.order))
	for i := range s.order {
		out = append(out, s.recent[s.order[(s.oldest+i)%len(s.order)]])
	}
	return out
}

// settle ends the uncertainty about a request that is answered. It stores what the log has shown of it with the
// request, since the request may be sent again when the aggregate and the partition have forgotten it.
func (s *state) settle(r *request) {
	if did, in := s.doubts[r.command.ID]; in {
		r.did = did
		delete(s.doubts, r.command.ID)
	}
}

// done returns what a request did to its aggregate, if that is known.
func (s *state) done(a *aggregate, r *request) (snapshotstore.Did, bool) {
	id := r.command.ID
	if r.did.N > 0 {
		return r.did, true
	}
	if i := slices.IndexFunc(a.did, func(d snapshotstore.Did) bool { return d.ID == id }); i >= 0 {
		return a.did[i], true
	}
	if d := s.doubts[id]; d.N > 0 {
		return d, true
	}
	if d := s.receipts[id]; d.ID == id {
		return d.Did, true
	}

	d, ok := s.recent[id]
	return d, ok
}

// crowded reports whether the aggregates need more than their share, and full whether there is no room for another one.
func (s *state) crowded() bool { return s.bytes > s.memory.share() }
func (s *state) full() bool    { return s.bytes > 2*s.memory.share() }

// shrink drops aggregates that are in the snapshot and were not used recently, until there is some room.
func (s *state) shrink() {
	enough := s.memory.share() / 8 * 7
	for range 2 {
		if len(s.all) < 2*(len(s.fresh)+s.moving) {
			return // most are not in the snapshot yet
		}

		for key, a := range s.all {
			if s.bytes <= enough {
				return
			}

			switch {
			case len(a.at) > 0:
			case a.used:
				a.used = false
			default:
				s.bytes -= a.bytes
				delete(s.all, key)
			}
		}
	}
}

// timeOf converts microseconds to a time; 0 is the zero time.
func timeOf(us int64) time.Time {
	if us == 0 {
		return time.Time{}
	}
	return time.UnixMicro(us).UTC()
}
