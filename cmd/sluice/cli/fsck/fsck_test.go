package fsck

import (
	"bytes"
	"errors"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestARepairOutlastsACommitDuringTheCheck(t *testing.T) {
	lake := mem.New("lake")
	columns := schema.Schema{Fields: []schema.Field{{Name: "id", Type: schema.Of(schema.Long), Nullable: true}}}
	table := expect.Must(delta.Create(t.Context(), lake, "t", delta.CreateOptions{Schema: columns}))

	row := columnar.NewBuilder(columns)
	expect.NoError(t, row.Append(0, connectors.Int(schema.Long, 1)))
	var file bytes.Buffer
	writer := expect.Must(columnar.NewWriter(&file, columns, columnar.WriterOptions{}))
	expect.NoError(t, writer.Write(row.NewRecord()))
	expect.Must(writer.Close())

	names := []string{"missing.parquet", "replaced.parquet", "restored.parquet"}
	appending := table.NewCommit(table.Cached())
	for _, name := range names {
		expect.NoError(t, lake.Put(t.Context(), "t/"+name, file.Bytes()))
		appending.Append(delta.Add{Path: name, Size: int64(file.Len()), DataChange: true, Stats: `{"numRecords":1}`})
	}

	expect.NoError(t, appending.Do(t.Context()).Err)
	for _, name := range names {
		expect.NoError(t, lake.Delete(t.Context(), "t/"+name))
	}

	checked := table.Cached()
	report := expect.Must(Check(t.Context(), lake, "t", func() (*delta.Snapshot, error) { return checked, nil }, rows.FsckOptions{}))

	owner := expect.Must(delta.Open(t.Context(), lake, "t"))
	replaced, _ := checked.File("replaced.parquet")
	rival := owner.NewCommit(owner.Cached())
	rival.SetMetadata(checked.Metadata)
	rival.Remove(replaced)
	expect.NoError(t, rival.Do(t.Context()).Err)
	expect.NoError(t, lake.Put(t.Context(), "t/restored.parquet", file.Bytes()))

	expect.Equal(t, errors.Is(report.Repair(t.Context(), RepairOptions{IsChosenVersion: true}), delta.ErrConflict), true)
	expect.NoError(t, report.Repair(t.Context(), RepairOptions{}))
	expect.Equal(t, report.Removed, []string{"missing.parquet"})
	expect.Equal(t, expect.Must(owner.Snapshot(t.Context())).NumFiles(), 1)
	expect.Equal(t, report.Damaged(), false)
}

func TestRemovingAFileRepairsAllItsProblems(t *testing.T) {
	report := Report{Problems: []Problem{{Kind: "wrong-size", File: "a"}, {Kind: "corrupt-file", File: "a"}}, Removed: []string{"a"}}
	expect.Equal(t, report.Damaged(), false)

	report.Problems = append(report.Problems, Problem{Kind: "wrong-stats", File: "b"})
	expect.Equal(t, report.Damaged(), true)
}
