package deferral

import (
	"errors"
	"testing"

	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver/lifecycle/rebuildlog"
	"sluice.io/sluice/worker/sink/rebuild/restorepoint"
)

func TestOnlyANewFilterMakesACancellationReadTheTopicAgain(t *testing.T) {
	for setting, drops := range map[string]bool{narrower: true, "silver.partition.by=n": false} {
		t.Run(setting, func(t *testing.T) {
			ctx, lake, present := t.Context(), mem.New("lake"), sinkWith(t, setting)
			status := expect.Must(present.Topic(lake, "t").Read(ctx))
			edit := func(change func(*restorepoint.Record)) {
				expect.NoError(t, status.Edit(ctx, func(r *restorepoint.Record) error { change(r); return nil }))
			}

			changes := rebuildlog.Changes{}
			changes.Add(nil, patchOf(setting))
			edit(func(r *restorepoint.Record) {
				r.Open = &restorepoint.Point{Tables: map[string]*restorepoint.Table{"silver/own": {}}}
				waiting := map[string]restorepoint.Waiting{"silver/foreign": {Defers: true}, "silver/own": {Defers: true}}
				r.Rebuild = &restorepoint.Rebuild{Changes: changes, Waiting: waiting}
			})

			found := Tables{}
			present.addWatched(found, status)
			expect.Equal(t, len(found), 2)
			expect.NoError(t, found.NoteDroppedTable(ctx))

			edit(func(r *restorepoint.Record) { r.Rebuild = nil })
			expect.Equal(t, status.Open.HasChangedTables(), drops)
			expect.Equal(t, errors.Is(found.NoteDroppedTable(ctx), ErrEnded), drops, "a writer that has missed the end")
		})
	}
}
