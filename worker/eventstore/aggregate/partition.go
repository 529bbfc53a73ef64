package aggregate

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/eventmodel"
	"sluice.io/sluice/connectors/eventmodel/ask"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/internal/text/redact"
	"sluice.io/sluice/worker/eventstore/aggregate/snapshotstore"
	"sluice.io/sluice/worker/privacy/eventkeys"
	"sluice.io/sluice/worker/task/lease"
)

// Options configure a Partition.
type Options struct {
	Store string // the connector's name
	// Client must read uncommitted records, too: the log of a store has no transactions.
	Client    *kafka.Client
	Topic     string
	Partition int32
	// TopicID is the id that the topic must keep, or "". Reached is an offset that the partition has had: its tables have read it.
	TopicID string
	Reached int64
	// Place returns the partition of an aggregate; nil: all are in this one.
	Place func(aggregateType, id string) (int32, error)
	// Producer is the transactional id that all owners of the partition share.
	Producer string
	Model    *eventmodel.Model // nil: any event is taken
	// Keys has the keys of personal data, or is nil if there is none.
	Keys *eventkeys.Ring
	// Snapshots has what is known of aggregates that are not in memory.
	Snapshots *snapshotstore.Store
	// Behind is the number of events that may be missing from the snapshot, which the next owner has to read; 0: 20 000.
	Behind int
	// Memory limits the aggregates in memory, over all Partitions that share it; nil: 256 MiB for this one.
	Memory *Memory
	Logger *slog.Logger
	// Trouble receives what the owner waits for, and "" when it continues; may be nil.
	Trouble func(string)
	// Wrote receives the number of bytes appended; may be nil.
	Wrote func(bytes int64)
}

// ErrLog means that the partition's log is not what the store has written.
var ErrLog = errors.New("the log of an event store is damaged")

// queueLength limits the waiting requests. Further ones are refused.
const queueLength = 4096

// Partition is the owner of one partition of an event store.
type Partition struct {
	o     Options
	log   *kafka.Log
	past  *kafka.Past
	state *state // used only by Run, like the following fields
	taken bool
	// owed is what could not be done with the keys of personal data. The next take-over begins with it, and only then writes a barrier:
	// a wrong master key would fill the log with them. nil: nothing.
	owed  func(context.Context) error
	short time.Time // since when the log has ended before a known offset; zero: it does not
	most  int       // requests in a batch
	// saving reports that a portion is being written to the snapshot by a goroutine of helpers, which returns it through
	// saved.
	saving    bool
	saved     chan *portion
	helpers   sync.WaitGroup
	notBefore time.Time // after a portion that could not be saved
	// held are the requests for erasures whose keys are not deleted yet, which is tried again at buryAt.
	held   []*request
	buryAt time.Time

	lacks   atomic.Pointer[ask.Fault] // the answer to requests that write; nil: they are decided
	cutOff  atomic.Pointer[ask.Fault] // the answer to all requests while the log ends too early
	queue   chan *request
	broken  chan broken
	hurry   chan struct{} // see Save
	finds   chan struct{} // limits concurrent reads of the snapshot
	readers chan struct{} // as many as may read former events for their clients at a time
	left    atomic.Int64  // records that the owner has to read before it can decide
	written atomic.Int64  // events
	served  atomic.Int64  // batches
	resting atomic.Bool   // the loop waits for requests
	ended   chan struct{} // closed when Run has answered the last request
}

// New returns a Partition, which does nothing until Run is called.
func New(o Options) *Partition {
	if o.Memory == nil {
		o.Memory = NewMemory(256 << 20)
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}

	if o.Trouble == nil {
		o.Trouble = func(string) {}
	}
	if o.Wrote == nil {
		o.Wrote = func(int64) {}
	}
	if o.Behind <= 0 {
		o.Behind = 20_000
	}

	return &Partition{
		o:       o,
		log:     o.Client.Log(o.Topic, o.Partition, o.Producer),
		past:    o.Client.Past(o.Topic, o.Partition),
		state:   newState(o.Model, o.Place, o.Memory, openWith(o.Model, o.Keys)),
		most:    mostRequests,
		saved:   make(chan *portion, 1),
		queue:   make(chan *request, queueLength),
		broken:  make(chan broken, 1),
		finds:   make(chan struct{}, maxFinds),
		readers: make(chan struct{}, maxFinds),
		hurry:   make(chan struct{}, 1),
		ended:   make(chan struct{}),
	}
}

// maxFinds limits the requests that read the snapshot at the same time, and those that read earlier events. Each of them
// uses a connection to the broker.
const maxFinds = 32

// appendTimeout limits the wait for the broker to write a batch. It is shorter than the time that a task has to end.
const appendTimeout = 10 * time.Second

// Limits of a batch. The default limit of brokers is a MiB.
const (
	mostRequests = 500
	mostBytes    = 700 << 10
)

// Run owns the partition until ctx ends. Any other error would affect another owner, too. It must be called once.
func (p *Partition) Run(ctx context.Context) error {
	defer p.log.Close()
	defer p.past.Close()
	defer func() { p.state.release() }()
	ctx, cancel := context.WithCancel(ctx)
	defer p.helpers.Wait()
	defer cancel()

	if p.o.Partition == 0 && p.o.Keys.Configured() { // one owner does it for the store
		p.helpers.Go(func() { p.o.Keys.Stir(ctx) })
	}
	var batch []*request
	defer func() { p.leave(append(batch, p.held...)) }()

	for pause := 50 * time.Millisecond; ctx.Err() == nil; {
		if !p.taken {
			select {
			case b := <-p.broken:
				p.forget(ctx, b)
			default:
			}

			err := p.takeOver(ctx)
			if errors.Is(err, ErrLog) {
				return err
			}

			if err != nil {
				if ctx.Err() == nil {
					p.o.Trouble(redact.Text(err))
					delay.Sleep(ctx, pause)
				}
				pause = delay.Double(pause, 2*time.Second)
				continue
			}

			p.taken, pause = true, 50*time.Millisecond
			p.o.Trouble("")
		}

		p.tidy(ctx)
		batch = p.gather(ctx, batch)
		if len(batch) == 0 {
			continue
		}

		// If the partition moves, a batch in flight is completed first, so that its clients get an answer.
		whole, cancel := context.WithTimeout(context.WithoutCancel(ctx), appendTimeout)
		var err error
		batch, err = p.serve(whole, batch)
		cancel()

		if err != nil {
			p.o.Logger.Info("reopening the partition", "reason", err)
			p.taken = false
		} else {
			p.served.Add(1)
		}
	}

	p.handOver(ctx)
	return nil
}

// Progress returns the number of batches that the owner has decided, and of the records that it must read before it can
// decide. idle reports that it is ready and that no request waits.
func (p *Partition) Progress() (served, left int64, idle bool) {
	return p.served.Load(), p.left.Load(), p.resting.Load() && len(p.queue) == 0
}

// mostShort is how long a log may seem to lack records. A broker that does not know yet that it is no longer the leader
// reports fewer of them.
var mostShort = 20 * time.Second

// takeOver makes this node the owner and reads what it does not know yet.
func (p *Partition) takeOver(ctx context.Context) error {
	began := time.Now()
	if p.state.set == nil { // before the barrier, so that it cannot include what another owner writes after it
		set, err := p.o.Snapshots.Load(ctx)
		if err != nil {
			return err
		}
		p.state.begin(set)
	}

	if err := p.sameTopic(ctx); err != nil {
		return err
	}
	from := p.state.next
	ends, err := p.o.Client.Offsets(ctx, p.o.Topic, p.o.Partition)
	if err != nil {
		return err
	}

	// No barrier is written to a short log, since enough of them would make it look complete.
	if end := ends[p.o.Partition].End; end < max(from, p.o.Reached) {
		if p.short.IsZero() {
			p.short = time.Now()
		}
		if time.Since(p.short) < mostShort {
			p.cutOff.Store(ask.Faultf(ask.Unavailable, "%s", p.refusal(p.cut(end)))) // requests wait, as it may pass
			return p.cut(end)
		}
		return fmt.Errorf("%w: %w", ErrLog, p.cut(end))
	}

	p.short = time.Time{}
	p.cutOff.Store(nil)
	if p.owed != nil {
		if err := p.owed(ctx); err != nil {
			return err
		}
		p.owed = nil
	}

	if err := lease.Await(ctx, p.o.Trouble); err != nil { // the barrier would displace a successor
		return err
	}

	barrier, err := p.log.TakeOver(ctx)
	if err != nil {
		return err
	}
	if barrier < from {
		return fmt.Errorf("%w: %w", ErrLog, p.cut(barrier))
	}
	defer p.left.Store(0)

	p.left.Store(barrier - from)
	err = p.past.Read(ctx, from, barrier, func(records []connectors.Record) error {
		for i := range records {
			err := p.state.read(&records[i])
			if secret, ok := errors.AsType[*keyError](err); ok {
				p.owed = func(context.Context) error { return secret.again() }
				return err
			}
			if err != nil {
				return fmt.Errorf("%w: %w", ErrLog, err)
			}
			p.state.next = records[i].Offset + 1
		}

		if left := barrier - p.state.next; p.left.Swap(left)/farBehind != left/farBehind {
			p.o.Trouble(p.reads())
		}
		return p.catchUp(ctx)
	})

	if _, ok := errors.AsType[*kafka.PartitionError](err); ok {
		return p.unreadable(err)
	}
	if err != nil {
		return err
	}
	if err := p.settle(ctx); err != nil {
		return err
	}

	if p.state.keyless > 0 {
		p.o.Logger.Warn("keys of personal data are missing; unless they were erased, their aggregates are unavailable until they are restored",
			"topic", p.o.Topic+".keys", "aggregates", p.state.keyless)
		p.state.keyless = 0
	}

	p.state.next = barrier + 1
	p.o.Logger.Info("partition taken over", "offset", barrier, "read", barrier-from, "aggregates", len(p.state.all), "took",
		time.Since(began).Round(time.Millisecond))
	return nil
}

func (p *Partition) cut(end int64) error {
	return fmt.Errorf("%s-%d continues at offset %d, but had reached %d; was the topic recreated, or a replica with missing records "+
		"elected? %s", p.o.Topic, p.o.Partition, end, max(p.state.next, p.o.Reached), RestoreAdvice(p.o.Store))
}

func (p *Partition) reads() string {
	return fmt.Sprintf("reading about %d events of partition %d that follow the saved aggregate state", p.left.Load(),
		p.o.Partition)
}

// forget starts again from the log and from what can be read of the snapshot.
func (p *Partition) forget(ctx context.Context, b broken) {
	if p.saving {
		p.keep(<-p.saved)
	}
	if b.set != p.state.set {
		return // an older one, whose objects may have been deleted
	}

	p.o.Logger.Warn("cannot read the saved aggregate state; rebuilding it from an older copy and the log", "error", b.err)
	if errors.Is(b.err, snapshotstore.ErrDamaged) {
		if err := p.o.Snapshots.Drop(ctx, b.set); err != nil {
			p.o.Trouble(redact.Text(err))
			return
		}
	}

	doubts := p.state.doubts
	p.state.release()
	p.state = newState(p.o.Model, p.o.Place, p.o.Memory, p.open)
	p.taken = false
	p.notBefore = time.Time{}
	p.state.doubts = doubts
}

// gather adds the waiting requests to a batch. If the batch is empty it waits for the first one.
func (p *Partition) gather(ctx context.Context, batch []*request) []*request {
	var bury <-chan time.Time
	if len(p.state.erased) > 0 {
		bury = time.After(time.Until(p.buryAt))
	} else {
		batch, p.held = append(batch, p.held...), nil
	}

	if len(batch) == 0 {
		p.resting.Store(true)
		defer p.resting.Store(false)

		select {
		case <-bury:
			return nil
		case <-p.hurry:
			p.state.behind = max(p.state.behind, p.o.Behind)
			return nil
		case r := <-p.queue:
			batch = append(batch, r)
		case x := <-p.saved:
			p.keep(x)
			return nil
		case b := <-p.broken:
			p.forget(ctx, b)
			return nil
		case <-ctx.Done():
			return nil
		}
	}

	for len(batch) < p.most {
		select {
		case r := <-p.queue:
			batch = append(batch, r)
		default:
			return batch
		}
	}
	return batch
}

// leave refuses all waiting requests.
func (p *Partition) leave(batch []*request) {
	for _, r := range batch {
		p.send(r, reply{fault: r.undecided(p.moved())})
	}
	close(p.ended)
}
