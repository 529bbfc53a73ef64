package gold

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/apache/arrow/go/v17/arrow"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/internal/sys/effort"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/task/timeshare"
	"sluice.io/sluice/worker/task/watchdog"
)

// numbers returns a lake with the tables large and small.
func numbers(t *testing.T) objstore.Bucket {
	lake := mem.New("lake")
	sc := schema.Schema{Fields: []schema.Field{{Name: "n", Type: schema.Of(schema.Long)}}}
	for path, count := range map[string]int64{"large": 500, "small": 10} {
		table, err := delta.Create(t.Context(), lake, path, delta.CreateOptions{Schema: sc})
		if err != nil {
			t.Fatal(err)
		}

		b := columnar.NewBuilder(sc)
		for n := range count {
			b.AppendInt(0, n)
		}
		records := func(yield func(arrow.Record, error) bool) { yield(b.NewRecord(), nil) }
		file, err := rows.WriteFile(t.Context(), table.Cached(), "f", sc, records, rows.WriteOptions{})
		if err != nil {
			t.Fatal(err)
		}

		c := table.NewCommit(table.Cached())
		c.Append(file)
		if err := c.Do(t.Context()).Err; err != nil {
			t.Fatal(err)
		}
	}

	return lake
}

// computation is the first step of a table, in which each piece of work takes simulated time.
type computation struct {
	*work
	class.Status
	spend  func(context.Context)
	trace  atomic.Value
	isDone atomic.Bool
}

func (c *computation) Waiting(reason string) { c.trace.Store(reason) }

func (c *computation) Advance(ctx context.Context, read int64) {
	c.work.Advance(ctx, read)
	c.spend(ctx)
}

// compute starts a join that finds no partners, so it neither makes requests nor passes rows on while it works.
func compute(t *testing.T, lake objstore.Bucket, pool *timeshare.Pool, name, source string, spend func(context.Context)) *computation {
	query := fmt.Sprintf("SELECT count(*) AS n FROM %s a JOIN %s b ON a.n + b.n < 0", source, source)
	k, err := New(Options{Connector: name, Lake: lake, Path: "gold/" + name, Query: query})
	if err != nil {
		t.Fatal(err)
	}

	c := &computation{spend: spend}
	c.work = &work{status: c, watch: watchdog.New(30 * time.Second), processors: pool, due: time.Now()}
	c.watch.WaitForStore()
	c.trace.Store("")
	step := func(ctx context.Context) error {
		defer k.Close()
		c.beginStep()
		defer c.endStep()

		_, err := k.Step(effort.With(ctx, c))
		return err
	}

	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() {
		if err := class.Beside(t.Context(), step, c.keepReporting); err != nil && t.Context().Err() == nil {
			t.Error(err)
		}
		c.isDone.Store(true)
	})
	return c
}

func TestLongComputationFinishesAndSaysThatItIsBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := compute(t, numbers(t), timeshare.NewPool(1), "g", "large", func(ctx context.Context) { delay.Sleep(ctx, 2*time.Second) })

		for began := time.Now(); !c.isDone.Load(); time.Sleep(time.Second) {
			if c.watch.Check().Stalled {
				t.Fatalf("the task is stalled after %v", time.Since(began))
			}
			if time.Since(began) == 50*time.Second && (c.trace.Load() != "" || len(c.progress()) == 0) {
				t.Errorf("the first minute has the trace %q and the progress %q, want only progress", c.trace.Load(), c.progress())
			}
		}

		want := cluster.TraceBehind + "it is being computed from all rows, and has read 1000 of about 1000"
		if got := c.trace.Load(); got != want {
			t.Errorf("the last trace is %q, want %q", got, want)
		}
	})
}

func TestComputationThatHangsIsEndedAndBlocksNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lake, pool := numbers(t), timeshare.NewPool(1)
		hanging := compute(t, lake, pool, "hanging", "small", func(ctx context.Context) { <-ctx.Done() })
		synctest.Wait()
		other := compute(t, lake, pool, "other", "large", func(context.Context) {})

		time.Sleep(65 * time.Second)
		if !hanging.watch.Check().Restart {
			t.Error("the task that hangs is not restarted")
		}
		if !other.isDone.Load() {
			t.Error("the other table still waits")
		}
	})
}

func TestComputationsTakeTurnsAndSmallOnesGoFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const processors = 2
		var busy atomic.Int32
		spend := func(ctx context.Context) {
			if n := busy.Add(1); n > processors && ctx.Err() == nil {
				t.Errorf("%d tables compute at once", n)
			}
			delay.Sleep(ctx, 100*time.Millisecond)
			busy.Add(-1)
		}

		lake, pool := numbers(t), timeshare.NewPool(processors)
		var large []*computation
		for i := range 22 {
			large = append(large, compute(t, lake, pool, fmt.Sprint("large", i), "large", spend))
			time.Sleep(time.Millisecond)
		}

		time.Sleep(62 * time.Second)
		last := large[len(large)-1]
		if trace := fmt.Sprint(last.trace.Load()); !strings.Contains(trace, "waits for other gold tables") || last.watch.Check().Stalled {
			t.Errorf("a table that waits is stalled, or has the wrong trace: %q", trace)
		}
		if !large[0].isDone.Load() {
			t.Error("the oldest computation has not finished ahead of the others")
		}

		small := compute(t, lake, pool, "small", "small", spend)
		time.Sleep(5 * time.Second)
		if !small.isDone.Load() {
			t.Error("the small table waits for the large ones")
		}
	})
}
