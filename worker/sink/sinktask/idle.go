package sinktask

import (
	"cmp"
	"context"
	"slices"
	"time"

	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/sys/memshare"
	"sluice.io/sluice/internal/sys/testhook"
	"sluice.io/sluice/worker/deadletter"
	"sluice.io/sluice/worker/silver/checks/filecheck"
	"sluice.io/sluice/worker/sink"
)

// WithPolls calls work while u.Polls is open. Events for some topics and tables wake it. The context of work ends if a poll panics.
func (u *TaskRun) WithPolls(names []string, work func(context.Context) error) (err error) {
	for _, name := range names { // The reason why this task starts may concern the other tasks of its topics.
		u.Runner.Polls.Wake(name)
	}
	u.Runner.reporters.Store(u.Task.ID.Connector, u.Notices)
	polls, ctx := u.Runner.Polls.NewGroup(u.Ctx, names...)
	u.Polls = polls
	defer func() { err = cmp.Or(polls.Close(), err) }()
	return work(ctx)
}

// CloseAtOnce returns nil, unless a test has set it.
func (u *TaskRun) CloseAtOnce() memshare.CloseAtOnce {
	return testhook.Or[memshare.CloseAtOnce](u.Ctx, nil)
}

// DecodersIdleAfter returns the time without records after which the run frees its decoders and builders. New ones need no requests, so
// it does not wait until memory is short.
func (u *TaskRun) DecodersIdleAfter() time.Duration {
	if u.CloseAtOnce() != nil {
		return 0
	}
	return CloseSoonAfter
}

// wakeNoticed wakes the tasks that must act on a notice. That is how requests and findings of other nodes reach them.
func (r *Runner) wakeNoticed() {
	for _, value := range r.reporters.Range {
		reporter := value.(notice.Reporter)
		for _, key := range slices.Concat(reporter.Keys(deadletter.KindRetry), reporter.Keys(filecheck.KindMissing)) {
			r.Polls.Wake(key.Table)
		}
		for _, key := range sink.GapNotices(reporter) {
			r.Polls.Wake(sink.GapTopic(key))
		}
	}
}

// RestingPoll is how often the store is asked for versions of other writers if there should be none. It is less than idle.After, so
// that a table finds the last commit of a former owner before it becomes idle.
const RestingPoll = 10 * time.Second
