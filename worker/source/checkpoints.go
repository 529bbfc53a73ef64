package source

import (
	"context"
	"reflect"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/capture"
)

// checkpoint waits for all events, then stores the progress, and only then lets the database discard its log.
func (r *session) checkpoint(ctx context.Context) error {
	if err := r.sync(ctx); err != nil {
		return err
	}
	if r.log != nil && r.refs == 0 {
		at := r.log.Position()
		r.head.Position = &at
	}

	r.prune()
	r.head.Mending = r.head.Mending && len(r.queue) > 0
	var records []connectors.Record
	for id := range r.dirty {
		if t := r.tables[id]; t == nil {
			records = append(records, tableRecord(id, nil))
		} else if !t.unlisted {
			records = append(records, tableRecord(id, &t.tableState))
		}
	}

	if r.excludedChanged { // after the tables, which may have inherited from a record that is removed
		records = append(records, r.excluded.changesSince(r.storedExcluded)...)
	}

	if len(records) > 0 || !reflect.DeepEqual(r.head, r.stored) || (r.direct != nil && len(r.direct.tables) > 0) {
		if err := save(ctx, r.writer, r.Options.Name, append(records, headRecord(r.head))...); err != nil {
			return err
		}
	} else if err := r.checkOwner(ctx); err != nil {
		return err
	}

	r.markStored()
	r.reportSent()
	if len(r.dirty) > 0 {
		clear(r.dirty)
		r.showTables()
	}

	r.show(func(st *capture.Status) { st.Position = r.position.Text })
	if r.log != nil {
		r.log.Confirm(r.position)
	}
	if r.reading { // a session that only gets as far as opening the log is no progress
		r.reportProgress()
	}
	return nil
}

// reportProgress tells the watchdog that the session works, unless it has yet to pass the place where earlier ones have failed.
func (r *session) reportProgress() {
	r.out.report()
	if !r.stuck || r.reached != r.failedAt || time.Since(r.began) > probation {
		r.Watch.Done(r.pace.idle)
	}
}

// markStored records that Kafka has the head and all events before it.
func (r *session) markStored() {
	r.stored = r.head
	r.storedExcluded = r.excluded
	r.excludedChanged = false
	r.position = *r.head.Position
	r.unsaved = false
	r.checkpointed = time.Now()
}
