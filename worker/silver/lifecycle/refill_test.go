package lifecycle

import (
	"testing"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/lifecycle/rebuildlog"
)

func TestReleasedColumnsDoNotRepeatARefusedRebuild(t *testing.T) {
	t.Parallel()

	_, actions := Next(State{Phase: Live, tried: true}, ColumnsReleased{}, 0)
	expect.Equal(t, actions, []Action{ForgetHolds})
}

func TestAFencedRebuildBeginsAgain(t *testing.T) {
	t.Parallel()

	ctx, lake := t.Context(), mem.New("lake")
	columns := schema.Schema{Fields: []schema.Field{{Name: "n", Type: schema.Of(schema.Long)}}}
	old := expect.Must(delta.Create(ctx, lake, "s", delta.CreateOptions{Schema: columns}))
	dir := expect.Must(admin.BeginRebuild(ctx, lake, "s", nil))
	expect.Equal(t, expect.Must(Recover(ctx, lake, "s")).Pending, None)

	expect.Must(rebuildlog.Fence(ctx, old, dir))
	expect.Equal(t, expect.Must(Recover(ctx, lake, "s")).Pending, Rebuild)
}
