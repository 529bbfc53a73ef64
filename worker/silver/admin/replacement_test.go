package admin

import (
	"errors"
	"log/slog"
	"testing"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver/lifecycle/rebuildlog"
	"sluice.io/sluice/worker/silver/table/progress"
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
	options.Progress = []delta.Txn{{AppID: "sluice/c/" + progress.CopyFilesKey, Version: FilesDigest(old.Cached()) ^ 1}}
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

func TestADamagedRequestIsNoMigration(t *testing.T) {
	t.Parallel()

	lake := mem.New("lake")
	expect.NoError(t, lake.Put(t.Context(), "s/"+rebuildObject, []byte(`{"version":"x","migration":{}}`)))
	expect.Equal(t, expect.Must(MigrationOf(t.Context(), lake, "s")), nil)
}

func TestARebuildThatIsBehindItsTableDoesNotReplaceIt(t *testing.T) {
	t.Parallel()

	ctx, old := t.Context(), tableOf(t, nil)
	folder := expect.Must(BeginRebuild(ctx, old.Bucket(), "s", nil))
	rebuilt := expect.Must(delta.Create(ctx, old.Bucket(), "s/"+folder, delta.CreateOptions{Schema: old.Cached().Schema()}))
	for merged, version := range map[*delta.Table]int64{old: 5, rebuilt: 4} {
		done, c := progress.New("c"), merged.NewCommit(expect.Must(merged.Snapshot(ctx)))
		done.Bind("bronze/t", "id", nil, version)
		done.Put(c, map[string]int64{"bronze/t": version})
		expect.NoError(t, c.Do(ctx).Err)
	}

	expect.Equal(t, expect.Must(TakePlace(ctx, old.Bucket(), "s", folder, "c", slog.Default())), false)
}

func TestOnlyAnUnreachableFileStopsTheCountOfRowsThatARebuildWouldLose(t *testing.T) {
	t.Parallel()

	options := delta.CreateOptions{Files: []*delta.Add{{Path: "f", Size: 20}}}
	options.Schema.Fields = []schema.Field{{Name: lakeformat.ColEventID, Type: schema.Of(schema.String), Nullable: true}}

	for cause, want := range map[error]string{nil: "", objstore.ErrNotFound: "", errors.New("access denied"): "access denied"} {
		lake := storetest.Wrap(mem.New("lake"))
		s := expect.Must(delta.Create(t.Context(), lake, "s", options)).Cached()
		expect.NoError(t, lake.Put(t.Context(), "s/f", make([]byte, 20)))
		lake.Fail(storetest.Get|storetest.ReadRange, "s/f", cause)

		_, err := Losses(t.Context(), s, func(Event) bool { return true })
		expect.Error(t, err, want, cause)
	}
}

// The caller may have merged more changes into the replacement than the table has got.
func TestASwitchByAnotherOwnerIsNotReportedAsDone(t *testing.T) {
	t.Parallel()

	ctx, old := t.Context(), tableOf(t, nil)
	folder := expect.Must(BeginRebuild(ctx, old.Bucket(), "s", nil))
	expect.Must(delta.Create(ctx, old.Bucket(), "s/"+folder, delta.CreateOptions{Schema: old.Cached().Schema()}))
	expect.Equal(t, expect.Must(TakePlace(ctx, old.Bucket(), "s", folder, "c", slog.Default())), true)

	_, err := TakePlace(ctx, old.Bucket(), "s", folder, "c", slog.Default())
	expect.Error(t, err, "another owner has completed the rebuild")
}
