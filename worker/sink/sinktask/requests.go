package sinktask

import (
	"context"
	"iter"
	"sync"
	"sync/atomic"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/middleware"
	"sluice.io/sluice/worker/barrier"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/task/watchdog"
)

// Requests are the requests of a connector to its lake. An object store charges for them: most for Writes, which are
// uploads and listings, and about a twelfth of that for Reads. Deleting is free.
type Requests struct {
	Writes, Reads int64 // since the start
	// WritesADay and ReadsADay are the requests of a day at the rate of the last ten minutes, and DollarsADay is their
	// price, plus that of keeping the deletion vectors of such a day. It is 0 for a disk.
	WritesADay, ReadsADay int64
	DollarsADay           float64
	// BurstADay is the part of WritesADay that will not last, because a start, a move, a rebuild or a backlog causes it, or savings pay
	// for it. CostLimit is the commit.cost.limit of the whole connector. Both are 0 if no limit applies.
	BurstADay, CostLimit int64
}

const day = 24 * time.Hour

// account counts the requests of a connector, and spaces its commits to stay within a daily number.
type account struct {
	writes, reads atomic.Int64
	Published     atomic.Int64 // writes of publications, which have a budget of their own
	Billed        atomic.Bool  // the lake takes money
	// sink has the limit, also on a node that commits no chunks. It is nil for other connectors.
	sink atomic.Pointer[config.Sink]
	// early is set if a table is of a release before commits were spaced, and keepsOldPace if the default limit therefore does not apply.
	early, keepsOldPace atomic.Bool

	mu          sync.Mutex
	spent       barrier.Counters // by this node
	demands     map[*schedule]demand
	costBalance costBalance
	samples     []sample

	roundLoad barrier.CommitLoad // of the latest round
	roundAt   time.Time

	vectors       map[string]vectorCost // by the path of the table
	vectorDollars float64               // for all deletion vectors since the start
}

type sample struct {
	at            time.Time
	writes, reads int64
	// spent is what this node has done under the limit, and spentByAll what all nodes have.
	spent, spentByAll barrier.Counters
	vectorDollars     float64
}

// The requests of a day are estimated from samples in intervals of sampleInterval, over the last sampleCount intervals.
const sampleInterval, sampleCount = time.Minute, 10

func (a *account) measure(now time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if k := len(a.samples); k > 0 && now.Sub(a.samples[k-1].at) < sampleInterval {
		return
	}
	a.expireVectors(now)

	a.samples = append(a.samples, sample{
		at:            now,
		writes:        a.writes.Load() + a.Published.Load(),
		reads:         a.reads.Load(),
		spent:         a.spent,
		spentByAll:    a.costBalance.total,
		vectorDollars: a.vectorDollars,
	})
	a.samples = a.samples[max(0, len(a.samples)-sampleCount-1):]
}

func (a *account) total(now time.Time) Requests {
	r := Requests{Writes: a.writes.Load() + a.Published.Load(), Reads: a.reads.Load()}
	a.mu.Lock()
	defer a.mu.Unlock()

	if len(a.samples) == 0 || now.Sub(a.samples[0].at) < time.Second {
		return r
	}

	first := a.samples[0]
	times := float64(day) / float64(now.Sub(first.at))
	r.WritesADay, r.ReadsADay = int64(float64(r.Writes-first.writes)*times), int64(float64(r.Reads-first.reads)*times)
	if a.Billed.Load() {
		r.BurstADay, r.CostLimit = a.burstADay(first, times, a.load(now))
		r.DollarsADay = (float64(r.WritesADay)*barrier.WritePrice + float64(r.ReadsADay)*barrier.ReadPrice) / 1e6
		r.DollarsADay += (a.vectorDollars - first.vectorDollars) * times
	}
	return r
}

// Bill returns the requests for a class that limits its cost itself.
func (a *account) Bill() class.Bill {
	r := a.total(time.Now())
	return class.Bill{Writes: a.writes.Load(), WritesADay: r.WritesADay, ReadsADay: r.ReadsADay}
}

// burstADay returns Requests.BurstADay and Requests.CostLimit. The time since the first sample fits into a day some times. What lasts are
// the writes of commits and their compaction, as far as the limit covers them on all nodes together. The caller holds a.mu.
func (a *account) burstADay(first sample, times float64, load barrier.CommitLoad) (burst, costLimit int64) {
	own, all := a.spent.Minus(first.spent), a.costBalance.total.Minus(first.spentByAll)
	if own.Writes == 0 || load.Writes == 0 {
		return 0, 0
	}

	sink := a.sink.Load()
	limit, forPublications := sink.CommitCostLimit, sink.PublicationCostLimit
	if sink.CommitCostPerTable {
		limit = max(limit, int64(load.Granted()))
		if forPublications > 0 { // They have no limit of their own, and take up to two grants for a topic's silver and bronze.
			forPublications = max(forPublications, 2*int64(load.Granted()))
		}
	}

	lasting := float64(own.CommitWrites+own.CompactionWrites) * times
	ofAll := max(lasting, float64(all.CommitWrites+all.CompactionWrites)*times)
	if ofAll > float64(limit) {
		lasting *= float64(limit) / ofAll
	}
	return int64(float64(own.Writes)*times - lasting), limit + forPublications
}

// accounts holds the accounts of a node.
type accounts struct {
	mu sync.Mutex
	m  map[string]*account
}

// newAccounts returns the accounts of a new node. Its own account has no name, and is reported even before its first request.
func newAccounts() *accounts {
	return &accounts{m: map[string]*account{"": {samples: []sample{{at: time.Now()}}}}}
}

// Of returns the account of a connector.
func (as *accounts) Of(connector string) *account {
	as.mu.Lock()
	defer as.mu.Unlock()
	a := as.m[connector]
	if a == nil {
		a = &account{samples: []sample{{at: time.Now()}}}
		as.m[connector] = a
	}
	return a
}

func (as *accounts) totals() map[string]Requests {
	as.mu.Lock()
	defer as.mu.Unlock()
	out := make(map[string]Requests, len(as.m))
	for name, a := range as.m {
		out[name] = a.total(time.Now())
	}
	return out
}

func (as *accounts) measure(now time.Time) {
	as.mu.Lock()
	defer as.mu.Unlock()
	for _, a := range as.m {
		a.measure(now)
	}
}

// anyBilled reports whether a connector has used an object store.
func (as *accounts) anyBilled() bool {
	as.mu.Lock()
	defer as.mu.Unlock()
	for _, a := range as.m {
		if a.Billed.Load() {
			return true
		}
	}
	return false
}

// Count returns a lake that counts its requests, and reports them to the watchdog of their task.
func (as *accounts) Count(lake objstore.Bucket) objstore.Bucket {
	b := &counted{middleware.Wrapper{Bucket: lake}, &payer{account: as.Of("")}}
	return middleware.Wrap(b, middleware.Writes, b.write)
}

// counted is the part of that lake which sees reads and listings.
type counted struct {
	middleware.Wrapper
	nobody *payer // for requests without a connector
}

func (b *counted) payer(ctx context.Context) *payer {
	if p, ok := ctx.Value(payerKey{}).(*payer); ok {
		return p
	}
	return b.nobody
}

// write is the middleware.Layer for writes. An object of many parts is several requests; such are rare enough to count as one.
func (b *counted) write(ctx context.Context, r middleware.Request, next func() error) error {
	answered := watchdog.From(ctx).Request("write", r.Key, r.Offset)
	err := next()
	if r.Op != middleware.Upload {
		b.payer(ctx).countUpload(ctx, err)
	}
	answered(err)
	return err
}

func countRead[T any](ctx context.Context, b *counted, verb, key string, offset int64, read func() (T, error)) (T, error) {
	b.payer(ctx).reads.Add(1)
	answered := watchdog.From(ctx).Request(verb, key, offset)
	result, err := read()
	answered(err)
	return result, err
}

// Get implements objstore.Bucket.
func (b *counted) Get(ctx context.Context, key string) ([]byte, error) {
	return countRead(ctx, b, "read", key, 0, func() ([]byte, error) { return b.Bucket.Get(ctx, key) })
}

// ReadRange implements objstore.Bucket.
func (b *counted) ReadRange(ctx context.Context, key string, offset, length int64) ([]byte, error) {
	return countRead(ctx, b, "read", key, offset, func() ([]byte, error) { return b.Bucket.ReadRange(ctx, key, offset, length) })
}

// ReadLocal overrides that of middleware.Wrapper.
func (b *counted) ReadLocal(ctx context.Context, key string, p []byte, offset int64) (int, error) {
	return countRead(ctx, b, "read", key, offset, func() (int, error) { return b.Wrapper.ReadLocal(ctx, key, p, offset) })
}

// Stat implements objstore.Bucket.
func (b *counted) Stat(ctx context.Context, key string) (objstore.Info, error) {
	return countRead(ctx, b, "look at", key, 0, func() (objstore.Info, error) { return b.Bucket.Stat(ctx, key) })
}

// listPage is the number of objects in the answer to a request for a list.
const listPage = 1000

// List implements objstore.Bucket.
func (b *counted) List(ctx context.Context, prefix, after string) iter.Seq2[objstore.Info, error] {
	return func(yield func(objstore.Info, error) bool) {
		payer, n := b.payer(ctx), 0
		payer.countWrite(otherWork)
		answered := watchdog.From(ctx).Request("list", prefix, 0)
		defer func() { answered(nil) }()

		for info, err := range b.Bucket.List(ctx, prefix, after) {
			n++
			if n%listPage == 0 {
				payer.countWrite(otherWork)
			}

			answered(err)
			more := yield(info, err)
			answered = watchdog.From(ctx).Request("list", prefix, int64(n))
			if !more {
				return
			}
		}
	}
}
