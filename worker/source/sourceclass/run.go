package sourceclass

import (
	"context"
	"errors"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/cluster/activity"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/sys/memshare"
	"sluice.io/sluice/internal/text/redact"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/source"
	"sluice.io/sluice/worker/source/pipe"
	"sluice.io/sluice/worker/source/reverify"
	"sluice.io/sluice/worker/tableio"
	"sluice.io/sluice/worker/task/watchdog"
)

// run is a run of the task. It is a class.Service.
type run struct {
	*connector
	task     *class.Task
	loop     *source.Source
	requests *reverify.Requests
	schedule *reverify.Schedule
	rounds   *barrierCoordinators
}

// Run implements class.Connector.
func (c *connector) Run(ctx context.Context, t *class.Task) error {
	cl, release, err := t.Host.Kafka(ctx, c.Kafka)
	if err != nil {
		return class.BrokerError(err)
	}
	defer release()

	if t.DataDir != "" {
		c.Options.TempDir = filepath.Join(t.DataDir, "source", "of-"+c.Options.Name)
	}

	cfg := c.config(cl)
	cfg.Notices = discreetReporter{t.Notices, c}
	cfg.Watch = discreetStatus{t.Status, c}
	cfg.Log = t.Log
	cfg.MaxRecord = memshare.Record.Of(t.MemoryLimit)
	r := &run{connector: c, task: t, requests: reverify.NewRequests()}
	r.rounds = &barrierCoordinators{run: r, watch: watchdog.From(ctx), checked: map[string]uint64{}, active: map[string]*activeCoordinator{}}
	cfg.LastRound = r.rounds.lastRound
	cfg.Sinks = background{r}.Sinks
	cfg.UnreadableSinks = func() []string { return c.unreadableSinks(t.Connectors()) }
	cfg.PatchSink = r.patchSink
	cfg.OpenLake = t.Host.Lake
	cfg.VectorWrites = t.Host.VectorWrites
	cfg.Written = t.Host.Written
	cfg.Accounts = t.Host
	r.schedule = r.newSchedule()
	cfg.Verified = r.schedule.Config.Interval > 0
	r.loop = source.New(cfg)
	t.Status.Measure(func(f *cluster.TaskFigures) { f.Records = r.loop.Status().Events })
	defer t.Host.Serve(r)()

	verify := func(ctx context.Context) error { return class.Beside(ctx, r.requests.Run, r.schedule.Run) }
	err = class.Beside(ctx, r.loop.Run, func(ctx context.Context) error { return class.Beside(ctx, verify, r.rounds.Run) })
	switch {
	case err == nil || ctx.Err() != nil:
		return nil
	case errors.Is(err, pipe.ErrTakenOver):
		return tableio.Permanent(err)
	case source.Permanent(err):
		public := redact.Text(err)
		if public != err.Error() {
			t.Log.Error("the source cannot continue", "error", c.Scrub(err.Error()))
		}
		if f, ok := errors.AsType[*capture.Finding](err); ok && f.NeedsNode {
			return tableio.Permanent(&capture.Finding{Text: c.Scrub(public), NeedsNode: true})
		}
		return tableio.Permanent(errors.New(c.Scrub(public)))
	}

	return err
}

// patchSink changes properties of a sink, unless a file defines it.
func (r *run) patchSink(ctx context.Context, name string, patch map[string]*string) error {
	if slices.ContainsFunc(r.task.Connectors(), func(c cluster.Connector) bool { return c.Name == name && c.Origin.File != "" }) {
		return errors.New("a file in connectors.dir defines the sink; hide the columns for all of its topics there")
	}

	_, err := r.task.Port.Patch(ctx, name, patch)
	if err == nil {
		text := "The source " + r.Options.Name + " changed " + strings.Join(slices.Sorted(maps.Keys(patch)), ", ") + " to keep columns hidden"
		activity.Report(ctx, name, activity.New(activity.Changed, text))
	}
	return err
}

// Answer implements class.Service.
func (r *run) Answer(ctx context.Context, q class.Request, connectors []cluster.Connector) (any, error) {
	switch q.Op {
	case "status":
		st := r.loop.Status()
		st.Waiting, st.LastGap = r.Scrub(st.Waiting), r.Scrub(st.LastGap)
		for i := range st.Tables {
			st.Tables[i].Reason = r.Scrub(st.Tables[i].Reason)
			st.Tables[i].PendingRepair = r.Scrub(st.Tables[i].PendingRepair)
			st.Tables[i].Verification = r.schedule.Of(st.Tables[i].Name)
		}

		if st.Tables == nil {
			st.Tables = []capture.TableStatus{}
		}
		return st, nil
	case "snapshot":
		if len(q.Tables) == 0 {
			return nil, class.Invalidf("specify the tables to copy, as SCHEMA.TABLE in the command or ?table=SCHEMA.TABLE in the URL")
		}
		return map[string]string{"message": "The request was saved, and the source will copy " + strings.Join(q.Tables, ", ") + " again. `" +
			notice.Command("sluice", "connector", "status", q.Connector) + "` shows the progress."}, r.discreet(r.loop.Snapshot(ctx, q.Tables))
	case "verify":
		return r.startVerify(q.Tables, connectors)
	case "verified":
		return r.requests.Result(q.ID)
	}

	return nil, class.Invalidf("the request %q requires a newer release: upgrade the node that runs the task", q.Op)
}

// Topics implements class.Service.
func (r *run) Topics() (topics []string) {
	for _, t := range r.loop.Status().Tables {
		if t.Topic != "" {
			topics = append(topics, t.Topic)
		}
	}
	return topics
}

// discreet returns an error whose text has references in place of their values. err may be nil.
func (c *connector) discreet(err error) error {
	if err == nil {
		return nil
	}
	return discreetError{err, c.Scrub(err.Error())}
}

type discreetError struct {
	cause error
	text  string
}

func (e discreetError) Error() string { return e.text }
func (e discreetError) Unwrap() error { return e.cause }

// discreetStatus and discreetReporter keep the values of references out of what everybody sees.
type (
	discreetStatus struct {
		class.Status
		c *connector
	}
	discreetReporter struct {
		notice.Reporter
		c *connector
	}
)

func (s discreetStatus) Fail(reason string)    { s.Status.Fail(s.c.Scrub(reason)) }
func (s discreetStatus) Waiting(reason string) { s.Status.Waiting(s.c.Scrub(reason)) }

func (b discreetReporter) Raise(n notice.Notice) {
	n.Text, n.Repair = b.c.Scrub(n.Text), b.c.Scrub(n.Repair)
	b.Reporter.Raise(n)
}
