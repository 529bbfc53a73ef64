package sinktask

import (
	"context"
	"io"
	"iter"
	"sync"
	"sync/atomic"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/delta"
	"sluice.io/sluice/connectors/store"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/internal/taskkit/watchdog"
)

// Requests are the requests of a connector to its lake. An object store charges for them: most for Writes, which are
// uploads and listings, and about a twelfth of that for Reads. Deleting is free.
type Requests struct {
	Writes, Reads int64 // since the start
	// WritesADay and ReadsADay are the requests of a day at the rate of the last ten minutes, and DollarsADay is their
	// price, plus that of keeping the deletion vectors of such a day. It is 0 for a disk.
	WritesADay, ReadsADay int64
	DollarsADay           float64
}

// Prices of object stores for a million requests, in dollars. They are those of S3; Google's and Azure's are within a
// tenth.
const writesPrice, readsPrice = 5.0, 0.4

const day = 24 * time.Hour

// account counts the requests of a connector, and spaces its commits to stay within a daily number.
type account struct {
	writes, reads atomic.Int64
	Published     atomic.Int64 // writes of publications, which have a budget of their own
	// commits counts the chunks to which commit.cost.limit applies, and charged the writes of their tasks.
	commits, charged atomic.Int64
	Limit            atomic.Int64 // commit.cost.limit, also on a node that commits no chunks
	Billed           atomic.Bool  // the lake takes money
	early            atomic.Bool  // a table of the connector is of a release before commits were spaced
	queue            turnQueue

	mu      sync.Mutex
	perDay  int64   // requests; 0: no limit
	part    float64 // of the connector that this node runs
	samples []sample
	began   time.Time // when the first sample was taken
	split   bool      // this node shares a family of the connector with others
	price   price

	vectors       map[string]vectorCost // by the path of the table
	vectorDollars float64               // for all deletion vectors since the start
	surcharge     float64               // the writes that the current commit pays for deletion vectors
}

type sample struct {
	at            time.Time
	writes, reads int64
	// charged is a part of writes, and written is price.total.
	charged, written int64
	vectorDollars    float64
}

// The requests of a day are estimated from samples in intervals of sampleInterval, over the last sampleCount intervals.
const sampleInterval, sampleCount = time.Minute, 10

// Of a day's requests, one part in savedOfDay may be saved for times when many tables have something to commit.
const savedOfDay = 100

// A sink starts with those savings. burstLasts is the time in which its rate may exceed the limit because of them.
const burstLasts = time.Hour

// limited reports whether the connector's commits are spaced, and sets this up. A connector that was created by a
// release without this feature keeps its pace until its configuration sets a limit. table is its bronze table, or nil
// if there is none yet.
func (a *account) limited(cfg *config.Sink, table *delta.Table) bool {
	a.Billed.Store(true)
	if cfg.CommitCostLimit <= 0 {
		return false
	}

	if table != nil && !a.early.Load() {
		if s := table.Cached(); s != nil {
			_, now := s.Property(bronze.PropPace)
			a.early.Store(!now)
		}
	}

	if a.early.Load() && !cfg.CommitCostGiven {
		return false
	}

	a.mu.Lock()
	a.perDay = cfg.CommitCostLimit
	a.surcharge = a.takeUnpaidVectors()
	a.updateRate()
	a.mu.Unlock()
	return true
}

// Spaced reports whether the connector's commits are.
func (a *account) Spaced() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.perDay > 0
}

// updateRate gives the queue this node's part of the budget. The caller holds a.mu.
func (a *account) updateRate() {
	if a.perDay > 0 && a.part > 0 {
		a.queue.setRate(time.Duration(float64(day)/(float64(a.perDay)*a.part)), time.Now())
	}
}

// commitWrites returns the number of writes that the next commit is charged.
func (a *account) commitWrites() float64 {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.price.perCommit() + a.surcharge
}

// here sets which part of the connector's partitions this node reads, and whether it shares a family with other nodes.
func (a *account) here(part float64, split bool) {
	a.mu.Lock()
	a.part = part
	a.split = split
	a.updateRate()
	a.mu.Unlock()
}

func (a *account) measure(now time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if k := len(a.samples); k > 0 && now.Sub(a.samples[k-1].at) < sampleInterval {
		return
	}
	a.expireVectors(now)
	if a.began.IsZero() {
		a.began = now
	}

	a.samples = append(a.samples, sample{
		at:            now,
		writes:        a.writes.Load() + a.Published.Load(),
		reads:         a.reads.Load(),
		charged:       a.charged.Load(),
		written:       a.price.total,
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
		r.WritesADay -= a.burstADay(first, times)
		r.DollarsADay = (float64(r.WritesADay)*writesPrice + float64(r.ReadsADay)*readsPrice) / 1e6
		r.DollarsADay += (a.vectorDollars - first.vectorDollars) * times
	}
	return r
}

// burstADay returns the part of this node's daily writes that will not last, because a new sink is spending its savings. The time since the
// first sample fits into a day some times. If all nodes together write four times the limit, that part is three quarters. The caller holds
// a.mu.
func (a *account) burstADay(first sample, times float64) int64 {
	own := float64(a.charged.Load()-first.charged) * times
	all := max(own, float64(a.price.total-first.written)*times)
	limit := float64(a.Limit.Load())
	keepsItsPace := a.early.Load() && a.perDay == 0
	if all <= limit || keepsItsPace || first.at.Sub(a.began) > burstLasts {
		return 0
	}
	return int64(own * (1 - limit/all))
}

// accounts holds the accounts of a node.
type accounts struct {
	mu sync.Mutex
	m  map[string]*account
}

func newAccounts() *accounts { return &accounts{m: map[string]*account{}} }

// Of returns the account of a connector.
func (as *accounts) Of(connector string) *account {
	as.mu.Lock()
	defer as.mu.Unlock()
	a := as.m[connector]
	if a == nil {
		a = &account{part: 1}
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

type payerKey struct{}

// payer is the account of a context.
type payer struct {
	*account
	isCharged atomic.Bool // commit.cost.limit applies to the context's writes
}

func (p *payer) countWrite() {
	p.writes.Add(1)
	if p.isCharged.Load() {
		p.charged.Add(1)
	}
}

// pays attributes the requests made with the returned context to a connector.
func (as *accounts) pays(ctx context.Context, connector string) context.Context {
	return context.WithValue(ctx, payerKey{}, &payer{account: as.Of(connector)})
}

// count counts the requests to the lakes that open returns.
func (as *accounts) count(open func(context.Context, string) (store.Bucket, error)) func(context.Context, string) (store.Bucket, error) {
	nobody := &payer{account: as.Of("")}
	return func(ctx context.Context, url string) (store.Bucket, error) {
		b, err := open(ctx, url)
		if err != nil {
			return nil, err
		}
		return &counted{b, nobody}, nil
	}
}

// counted is a bucket that counts its requests, and reports them to the watchdog of their task.
type counted struct {
	store.Bucket
	nobody *payer // for requests without a connector
}

func (b *counted) payer(ctx context.Context) *payer {
	if p, ok := ctx.Value(payerKey{}).(*payer); ok {
		return p
	}
	return b.nobody
}

// Get implements store.Bucket.
func (b *counted) Get(ctx context.Context, key string) ([]byte, error) {
	b.payer(ctx).reads.Add(1)
	answered := watchdog.From(ctx).Request("read", key, 0)
	data, err := b.Bucket.Get(ctx, key)
	answered(err)
	return data, err
}

// ReadRange implements store.Bucket.
func (b *counted) ReadRange(ctx context.Context, key string, offset, length int64) ([]byte, error) {
	b.payer(ctx).reads.Add(1)
	answered := watchdog.From(ctx).Request("read", key, offset)
	data, err := b.Bucket.ReadRange(ctx, key, offset, length)
	answered(err)
	return data, err
}

// Stat implements store.Bucket.
func (b *counted) Stat(ctx context.Context, key string) (store.Info, error) {
	b.payer(ctx).reads.Add(1)
	answered := watchdog.From(ctx).Request("look at", key, 0)
	info, err := b.Bucket.Stat(ctx, key)
	answered(err)
	return info, err
}

// Put implements store.Bucket.
func (b *counted) Put(ctx context.Context, key string, data []byte) error {
	b.payer(ctx).countWrite()
	answered := watchdog.From(ctx).Request("write", key, 0)
	err := b.Bucket.Put(ctx, key, data)
	answered(err)
	return err
}

// PutIfAbsent implements store.Bucket.
func (b *counted) PutIfAbsent(ctx context.Context, key string, data []byte) error {
	b.payer(ctx).countWrite()
	answered := watchdog.From(ctx).Request("write", key, 0)
	err := b.Bucket.PutIfAbsent(ctx, key, data)
	answered(err)
	return err
}

// Create implements store.Bucket. An object of many parts is several requests; such are rare enough to count as one.
func (b *counted) Create(ctx context.Context, key string) (io.WriteCloser, error) {
	b.payer(ctx).countWrite()
	answered := watchdog.From(ctx).Request("write", key, 0)
	w, err := b.Bucket.Create(ctx, key)
	answered(err)
	if err != nil {
		return nil, err
	}
	return &upload{WriteCloser: w, watchdog: watchdog.From(ctx), key: key}, nil
}

// upload reports each piece of a large object to a watchdog.
type upload struct {
	io.WriteCloser
	watchdog *watchdog.Watch
	key      string
	size     int64
}

func (u *upload) Write(p []byte) (int, error) {
	answered := u.watchdog.Request("write", u.key, u.size)
	n, err := u.WriteCloser.Write(p)
	u.size += int64(n)
	answered(err)
	return n, err
}

func (u *upload) Close() error {
	answered := u.watchdog.Request("write", u.key, u.size)
	err := u.WriteCloser.Close()
	answered(err)
	return err
}

// listPage is the number of objects in the answer to a request for a list.
const listPage = 1000

// List implements store.Bucket.
func (b *counted) List(ctx context.Context, prefix, after string) iter.Seq2[store.Info, error] {
	return func(yield func(store.Info, error) bool) {
		payer, n := b.payer(ctx), 0
		payer.countWrite()
		answered := watchdog.From(ctx).Request("list", prefix, 0)
		defer func() { answered(nil) }()

		for info, err := range b.Bucket.List(ctx, prefix, after) {
			n++
			if n%listPage == 0 {
				payer.countWrite()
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
