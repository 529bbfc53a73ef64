package sinktask

import (
	"cmp"
	"context"
	"slices"
	"time"

	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/internal/class/sink"
	"sluice.io/sluice/worker/internal/intact"
	"sluice.io/sluice/worker/internal/letters"
)

// withPolls calls work while u.polls is open. Events for some topics and tables wake it. The context of work ends if a poll panics.
func (u *run) withPolls(names []string, work func(context.Context) error) (err error) {
	for _, name := range names { // The reason why this task starts may concern the other tasks of its topics.
		u.rt.polls.Wake(name)
	}
	u.rt.boards.Store(u.task.ID.Connector, u.notices)
	polls, ctx := u.rt.polls.NewGroup(u.ctx, names...)
	u.polls = polls
	defer func() { err = cmp.Or(polls.Close(), err) }()
	return work(ctx)
}

// wakeNoticed wakes the tasks that must act on a notice. That is how requests and findings of other nodes reach them.
func (r *Runner) wakeNoticed() {
	for _, value := range r.boards.Range {
		board := value.(notice.Board)
		for _, key := range slices.Concat(board.Keys(letters.KindRetry), board.Keys(intact.KindMissing)) {
			r.polls.Wake(key.Table)
		}
		for _, key := range sink.GapNotices(board) {
			r.polls.Wake(sink.GapTopic(key))
		}
	}
}

// followAndTidy merges and maintains the tables until the run ends.
func (t *tableRun) followAndTidy() error {
	names := append([]string{t.u.task.ID.Table}, t.u.task.Topics...)
	for _, x := range t.feeds {
		names = append(names, x.path)
	}
	return t.u.withPolls(names, func(ctx context.Context) error {
		t.startTidying(ctx)
		return t.follow(ctx)
	})
}

// pause waits until there may be something to do.
func (t *tableRun) pause(context.Context) {
	wait := t.poll
	if every, ok := t.roundPoll(); ok {
		wait = min(wait, every)
	}
	if !t.restUntil.IsZero() {
		wait = min(wait, time.Until(t.restUntil))
	}
	if !t.atRest() {
		t.u.polls.Wake()
	}
	t.done(t.poll + t.u.rt.polls.Cycle())
	t.u.polls.Sleep(wait, t.wake)
	t.u.watchdog.Resume()
}

// atRest reports whether the task has no unfinished work, and this node will learn of new records without asking the lake. A task with
// many tables is never at rest: it already polls once for all of them.
func (t *tableRun) atRest() bool {
	o, one := t.mergers.(*oneTable)
	if !one || o.rebuildDir != "" || !o.atRest() || t.states.unsaved {
		return false
	}
	return t.u.rt.paces.alone(t.cfg.Name, t.u.task.Topics)
}
