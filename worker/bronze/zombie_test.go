package bronze

import (
	"context"
	"errors"
	"iter"
	"sync/atomic"
	"testing"
	"time"

	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/worker/tableio"
)

// stopsLate ends a task with the nth question to the store after the table's log refused a commit.
type stopsLate struct {
	objstore.Bucket
	stop    context.CancelFunc
	refused atomic.Bool
	left    atomic.Int32
}

func (b *stopsLate) asked(ctx context.Context) error {
	if b.refused.Load() && b.left.Add(-1) == 0 {
		b.stop()
	}
	return ctx.Err()
}

func (b *stopsLate) PutIfAbsent(ctx context.Context, key string, data []byte) error {
	err := b.Bucket.PutIfAbsent(ctx, key, data)
	if errors.Is(err, objstore.ErrExists) {
		b.refused.Store(true)
	}
	return err
}

func (b *stopsLate) Get(ctx context.Context, key string) ([]byte, error) {
	if err := b.asked(ctx); err != nil {
		return nil, err
	}
	return b.Bucket.Get(ctx, key)
}

func (b *stopsLate) List(ctx context.Context, prefix, after string) iter.Seq2[objstore.Info, error] {
	if err := b.asked(ctx); err != nil {
		return func(yield func(objstore.Info, error) bool) { yield(objstore.Info{}, err) }
	}
	return b.Bucket.List(ctx, prefix, after)
}

// appendOnce is a node that appends five records and leaves.
func appendOnce(t *testing.T, lake objstore.Bucket, l *log, epoch uint64) {
	t.Helper()
	ctx, stop := context.WithCancel(context.Background())
	a := New(options(lake, l))
	ended := make(chan struct{})
	go func() { defer close(ended); _ = a.Run(ctx) }()
	p, err := a.Join(ctx, 0, epoch)
	if err != nil {
		t.Fatal(err)
	}

	p.Begin(0)
	if err := errors.Join(p.Add(ctx, l.from(0, p.Next(), 5)), p.Leave(ctx)); err != nil {
		t.Fatal(err)
	}
	stop()
	<-ended
}

// A node that lost its lease has its tasks stopped while it finds out who was faster. Its refused commit counts once, whenever that is.
func TestRefusalCountsWheneverTheTaskIsStopped(t *testing.T) {
	t.Parallel()
	l := makeLog(1, 30)
	for nth := int32(1); ; nth++ {
		lake := mem.New("lake")
		appendOnce(t, lake, l, 1)
		ctx, stop := context.WithCancel(context.Background())
		late := &stopsLate{Bucket: lake, stop: stop}
		late.left.Store(nth)
		refused := atomic.Int32{}
		count := func() { refused.Add(1) }
		o := options(tableio.Fenced(late, func() {}), l)
		o.Refused, o.Interval = count, time.Millisecond
		o.Tables.OnRefused(count)
		a := New(o)
		ended := make(chan struct{})
		go func() { defer close(ended); _ = a.Run(ctx) }()

		p, err := a.Join(ctx, 0, 2)
		if err != nil {
			t.Fatal(err)
		}

		p.Begin(0)
		next := p.Next()
		appendOnce(t, lake, l, 3) // another node takes over
		if err := p.Add(ctx, l.from(0, next, 5)); err != nil {
			t.Fatal(err)
		}
		if err := p.Leave(ctx); err == nil {
			t.Fatal("the zombie's commit is in")
		}

		stopped := late.left.Load() <= 0
		stop()
		<-ended
		if n := refused.Load(); n != 1 {
			t.Errorf("stopped at store request %d after the refusal: %d refusals counted", nth, n)
		}

		if !stopped {
			if nth < 4 {
				t.Errorf("the task asked the store only %d times", nth-1)
			}
			return
		}
	}
}
