package bronze

import (
	"fmt"
	"maps"
	"testing"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/worker/tableio"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// tableWithTxns returns a table that has nothing else.
func tableWithTxns(t *testing.T, txns map[string]int64) *delta.Table {
	t.Helper()
	table, err := delta.Create(t.Context(), mem.New("lake"), testPath, TableOptions("t"))
	must(t, err)

	var steps []tableio.Step
	for app, version := range txns {
		steps = append(steps, tableio.Step{App: app, From: -1, To: version})
	}
	must(t, commitGaps(t.Context(), table, opRecordGap, func(*delta.Snapshot) []tableio.Step { return steps }))
	return table
}

func TestTakeOverCopiesWhatATableLacksOfItsTopic(t *testing.T) {
	t.Parallel()
	const none = -1
	cases := map[string]struct{ former, own, want int64 }{
		"sluice/c/t/0":                     {9, 4, 9},
		"sluice/c/t/1":                     {3, 7, 7},
		"sluice/c/t/2":                     {0, none, 0},
		"sluice/c/t/id":                    {8, 5, 5},
		"sluice/renamed/t/id":              {8, none, 8},
		"sluice-generation/t/100":          {8, 5, 5},
		"sluice-generation/t/200":          {6, none, 6},
		"sluice-begin/t/1/" + gapFound:     {6, 2, 6},
		"sluice-shortened1/t/0":            {1, none, 1},
		"sluice-begin/t/1":                 {6, none, none},
		"sluice-begin/other/1/" + gapFound: {6, none, none},
		"sluice/c/other/0":                 {6, none, none},
		"kept":                             {0, none, 0},
	}

	former, own := map[string]int64{}, map[string]int64{}
	for app, c := range cases {
		former[app] = c.former
		if c.own != none {
			own[app] = c.own
		}
	}

	from, table := tableWithTxns(t, former), tableWithTxns(t, own)
	for range 2 {
		must(t, TakeOver(t.Context(), table, from.Cached(), "t", func(app string) bool { return app == "kept" }))
		for app, c := range cases {
			if got, exists := table.Cached().Txn(app); exists != (c.want != none) || (exists && got != c.want) {
				t.Errorf("%s is %d (%t), want %d", app, got, exists, c.want)
			}
		}
	}

	if version := table.Cached().Version; version != 2 {
		t.Errorf("the table is at version %d, want one commit for both calls", version)
	}
}

func TestEachPartitionContinuesAtItsHigherOffset(t *testing.T) {
	t.Parallel()
	table := tableWithTxns(t, map[string]int64{"sluice/c/t/0": 4, "sluice/c/t/1": 9, "sluice/c/t/2": 1, "sluice/c/t/3": 2})
	inSilver := map[int32]int64{0: 6, 1: 5, 2: 3, 4: 7}
	before := table.Cached()
	must(t, RaiseOffsets(t.Context(), table, "c", "t", inSilver))

	for name, got := range map[string]map[int32]int64{
		"KafkaOffsetsWith": KafkaOffsetsWith(before, "c", "t", inSilver),
		"CursorsWith":      CursorsWith(before, "c", "t", inSilver),
		"RaiseOffsets":     Offsets(table.Cached(), "c", "t"),
	} {
		if fmt.Sprint(got) != "map[0:6 1:9 2:3 3:2 4:7]" {
			t.Errorf("%s results in %v", name, got)
		}
	}
}

func TestOnePartitionIsEnoughToBeAhead(t *testing.T) {
	t.Parallel()
	offsets := map[int32]int64{0: 4, 1: 0, 2: 9}
	for partition := range offsets {
		further, without := maps.Clone(offsets), maps.Clone(offsets)
		further[partition]++
		delete(without, partition)

		if !IsAhead(further, offsets) || !IsAhead(offsets, without) || IsAhead(offsets, further) || IsAhead(without, offsets) {
			t.Errorf("partition %d does not decide", partition)
		}
	}
}

func TestAnOffsetsTableIsUsedAndLeftManyTimes(t *testing.T) {
	t.Parallel()
	table := tableWithTxns(t, nil)
	for i, want := range []bool{false, true, true, false, false, true, true, false} {
		must(t, SetInUse(t.Context(), table, want))
		if IsInUse(table.Cached()) != want {
			t.Fatalf("after call %d, the table is in use: %t", i, !want)
		}
	}
}

func TestAChunkWithoutBronzeMustContinueEveryPartition(t *testing.T) {
	t.Parallel()
	a := &Appender{opts: Options{Connector: "c", Topic: "t"}}

	// The offsets are relative to the start of one partition in the chunk, which has five records of each.
	for name, c := range map[string]struct {
		inOffsetsTable, inSilver int64
		wasTried, want           bool
	}{
		"only silver is at the start":      {inOffsetsTable: -3, want: true},
		"only the offsets table is":        {inSilver: -3, want: true},
		"both are before it":               {inOffsetsTable: -3, inSilver: -1},
		"an operator has skipped records":  {inOffsetsTable: 2},
		"another node has some records":    {inSilver: 2, wasTried: true},
		"another node has all of them":     {inSilver: 5},
		"an earlier attempt has committed": {inSilver: 5, wasTried: true, want: true},
	} {
		for special := range int32(3) {
			txns, inSilver := map[string]int64{}, map[int32]int64{}
			waiting := &chunk{wasTried: c.wasTried}
			for id := range int32(3) {
				start := 10 * int64(id+1)
				txns[AppID("c", "t", id)] = start
				inSilver[id] = start
				waiting.buffers = append(waiting.buffers, &buffer{partition: &Partition{id: id}, progress: Progress{Next: start}, endOffset: start + 5})
			}

			txns[AppID("c", "t", special)] += c.inOffsetsTable
			inSilver[special] += c.inSilver
			if got := a.continues(waiting, tableWithTxns(t, txns).Cached(), inSilver); got != c.want {
				t.Errorf("%s, in partition %d: the chunk continues: %t", name, special, got)
			}
		}
	}
}
