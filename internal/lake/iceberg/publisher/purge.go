package publisher

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"sluice.io/sluice/internal/lake/iceberg/copied"
	"sluice.io/sluice/internal/lake/iceberg/export"
)

// An erasure repeats its request to purge a table's copies until it gets a final answer. So the publisher stores nothing, and a new leader
// continues the work.

// purgeEvery is the time between two attempts at a purge.
const purgeEvery = 5 * time.Second

// purging is the last purge that was requested for a table.
type purging struct {
	request copied.Purge
	outcome copied.Outcome
	isDue   bool // in the next attempt
	dueAt   time.Time
}

// PurgeAnywhere passes a request to the node that publishes the table, and returns how far it is.
func (p *Peers) PurgeAnywhere(ctx context.Context, q copied.Purge) copied.Outcome {
	return p.askToPurge(ctx, p.cluster().LeaderInfo().ID, q)
}

func (p *Peers) askToPurge(ctx context.Context, node string, q copied.Purge) (outcome copied.Outcome) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()

	if p.ask(ctx, node, request{Purge: &q}, &outcome) != nil {
		return copied.Outcome{}
	}
	return outcome
}

// purge answers a request. The leader also asks the nodes that publish for it.
func (p *Peers) purge(ctx context.Context, q copied.Purge) copied.Outcome {
	p.mu.Lock()
	delegates := slices.Collect(maps.Keys(p.reported))
	p.mu.Unlock()

	outcome := p.Purge(q)
	for _, node := range delegates {
		if outcome.State == "" && p.cluster().LeaderInfo().Self {
			outcome = p.askToPurge(ctx, node, q)
		}
	}
	return outcome
}

// Purge begins or continues a purge, and returns how far it is.
func (p *Publisher) Purge(q copied.Purge) (outcome copied.Outcome) {
	for _, w := range p.workers() {
		outcome = cmp.Or(outcome, w.requestPurge(q))
	}
	return outcome
}

func (w *worker) requestPurge(q copied.Purge) copied.Outcome {
	leads := w.Leads(w.destination)
	w.mu.Lock()
	defer w.mu.Unlock()

	if _, published := w.status.tables[q.Table]; !leads || !published || w.status.lake != q.Lake {
		return copied.Outcome{}
	}
	w.inbox.purges[q.Table] = q
	w.wakeUp()

	if known := w.status.purges[q.Table]; known.request == q {
		return known.outcome
	}
	return copied.Outcome{State: copied.Working}
}

// notePurge makes the table due for a purge, unless that has ended or was just tried.
func (t *table) notePurge(q copied.Purge) {
	if t.purging.request != q {
		t.purging = purging{request: q, outcome: copied.Outcome{State: copied.Working}}
		t.stopCopying() // It may be copying erased rows.
	}
	if t.purging.outcome.State == copied.Ended || time.Since(t.purging.dueAt) < purgeEvery {
		return
	}

	t.purging.isDue = true
	t.purging.dueAt = time.Now()
	t.noteChange(time.Now())
	t.urgent = t.urgent || !t.isCopying() // The end of a copy makes it urgent.
}

// purge deletes the old copies of a table whose publication has just been tried.
func (d *draft) purge(ctx context.Context, to export.Destination) copied.Outcome {
	err, awaitsCopy := d.Err, errors.Is(d.Err, export.ErrCopying)
	isRunning := d.isCopying() && d.Backlog == d.copying.Backlog // A new backlog starts after this attempt.

	if err == nil || (awaitsCopy && !isRunning) { // An entry without snapshots need not wait for its first copy.
		err = export.Purge(ctx, to, &d.Publication, d.purging.request.First)
	}

	_, remains := errors.AsType[*export.RemainsError](err)
	switch {
	case err == nil:
		return copied.Outcome{State: copied.Ended, Location: d.CopiesAt, KeepsSnapshots: d.InLake && d.ExpiryErr != nil}
	case remains:
		keepsSnapshots := errors.Is(err, export.ErrSnapshotsKept)
		return copied.Outcome{State: copied.Ended, Location: d.CopiesAt, Problem: err.Error(), KeepsSnapshots: keepsSnapshots}
	case awaitsCopy:
		return copied.Outcome{State: copied.Working}
	}

	return copied.Outcome{State: copied.Failing, Problem: err.Error()}
}

// forgetCopies deletes the record of a dropped table's copies, unless they remain.
func (d *draft) forgetCopies(ctx context.Context, to export.Destination) error {
	err := export.Purge(ctx, to, &d.Publication, 0)
	if _, remains := errors.AsType[*export.RemainsError](err); remains {
		return nil
	}
	if err != nil {
		return err
	}
	return to.Lake.Delete(ctx, recordOf(&d.Publication).Key())
}

// purgingOf returns the purge of a table for the status. A problem anywhere in its group may keep it from ever being tried.
func (w *worker) purgingOf(t *table) purging {
	p := t.purging
	if p.outcome.State != copied.Working {
		return p
	}

	for _, other := range t.group.tables {
		if problem := w.problemOf(other); problem != nil {
			p.outcome = copied.Outcome{State: copied.Failing, Problem: problem.Error()}
		}
	}
	return p
}
