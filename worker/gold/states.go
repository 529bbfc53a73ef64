package gold

import (
	"context"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/consistent"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/sql"
	"sluice.io/sluice/worker/class"
)

const (
	// localStatePoll and remoteStatePoll are the first pauses of a table that waits for a state in a directory and on object storage.
	localStatePoll  = 10 * time.Millisecond
	remoteStatePoll = 200 * time.Millisecond
	// heldAfter is how long a table may be behind its sources before the status of its task reports that.
	heldAfter = 30 * time.Second
)

// states returns what chooses the versions of the sources, from the sinks that currently write states into the lake.
func (g connector) states(t *class.Task, lake objstore.Bucket) *sql.States {
	return sql.NewStates(func(context.Context) (stores []consistent.Store, _ error) {
		for _, c := range t.Connectors() {
			if config.WritesStates(c.Config, g.defaults.LakeURL, g.LakeURL) {
				stores = append(stores, consistent.Store{Lake: lake, Connector: c.Name})
			}
		}
		return stores, nil
	})
}

// statePoll decides when a table checks for the next state. A commit to a source wakes the table, but the state that lists the commit is
// written a little later, and perhaps by another node. So a table that is behind its sources checks soon, and then less and less often.
type statePoll struct {
	first time.Duration
	pause time.Duration
	state time.Time // of the state after which the pause has grown
}

func newStatePoll(lake objstore.Bucket) *statePoll {
	if objstore.Remote(lake) {
		return &statePoll{first: remoteStatePoll}
	}
	return &statePoll{first: localStatePoll}
}

// next returns the pause after a step with a choice, which is at most the usual one.
func (p *statePoll) next(c sql.Choice, usual time.Duration) time.Duration {
	switch {
	case c.BehindSince.IsZero():
		p.pause = usual
	case !c.BehindSince.Equal(p.state):
		p.pause = p.first
	default:
		p.pause *= 2
	}

	p.state = c.BehindSince
	p.pause = min(p.pause, usual)
	return p.pause
}

// reportProgress reports a step that has done all that the states allow, so the task is not stalled. If the table has not been current for
// some time, the status gives the reason, which makes the table and those that read it need attention.
func reportProgress(status class.Status, c sql.Choice, current time.Time, rest time.Duration) {
	if c.BehindSince.IsZero() || time.Since(current) < heldAfter {
		status.Done(rest)
		return
	}

	cause := "no newer state with whole transactions has been written"
	if len(c.Holds) > 0 {
		cause = c.Holds[0].Cause()
	}
	status.Alive(rest)
	status.Waiting("the table is behind its sources, because " + cause)
}

const kindStateLost = "state-lost"

// noteLostState keeps a notice while the rows of a table come from the newest versions of its sources, because their state cannot be read.
// It must be called only after a step that has succeeded, since any other step leaves the rows as they were.
func noteLostState(reporter notice.Reporter, connector, path string, c sql.Choice) {
	key := notice.Key{Kind: kindStateLost, Table: path}
	if c.Lost == "" {
		reporter.Clear(key)
		return
	}

	reporter.Raise(notice.Notice{
		Key:      key,
		Standing: true,
		Repair: notice.Advise(notice.Command("sluice", "connector", "status", connector),
			"If the source of these tables is paused or one of them has failed, resume or fix it."),
		Text: "Table " + path + " may contain parts of transactions, because " + c.Lost + ". The notice ends with the next state that " +
			"contains all tables of the query.",
	})
}
