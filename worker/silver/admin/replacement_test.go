package admin

import (
	"log/slog"
	"testing"

	"sluice.io/sluice/connectors/delta"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/connectors/store/mem"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/internal/taskkit/rebuildlog"
	"sluice.io/sluice/worker/silver/progress"
)

func TestOnlyTheCurrentRebuildChangesItsTable(t *testing.T) {
	t.Parallel()

	ctx, lake := t.Context(), mem.New("lake")
	options := delta.CreateOptions{Schema: schema.Schema{Fields: []schema.Field{{Name: "n", Type: schema.Of(schema.Long)}}}}
	old := expect.Must(delta.Create(ctx, lake, "s", options))
	former := expect.Must(BeginRebuild(ctx, lake, "s", nil))
	current := expect.Must(BeginRebuild(ctx, lake, "s", &Migration{Topic: "t"}))

	expect.NoError(t, StopWriters(ctx, old, former))
	expect.NoError(t, deleteOrder(ctx, lake, "s", former))
	expect.Equal(t, rebuildlog.Of(old.Cached())[PropRebuilding], "")
	expect.Equal(t, expect.Must(MigrationOf(ctx, lake, "s/"+former)), nil)
	expect.Equal(t, expect.Must(MigrationOf(ctx, lake, "s/"+current)), &Migration{Topic: "t"})

	// Its copy is of other files than the table has now.
	options.Progress = []delta.Txn{{AppID: "sluice/c/" + progress.CopyFilesFeed, Version: FilesDigest(old.Cached()) ^ 1}}
	expect.Must(delta.Create(ctx, lake, "s/"+current, options))
	expect.Equal(t, expect.Must(TakePlace(ctx, lake, "s", current, "c", slog.Default())), false)

	expect.Must(rebuildlog.Fence(ctx, old, current))
	_, err := TakePlace(ctx, lake, "s", current, "c", slog.Default())
	expect.Error(t, err, "was cancelled")
}

func TestAReplacementLacksTheSameRecordsAsAnUndoneTable(t *testing.T) {
	t.Parallel()

	for restored, want := range map[int64]bool{0: false, 1: true} {
		before, after := rebuildlog.Properties{}, rebuildlog.Properties{}
		before.SetUndo(&rebuildlog.Undo{Restored: restored})

		old := &delta.Snapshot{Metadata: &delta.Metadata{Configuration: before}}
		expect.NoError(t, describeCopiedRows(&delta.Metadata{Configuration: after}, progress.New("c"), old, old))
		expect.Equal(t, after.Undo() != nil, want)
	}
}
