package eventkeys

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/eventmodel"
	"sluice.io/sluice/connectors/kafka"
)

// Options configure a Ring.
type Options struct {
	Topic string
	// Masters encrypt the keys. New ones are encrypted with the first master key; the others may have encrypted
	// existing ones.
	Masters []string
	// Client returns a client whose writes are acknowledged by all replicas, and a function that releases it.
	Client func(ctx context.Context) (*kafka.Client, func(), error)
	Logger *slog.Logger
}

// Ring has the keys of an event store. It implements eventmodel.Keys, and may be used by several goroutines.
type Ring struct {
	o         Options
	masters   []master
	refreshed atomic.Int64 // when the topic was looked at last, in ns
	missed    atomic.Bool

	tidying sync.Mutex // held while keys are encrypted again, and locked before topic
	topic   sync.Mutex // held while new records are read, or keys deleted
	client  *kafka.Client
	release func()
	idle    *time.Timer
	next    map[int32]int64 // by partition: the offset of the first record that was not read

	mu   sync.RWMutex // held for moments
	all  map[name]entry
	more map[name][]entry // if overlapping owners have created several
	old  int              // keys that not the first master key has encrypted
	// late has the names of records with keys that exist despite a gravestone. They must be deleted.
	late   map[string]bool
	stones int // number of gravestones
}

// name is of an aggregate: half of a hash, which is short and has no twin.
type name [16]byte

func nameOf(aggregate string) name {
	sum := sha256.Sum256([]byte(aggregate))
	return name(sum[:16])
}

// entry is a key, or a gravestone, whose id is zero.
type entry struct {
	id      eventmodel.KeyID
	key     [eventmodel.KeySize]byte
	foreign bool // no master key that is configured has encrypted it
}

var _ eventmodel.Keys = (*Ring)(nil)

// New returns a Ring. Its first user waits until the topic has been read. Close releases its resources.
func New(o Options) *Ring {
	r := &Ring{o: o, all: map[name]entry{}, more: map[name][]entry{}, late: map[string]bool{}, next: map[int32]int64{}}
	if r.o.Logger == nil {
		r.o.Logger = slog.New(slog.DiscardHandler)
	}
	for _, text := range o.Masters {
		r.masters = append(r.masters, masterOf(text))
	}
	return r
}

const (
	// lookEvery is the maximum time after which changes by other nodes are noticed.
	lookEvery = time.Second
	// afterFailure is how long callers skip waiting for a broker after such a poll has failed.
	afterFailure = 15 * time.Second
	// brokerTimeout is the timeout for the broker, and longReading the timeout for reading all keys.
	brokerTimeout, longReading = 5 * time.Second, 5 * time.Minute
	// idleTime is the time without use after which the keys are removed from memory.
	idleTime = 10 * time.Minute
)

// Configured reports whether there is a master key. Without one there is no personal data. A nil Ring has none.
func (r *Ring) Configured() bool { return r != nil && len(r.masters) > 0 }

// Close drops the keys from memory. Who asks for one then has them read again.
func (r *Ring) Close() {
	r.topic.Lock()
	defer r.topic.Unlock()
	if r.client == nil {
		return
	}
	r.idle.Stop()
	r.release()
	r.client = nil
	r.forget()
}

func (r *Ring) forget() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.next, r.old, r.stones = map[int32]int64{}, 0, 0
	r.late = map[string]bool{}
	r.all = map[name]entry{}
	r.more = map[name][]entry{}
	r.refreshed.Store(0)
}

// connect opens the client if necessary. The caller holds the lock of the topic.
func (r *Ring) connect(ctx context.Context) (err error) {
	if r.client != nil {
		r.idle.Reset(idleTime)
		return nil
	}
	if len(r.masters) == 0 {
		return errors.New("events.personal.secret is missing; it encrypts the keys of personal data")
	}

	r.client, r.release, err = r.o.Client(ctx)
	if err != nil {
		r.client = nil
		return err
	}
	r.idle = time.AfterFunc(idleTime, r.Close)
	return nil
}

// Look reads new records of the topic.
func (r *Ring) Look(ctx context.Context) error {
	r.topic.Lock()
	defer r.topic.Unlock()
	return r.refresh(ctx)
}

func (r *Ring) refresh(ctx context.Context) error {
	fail := func(err error) error {
		return fmt.Errorf("read the keys of personal data in topic %s: %w", r.o.Topic, err)
	}
	if err := r.connect(ctx); err != nil {
		return fail(err)
	}

	at := time.Now().UnixNano()
	ends, err := r.client.AllOffsets(ctx, r.o.Topic)
	if err != nil {
		return fail(err)
	}

	for p, next := range r.next {
		if ends[p].End < next {
			r.o.Logger.Warn("the topic with the keys of personal data was recreated, or has lost records; reading it again", "topic", r.o.Topic)
			r.forget()
			break
		}
	}

	for p, end := range ends { // in any order: a gravestone counts whether it is read before its keys or after them
		err := r.read(ctx, r.client, p, max(r.next[p], end.Start), end.End, func(records []connectors.Record) error {
			r.mu.Lock()
			defer r.mu.Unlock()
			for i := range records {
				if err := r.take(&records[i]); err != nil {
					return fmt.Errorf("partition %d, offset %d: %w", p, records[i].Offset, err)
				}
				r.next[p] = records[i].Offset + 1
			}
			return nil
		})
		if err != nil {
			return fail(err)
		}
		r.next[p] = end.End
	}

	r.refreshed.Store(at)
	return nil
}

// read passes on the records in [from, to) of a partition.
func (r *Ring) read(ctx context.Context, c *kafka.Client, partition int32, from, to int64, each func([]connectors.Record) error) error {
	if from >= to {
		return nil
	}
	past := c.Past(r.o.Topic, partition)
	defer past.Close()
	return past.Read(ctx, from, to, each)
}

// take adds a record. The caller holds mu.
func (r *Ring) take(rec *connectors.Record) error {
	aggregate, id, err := parseRecordKey(rec.Key)
	if err != nil {
		return err
	}

	of := nameOf(aggregate)
	now, known := r.all[of]
	switch {
	case rec.Value == nil:
		delete(r.late, string(rec.Key))
		r.remove(of, id)
	case id == eventmodel.KeyID{}:
		r.bury(aggregate, of)
	case known && now.id == eventmodel.KeyID{}:
		r.late[string(rec.Key)] = true
	default:
		key, old, err := unwrap(r.masters, string(rec.Key), rec.Value)
		if err != nil && !errors.Is(err, errMaster) {
			return err
		}
		if old {
			r.old++
		}

		e := entry{id: id, foreign: err != nil}
		copy(e.key[:], key)
		r.put(of, e)
	}

	return nil
}

// put notes a key. What is known of one stays where it comes again and cannot be decrypted: another node has a newer master key already.
func (r *Ring) put(of name, e entry) {
	now, known := r.all[of]
	if !known || now.id == e.id {
		if !known || !e.foreign {
			r.all[of] = e
		}
		return
	}

	for i := range r.more[of] {
		if r.more[of][i].id == e.id {
			if !e.foreign {
				r.more[of][i] = e
			}
			return
		}
	}
	r.more[of] = append(r.more[of], e)
}

func (r *Ring) remove(of name, id eventmodel.KeyID) {
	others := r.more[of]
	if now := r.all[of]; now.id == id && id != (eventmodel.KeyID{}) {
		delete(r.all, of)
		if len(others) > 0 {
			r.all[of], r.more[of] = others[0], others[1:]
		}
		return
	}

	for i := range others {
		if others[i].id == id {
			r.more[of] = append(others[:i:i], others[i+1:]...)
			return
		}
	}
}

// fresh reads new records if the last time was a while ago. If that fails the known ones remain valid.
func (r *Ring) fresh() {
	now, at := time.Now().UnixNano(), r.refreshed.Load()
	if at == 0 || now-at < int64(lookEvery) || !r.topic.TryLock() {
		return // callers that miss a key read the topic themselves; and one read at a time is enough
	}
	defer r.topic.Unlock()

	if !r.refreshed.CompareAndSwap(at, now) {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), brokerTimeout)
	defer cancel()
	if err := r.refresh(ctx); err != nil {
		r.refreshed.CompareAndSwap(now, now+int64(afterFailure))
		r.o.Logger.Warn("cannot check whether personal data has been erased recently", "error", err)
	}
}

// get returns a key of an aggregate; the zero id asks for any.
func (r *Ring) get(of name, id eventmodel.KeyID) (e entry, known bool) {
	r.mu.RLock()
	defer r.mu.RUnlock()

	e, known = r.all[of]
	if !known || e.id == id || e.id == (eventmodel.KeyID{}) || id == (eventmodel.KeyID{}) {
		return e, known
	}
	for _, e := range r.more[of] {
		if e.id == id {
			return e, true
		}
	}

	return entry{}, false
}

// find is get, after reading the topic if necessary.
func (r *Ring) find(aggregate string, id eventmodel.KeyID) (entry, bool, error) {
	r.fresh()
	of := nameOf(aggregate)
	if r.refreshed.Load() > 0 { // otherwise a key may be known, and its gravestone not yet
		if e, known := r.get(of, id); known || (id == (eventmodel.KeyID{}) && r.refreshed.Load() > 0) {
			return e, known, nil
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), longReading)
	defer cancel()

	if err := r.Look(ctx); err != nil {
		return entry{}, false, err
	}
	e, known := r.get(of, id)
	return e, known, nil
}

// ErrMissing means that the topic has neither a key nor its gravestone. The key may still be restored, so it never counts as erased.
var ErrMissing = errors.New("no erasure of the personal data is recorded")

// Key implements eventmodel.Keys.
func (r *Ring) Key(aggregate string, id eventmodel.KeyID) ([]byte, error) {
	e, known, err := r.find(aggregate, id)
	switch {
	case err != nil:
		return nil, err
	case !known:
		r.missed.Store(true)
		return nil, fmt.Errorf("topic %s no longer has key %s, and %w: was the topic emptied or recreated? Restore its records, "+
			"or erase that aggregate's personal data with `sluice events erase` if no backup has the key",
			r.o.Topic, recordKey(aggregate, id), ErrMissing)
	case e.id == eventmodel.KeyID{}:
		return nil, eventmodel.ErrErased
	case e.foreign:
		return nil, fmt.Errorf("key %s: %w; append the previous master key after a comma", recordKey(aggregate, id), errMaster)
	}

	return e.key[:], nil
}

// HasMissed reports whether Key has ever returned ErrMissing.
func (r *Ring) HasMissed() bool { return r.missed.Load() }

// Erased implements eventmodel.Keys.
func (r *Ring) Erased(aggregate string) (bool, error) {
	e, known, err := r.find(aggregate, eventmodel.KeyID{})
	return known && e.id == eventmodel.KeyID{}, err
}

// Count returns for how many aggregates a key was read that the master keys can decrypt, and for how many one that they cannot.
func (r *Ring) Count() (readable, foreign int) {
	r.mu.RLock()
	defer r.mu.RUnlock()

	for _, e := range r.all {
		if e.foreign {
			foreign++
		} else if e.id != (eventmodel.KeyID{}) {
			readable++
		}
	}
	return readable, foreign
}

// Made is a new key. It may be used for stored data only after Keep has returned.
type Made struct {
	Aggregate string
	ID        eventmodel.KeyID
	Key       []byte
}

// Make returns a key for an aggregate whose events name none. kept reports that another owner, or a failed batch, has
// already stored it.
func (r *Ring) Make(aggregate string) (m Made, kept bool, err error) {
	e, known, err := r.find(aggregate, eventmodel.KeyID{})
	if err != nil {
		return m, false, err
	}
	if known && e.id == (eventmodel.KeyID{}) {
		return m, false, eventmodel.ErrErased
	}
	if known && !e.foreign {
		return Made{aggregate, e.id, e.key[:]}, true, nil
	}

	m = Made{Aggregate: aggregate, Key: make([]byte, eventmodel.KeySize)}
	_, _ = rand.Read(m.Key) // which never fails
	_, _ = rand.Read(m.ID[:])
	return m, false, nil
}

// Keep writes new keys to the topic. The owners of several partitions do so at the same time.
func (r *Ring) Keep(ctx context.Context, made []Made) error {
	r.topic.Lock()
	err := r.connect(ctx)
	client := r.client
	r.topic.Unlock()
	if err != nil {
		return err
	}

	records := make([]connectors.Record, len(made))
	for i, m := range made {
		key := recordKey(m.Aggregate, m.ID)
		records[i] = connectors.Record{Topic: r.o.Topic, Key: []byte(key), Value: r.masters[0].wrap(key, m.Key)}
	}

	if err := client.Produce(ctx, records); err != nil {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()

	if r.refreshed.Load() == 0 { // all was dropped meanwhile
		return nil
	}

	for _, m := range made {
		e := entry{id: m.ID}
		copy(e.key[:], m.Key)
		of := nameOf(m.Aggregate)
		if now, known := r.all[of]; !known || now.id != (eventmodel.KeyID{}) {
			r.put(of, e)
		}
	}

	return nil
}
