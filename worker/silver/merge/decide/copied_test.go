package decide

import (
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/table/progress"
)

func TestAPartitionCountsTheMergesInWhichALateRecordBecomesARow(t *testing.T) {
	t.Parallel()

	w := workOn("", "insert@0 insert@0 insert@0 insert@0 insert@0")
	late := map[recordID]bool{}
	for i, partition := range []int32{0, 1, 2, 3, 3} {
		w.Events[i].Change.Record.Partition = partition
		if partition > 0 {
			late[w.recordOf(&w.Events[i])] = false
		}
	}

	w.Events[1].Drop = true
	w.Progress = map[string]int64{}

	first, again := progress.LateKey("t", 2), progress.LateKey("t", 3)
	w.countLateRecords(late, func(progressKey string) int64 { return map[string]int64{first: -1, again: 4}[progressKey] })
	expect.Equal(t, w.Progress, map[string]int64{first: 1, again: 5})
}

func TestAnImportedRowKeepsItsMetadataInARebuild(t *testing.T) {
	t.Parallel()

	for ms, wantUs := range map[int64]int64{-1: 0, 7: 7000} {
		w := workOn("", "insert@0")
		w.Events[0].Change.Record = &connectors.Record{Offset: -1, Value: []byte("old-0-1"), TimestampMs: ms}

		expect.NoError(t, w.addCopiedRow(0))
		expect.Equal(t, w.Winners[0].Image.Meta, fold.Meta{EventID: "old-0-1", TsUs: wantUs})
		expect.Equal(t, w.Winners[0].Image.Stamp, fold.Stamp{Epoch: fold.FirstEpoch})
	}
}

func TestACopiedRowWithoutASequenceIsOrderedByItsRecord(t *testing.T) {
	t.Parallel()

	w := workOn("", "insert@0")
	want := w.Events[0].Stamp
	expect.NoError(t, w.addCopiedRow(0))
	expect.Equal(t, w.Winners[0].Stamp, want)
}
