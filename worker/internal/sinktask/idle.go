package sinktask

import (
	"cmp"
	"context"
	"slices"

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
