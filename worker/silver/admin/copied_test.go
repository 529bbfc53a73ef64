package admin

import (
	"errors"
	"fmt"
	"maps"
	"testing"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver/table"
	"sluice.io/sluice/worker/silver/table/progress"
)

// tableOf returns a table with some properties and files.
func tableOf(t *testing.T, properties map[string]string, files ...*delta.Add) *delta.Table {
	columns := schema.Schema{Fields: []schema.Field{{Name: "n", Type: schema.Of(schema.Long), Nullable: true}}}
	lake := storetest.Wrap(mem.New("lake"))
	return expect.Must(delta.Create(t.Context(), lake, "s", delta.CreateOptions{Schema: columns, Configuration: properties, Files: files}))
}

func TestStoppingAndResumingWritersTakesOneCommitEach(t *testing.T) {
	t.Parallel()

	ctx, old := t.Context(), tableOf(t, map[string]string{"owner": "ann"})
	folder := expect.Must(BeginRebuild(ctx, old.Bucket(), "s", nil))
	before := expect.Must(old.Snapshot(ctx)).Version
	for range 2 {
		expect.NoError(t, StopWriters(ctx, old, folder))
		expect.Equal(t, old.Cached().Metadata.Configuration[PropRebuilding], folder)
	}

	for range 2 {
		expect.NoError(t, ResumeWriters(ctx, old))
		expect.Equal(t, old.Cached().Metadata.Configuration, map[string]string{"owner": "ann"})
	}
	expect.Equal(t, old.Cached().Version, before+2)

	replacement := old.NewCommit(old.Cached())
	replacement.Progress(rebuildAppID+folder, -1, 1)
	expect.NoError(t, replacement.Do(ctx).Err)
	expect.NoError(t, StopWriters(ctx, old, folder))
	expect.Equal(t, old.Cached().Metadata.Configuration[PropRebuilding], "", "after the replacement")
}

func TestAChangeOfPropertiesStartsOverALimitedNumberOfTimes(t *testing.T) {
	t.Parallel()

	for rivals, want := range map[int]string{maxEditAttempts - 1: "", maxEditAttempts: "change the properties of"} {
		shared := tableOf(t, map[string]string{"owner": "ann"})
		err := editProperties(t.Context(), shared, func(_ *delta.Snapshot, properties map[string]string) error {
			properties["owner"] = "bob"
			return editProperties(t.Context(), shared, func(s *delta.Snapshot, others map[string]string) error {
				others["rival"] = fmt.Sprint(min(int(s.Version)+1, rivals))
				return nil
			})
		})
		expect.Error(t, err, want, rivals)
	}
}

func TestACopyIsOutdatedByAnyOtherFile(t *testing.T) {
	t.Parallel()

	version := func(paths string) *delta.Snapshot {
		return tableOf(t, nil, &delta.Add{Path: paths[:1], Size: 1}, &delta.Add{Path: paths[1:], Size: 1}).Cached()
	}
	rebuilt := progress.New("c")
	expect.Equal(t, copiedOtherRows(rebuilt, version("ab")), false, "without a copy")

	rebuilt.Merged[progress.CopyFilesKey] = FilesDigest(version("ab"))
	for paths, want := range map[string]bool{"ab": false, "ba": false, "ac": true, "cb": true} {
		expect.Equal(t, copiedOtherRows(rebuilt, version(paths)), want, paths)
	}

	rebuilt.Merged[progress.CopyFilesKey] = FilesDigest(tableOf(t, nil).Cached())
	expect.Equal(t, copiedOtherRows(rebuilt, version("ab")), true, "the table was empty")
}

func TestAFileIsMissingOnlyIfTheStoreSaysSo(t *testing.T) {
	t.Parallel()

	s := tableOf(t, nil).Cached()
	lake := s.Table().Bucket().(*storetest.Bucket).Fail(storetest.Stat, "s/denied", errors.New("access denied"))
	expect.NoError(t, lake.Put(t.Context(), "s/whole", []byte("abc")))
	expect.NoError(t, lake.Put(t.Context(), "s/short", []byte("a")))
	for path, want := range map[string]bool{"whole": false, "short": true, "gone": true, "denied": false} {
		expect.Equal(t, IsMissing(t.Context(), s, &delta.Add{Path: path, Size: 3}), want, path)
	}
}

func TestAReplacementRecordsWhereItsRowsAreFrom(t *testing.T) {
	t.Parallel()

	origin := map[string]string{lakeformat.PropContinued: "{}", lakeformat.PropContinued + ".a": "1", lakeformat.PropContinued + ".b": "2"}
	origin[table.PropBronze] = "false"
	properties := map[string]string{PropTransformConfigs: NewTransformConfigs(masking("a")).String()}
	maps.Copy(properties, origin)
	old := tableOf(t, properties).Cached()

	own := NewTransformConfigs(smt.TransformConfig{Masks: []string{"a", "b"}, Decoding: "d"})
	for name, c := range map[string]struct {
		next map[string]string
		rows int64
		want string
	}{
		"copied rows":       {map[string]string{PropTransformConfigs: own.String()}, 1, `"imported":{"masks":["a","b"]}`},
		"no copied row":     {map[string]string{PropTransformConfigs: own.String()}, 0, ""},
		"during an upgrade": {nil, 1, ""},
	} {
		got := metadataOf(&delta.Snapshot{Metadata: &delta.Metadata{}}, old).Configuration
		rebuilt := &progress.Progress{Merged: map[string]int64{progress.CopyRowsKey: c.rows}}
		InheritImport(got, properties)
		expect.NoError(t, describeCopiedRows(&delta.Metadata{Configuration: got}, rebuilt, tableOf(t, c.next).Cached(), old))
		expect.Contains(t, got[PropTransformConfigs], c.want, name)
		if c.want != "" {
			delete(got, PropTransformConfigs)
		}
		expect.Equal(t, got, origin, name)
	}
}
