package sourceclass

import (
	"context"
	"errors"
	"fmt"
	"time"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/text/redact"
	"sluice.io/sluice/worker/source"
	"sluice.io/sluice/worker/source/reverify"
	"sluice.io/sluice/worker/source/rowdiff"
)

// background is a run as its schedule of verifications sees it.
type background struct{ *run }

var _ reverify.Source = background{}

func (r *run) newSchedule() *reverify.Schedule {
	return &reverify.Schedule{
		Source:  background{r},
		Options: r.Options,
		Config:  config.VerificationOf(r.props),
		Notices: discreetReporter{r.task.Notices, r.connector},
		Log:     r.task.Log,
	}
}

func (b background) Status() capture.Status { return b.loop.Status() }
func (b background) Sinks() []*config.Sink  { return b.sinksOf(b.task.Connectors()) }
func (b background) Requested() bool        { return b.requests.Pending() }

func (b background) Lake(ctx context.Context, url string) (objstore.Bucket, error) {
	return b.task.Host.Lake(ctx, url)
}

func (b background) Repair(ctx context.Context, table string) error {
	return b.public(b.loop.Repair(ctx, table))
}

func (b background) RepairRows(ctx context.Context, t capture.TableStatus) (capture.Repair, error) {
	var all []source.Silver
	for _, sink := range b.Sinks() {
		if !reverify.Merges(sink, t) {
			continue
		}
		to, err := b.silver(ctx, t, sink)
		if err != nil {
			return capture.Repair{}, b.public(err)
		}
		all = append(all, to)
	}

	result, err := b.loop.RepairRows(ctx, t.Name, all, b.schedule.Config.Timeout)
	return result, b.public(err)
}

func (b background) Compare(ctx context.Context, t capture.TableStatus, sink *config.Sink) (capture.Verdict, time.Duration, error) {
	to, err := b.silver(ctx, t, sink)
	if err != nil {
		return capture.Verdict{}, 0, b.public(err)
	}

	timeout := b.schedule.Config.Timeout
	verdict, busy, err := b.loop.VerifyInBackground(ctx, t.Name, to, timeout)
	if errors.Is(err, rowdiff.ErrReadTimeout) {
		return verdict, busy, fmt.Errorf("%w (%v): raise it, or run `sluice source verify` when the database is less busy",
			reverify.ErrTooSlow, timeout)
	}
	return verdict, busy, b.public(err)
}

// public returns an error without secrets and values of rows, since it is stored in the lake and shown in the status. err may be nil.
func (b background) public(err error) error {
	if err == nil {
		return nil
	}
	return discreetError{err, b.Scrub(redact.Text(err))}
}
