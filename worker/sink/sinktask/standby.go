package sinktask

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/internal/sys/guard"
	"sluice.io/sluice/internal/sys/memshare"
	"sluice.io/sluice/internal/sys/testhook"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/silver"
)

const (
	// A next owner looks at the log every nextPoll, and a standby every standbyPoll.
	nextPoll, standbyPoll = time.Second, 5 * time.Second
	// UnwantedFor is how long a follower goes on that the leader does not name. A new leader needs a moment to name it again.
	UnwantedFor = 5 * time.Second
	// WarmAtOnce limits the followers that build their first index (D9).
	WarmAtOnce = 8
	// The owner goes on during a step, so a follower is ready after one that took less than ShortStep. After longSteps others in a row it
	// will not come closer.
	ShortStep, longSteps = 3 * time.Second, 5
)

// standbys follows the tables of tasks that other nodes own, so that this node can take over without reading all keys. Followers
// write nothing to the lake.
type standbys struct {
	rt    *Runner
	tasks map[cluster.TaskID]*standby // the loop's
	count atomic.Int64                // of the tables that are followed
	first chan struct{}
	wg    sync.WaitGroup

	mu     sync.Mutex
	follow map[cluster.TaskID]cluster.KeyIndex
	left   []cluster.KeyIndex // indexes that nobody keeps up to date
}

// standby follows the tables of one task.
type standby struct {
	cancel context.CancelFunc
	wanted time.Time // when the leader last named it; the loop's
	order  atomic.Pointer[standbyOrder]
	wake   chan struct{}
}

// standbyOrder is what a follower shall do. nil: nothing for now.
type standbyOrder struct {
	cluster.Standby
	connector cluster.Connector
}

func newStandbys(rt *Runner) *standbys {
	return &standbys{
		rt:     rt,
		tasks:  map[cluster.TaskID]*standby{},
		first:  make(chan struct{}, WarmAtOnce),
		follow: map[cluster.TaskID]cluster.KeyIndex{},
	}
}

// KeyIndexes returns the key indexes that this node has for tasks of other nodes, sorted by task.
func (r *Runner) KeyIndexes() []cluster.KeyIndex {
	s := r.standbys
	s.mu.Lock()
	defer s.mu.Unlock()

	out := slices.Collect(maps.Values(s.follow))
	for _, x := range s.left {
		if _, followed := s.follow[x.Task]; !followed {
			out = append(out, x)
		}
	}
	slices.SortFunc(out, func(a, b cluster.KeyIndex) int { return a.Task.Compare(b.Task) })
	return out
}

// reconcile starts and stops followers. One whose task has come to this node finishes its step, which the run waits for.
func (s *standbys) reconcile(conns []cluster.Connector) {
	now := time.Now()
	for _, want := range s.rt.Options.Ownership.Standbys() {
		id := want.Task.ID
		at := slices.IndexFunc(conns, func(c cluster.Connector) bool { return c.Name == id.Connector })
		if at < 0 || s.rt.Host.HasTask(id) {
			continue
		}
		f := s.tasks[id]
		if f == nil {
			f = s.start(id)
		}

		f.wanted = now
		if was := f.order.Swap(&standbyOrder{want, conns[at]}); was == nil || was.Next != want.Next {
			delay.Wake(f.wake)
		}
	}

	for id, f := range s.tasks {
		mine := s.rt.Host.HasTask(id)
		if !f.wanted.Equal(now) {
			f.order.Store(nil)
		}

		if (mine && !s.rt.Indexes.isBusy(id)) || (!mine && now.Sub(f.wanted) > UnwantedFor) {
			f.cancel()
			delete(s.tasks, id)
			s.mu.Lock()
			delete(s.follow, id)
			s.mu.Unlock()
		}
	}
}

// noteLeft finds the tasks of other nodes whose indexes are left here, for placement to prefer this node.
func (s *standbys) noteLeft() {
	var left []cluster.KeyIndex
	has := s.rt.Indexes.has()
	for _, a := range s.rt.Options.Ownership.Assignments() {
		if id := a.Task.ID; id.Kind == cluster.TableTask && !s.rt.Host.HasTask(id) && has(id) {
			left = append(left, cluster.KeyIndex{Task: id})
		}
	}

	s.mu.Lock()
	s.left = left
	s.mu.Unlock()
}

func (s *standbys) anyLeft() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.left) > 0
}

// stop ends all followers, and waits for them.
func (s *standbys) stop() {
	for _, f := range s.tasks {
		f.cancel()
	}
	s.wg.Wait()
}

func (s *standbys) start(id cluster.TaskID) *standby {
	ctx, cancel := context.WithCancel(s.rt.Bills.pays(s.rt.hard, id.Connector))
	f := &standby{cancel: cancel, wake: make(chan struct{}, 1)}
	s.tasks[id] = f
	report := func(change func(*cluster.KeyIndex)) {
		s.mu.Lock()
		defer s.mu.Unlock()
		if x := s.follow[id]; ctx.Err() == nil {
			x.Task, x.Following = id, true
			change(&x)
			s.follow[id] = x
		}
	}

	report(func(*cluster.KeyIndex) {})
	s.wg.Go(func() { s.run(ctx, f, report) })
	return f
}

// run follows until ctx ends.
func (s *standbys) run(ctx context.Context, f *standby, report func(func(*cluster.KeyIndex))) {
	w := &warmer{
		rt: s.rt,
		progress: func(share float64) {
			report(func(x *cluster.KeyIndex) {
				if share > 0 {
					x.Ready, x.Percent = false, int(100*share)
				}
			})
		},
	}
	defer func() { s.count.Add(-w.tables) }()

	warm, long, problem := false, 0, ""
	for pause := standbyPoll; ; {
		select {
		case <-f.wake:
		case <-time.After(pause):
		case <-ctx.Done():
			return
		}

		order := f.order.Load()
		if order == nil {
			pause = standbyPoll // there is no pause after a long step
			continue
		}
		pause = standbyPoll
		if order.Next {
			pause = nextPoll
		}

		var began time.Time
		err := guard.Do(func() error {
			if !warm {
				select {
				case s.first <- struct{}{}:
					defer func() { <-s.first }()
				case <-ctx.Done():
					return ctx.Err()
				}
			}

			began = time.Now()
			return w.step(ctx, order)
		})

		was := problem
		warm = err == nil
		problem = ""
		if err != nil {
			problem = err.Error()
		}
		if was == "" && err != nil && ctx.Err() == nil {
			s.rt.log.Warn("cannot update the standby for a table of another node; trying again", "task", order.Task.ID.String(), "error", err)
		}

		long++
		if !warm || time.Since(began) < ShortStep {
			long = 0
		}

		ready := warm && (long == 0 || long >= longSteps)
		if warm && !ready {
			pause = 0
		}

		report(func(x *cluster.KeyIndex) {
			x.Ready = ready
			x.Problem = problem
			x.Percent = 0
			if warm {
				x.Percent = 100
			}
		})
	}
}

// warmer is the state of a follower.
type warmer struct {
	rt       *Runner
	progress func(share float64)
	tables   int64
	version  uint64       // of the connector that cfg is from
	cfg      *config.Sink // nil if the task has no key index
}

// step brings the indexes of a task's tables up to date.
func (w *warmer) step(ctx context.Context, o *standbyOrder) error {
	if o.connector.Version != w.version {
		conn, _, err := w.rt.Options.Parse(o.connector, w.rt.Options.Defaults)
		w.cfg = nil
		if err != nil {
			return err
		}

		if merger, ok := conn.(class.Merger); ok {
			w.cfg, err = merger.Silver(o.Task)
			if err != nil {
				return err
			}
		}

		w.version = o.connector.Version
	}

	if w.cfg == nil || (o.Next && o.connector.Target != cluster.TargetRunning) { // nobody would notice the move
		return nil
	}
	lake, err := w.rt.Host.Lake(ctx, w.cfg.LakeURL)
	if err != nil {
		return err
	}

	tables, err := w.find(ctx, lake, o)
	if err != nil {
		return err
	}

	w.rt.standbys.count.Add(int64(len(tables)) - w.tables)
	w.tables = int64(len(tables))
	for i, path := range slices.Sorted(maps.Keys(tables)) {
		x, err := w.rt.Indexes.Take(ctx, IndexKey{o.Task.ID, w.cfg.LakeURL, path}, false, func() {})
		if x == nil {
			return err
		}

		opts := w.rt.SilverOptions(lake, path, w.cfg.ForTopics(tables[path]...).At(path))
		opts.IndexMemory = testhook.Or[memshare.IndexLimit](ctx, w.rt.StandbyMemory)
		x.Progress = func(share float64) {
			x.moves.Add(1)
			if share > 0 {
				w.progress((float64(i) + share) / float64(len(tables)))
			}
		}

		err = guard.Do(func() error { return silver.Warm(ctx, opts, x.Index) })
		w.rt.Indexes.Give(x)
		if err != nil {
			return err
		}
	}

	return nil
}

// find returns the silver tables of a task with the topics that feed them. For a next owner it also reads the logs of bronze, which
// would otherwise lengthen the pause.
func (w *warmer) find(ctx context.Context, lake objstore.Bucket, o *standbyOrder) (map[string][]string, error) {
	tables, many := map[string][]string{}, layout.TaskHasManyTables(o.Task.ID)
	if !many {
		tables[o.Task.ID.Table] = o.Task.Topics
		if !o.Next {
			return tables, nil
		}
	}

	for _, topic := range o.Task.Topics {
		t, err := w.rt.Tables.Open(ctx, lake, w.cfg.BronzeTable(topic))
		if errors.Is(err, delta.ErrNotTable) {
			continue
		} else if err != nil {
			return nil, err
		}

		if many {
			for _, path := range layout.Of(w.cfg, topic).TablesIn(t.Cached()) {
				tables[path] = append(tables[path], topic)
			}
		}
	}

	return tables, nil
}

// StandbyMemory returns how much memory the index of a table that is only followed may use: its part of what the others leave.
func (r *Runner) StandbyMemory() int64 {
	return max(r.IndexBudget.room()-r.IndexBudget.used.Load(), 0) / max(r.standbys.count.Load(), 1)
}
