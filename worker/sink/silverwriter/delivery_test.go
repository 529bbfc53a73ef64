package silverwriter

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/lifecycle/rebuildlog"
	"sluice.io/sluice/worker/silver/merge/draft"
	"sluice.io/sluice/worker/tableio"
)

func TestTheOnlyTableHasTheOffsetsOfAllPartitions(t *testing.T) {
	n := newNode(t, mem.New("lake"), "")
	withoutRows := func(end int64) bronze.Receipt {
		return n.commit(n.uploadBuffers([]bronze.OutputBuffer{n.NewBuffer(3, false)}, end))
	}

	if withoutRows(7).HasOffsets {
		t.Error("a table that does not exist has offsets")
	}
	n.wantOffsets("map[]")

	for _, receipt := range []bronze.Receipt{n.write(firstChunk...), n.write(secondChunk...), withoutRows(8)} {
		if !receipt.HasOffsets || len(receipt.Marks) > 0 {
			t.Errorf("the receipt is %+v", receipt)
		}
	}

	newNode(t, n.lake, "").wantOffsets("map[0:9 1:6 2:4 3:8]")
	n.wantRecords(bothChunks...)
}

func TestAReceiptCoversAllTablesOfItsChunk(t *testing.T) {
	n := newNode(t, mem.New("lake"), byKind)
	got := n.write(firstChunk...)

	want := bronze.Receipt{Marks: []string{"mark:silver/k0", "mark:silver/k1", "mark:silver/k2"}}
	for _, merge := range n.merges {
		want.Bytes += merge.Result.Bytes
	}
	if !reflect.DeepEqual(got, want) || got.Bytes == 0 {
		t.Errorf("the receipt is %+v, want %+v", got, want)
	}
	n.wantOffsets("map[]")
}

func TestOnlyTheFirstOrdinaryRowOfEachPartitionTakesAMerge(t *testing.T) {
	n := newNode(t, mem.New("lake"), "")
	n.write(firstChunk...)
	n.write(secondChunk...)

	merge := n.merges[1]
	var encoded int64
	for _, run := range merge.Times {
		encoded += run.Rows
	}

	if encoded != 8 || merge.Result.Events != 11 || merge.Result.Upserted != 11 {
		t.Errorf("%d of 11 rows have taken no merge, and the result is %+v", encoded, merge.Result)
	}
	if files := n.snapshot(onlyTable).NumFiles(); files != 2 {
		t.Errorf("two chunks have made %d files", files)
	}
}

func TestAChunkThatIsCommittedTwiceIsStoredOnce(t *testing.T) {
	inEachLayout(t, func(a, b *node) {
		for _, chunk := range [][]span{firstChunk, secondChunk} {
			ofA, ofB := a.upload(chunk), b.upload(chunk)
			a.commit(ofA)
			a.commit(ofA)
			b.commit(ofB)
		}
		a.wantRecords(bothChunks...)
	})
}

func TestAChunkIsReadAgainIfAnotherNodeHasAdvancedAnyOfItsPartitions(t *testing.T) {
	for _, s := range secondChunk {
		inEachLayout(t, func(a, b *node) {
			a.write(firstChunk...)
			waiting := a.upload(secondChunk)
			b.write(span{s.partition, s.from, s.from + 1})
			a.wantReseek(waiting)

			a.write(secondChunk...)
			a.wantRecords(bothChunks...)
		})
	}
}

func TestAResetAddsOnlyTheMissingRecords(t *testing.T) {
	inEachLayout(t, func(a, b *node) {
		a.write(span{0, 3, 6}, span{1, 0, 2}, span{2, 7, 10})
		a.commit(a.upload([]span{{1, 2, 4}}, span{0, 0, 5}))
		a.wantRecords(span{0, 0, 6}, span{1, 0, 4}, span{2, 7, 10})

		// The topic is quiet from now on. The node b has read the table just before a commits other late records.
		_, err := b.Offsets(b.t.Context())
		b.must(err)
		a.commit(a.upload(nil, span{2, 4, 8}))

		for range 2 {
			b.commit(b.upload(nil, span{0, 0, 6}, span{2, 1, 6}, span{1, 0, 4}))
			b.wantRecords(span{0, 0, 6}, span{1, 0, 4}, span{2, 1, 10})
		}
	})
}

// hiddenWinner fails some reads of an object after a write has found that it exists, so that the writer cannot tell who has created it.
type hiddenWinner struct {
	objstore.Bucket
	mu       sync.Mutex
	key      string
	failures int
}

func (h *hiddenWinner) PutIfAbsent(ctx context.Context, key string, data []byte) error {
	h.mu.Lock()
	defer h.mu.Unlock()

	err := h.Bucket.PutIfAbsent(ctx, key, data)
	if errors.Is(err, objstore.ErrExists) {
		h.key = key
	}
	return err
}

func (h *hiddenWinner) Get(ctx context.Context, key string) ([]byte, error) {
	h.mu.Lock()
	defer h.mu.Unlock()

	if key == h.key && h.failures > 0 {
		h.failures--
		return nil, errors.New("the store is busy")
	}
	return h.Bucket.Get(ctx, key)
}

func TestLateRecordsOfAnotherNodeAreNotMistakenForACommitOfUnknownOutcome(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lake := &hiddenWinner{Bucket: mem.New("lake"), failures: 7} // A commit is tried six times, and the first search for it fails too.
		winner, loser := newNode(t, lake.Bucket, ""), newNode(t, lake, "")
		winner.write(span{0, 3, 6}, span{1, 2, 4})
		loser.wantOffsets("map[0:6 1:4]")

		winner.commit(winner.upload(nil, span{0, 0, 1}))
		loser.commit(loser.upload(nil, span{0, 0, 3}))
		expect.Equal(t, lake.failures, 0)
		loser.wantRecords(span{0, 0, 6}, span{1, 2, 4})
	})
}

func TestOnlyANewGenerationMayHaveAnotherTopicID(t *testing.T) {
	inEachLayout(t, func(a, b *node) {
		wantRefused := func(n *node) {
			_, err := n.upload(secondChunk).Commit(n.t.Context())
			if tableio.Transient(err) || !strings.Contains(fmt.Sprint(err), "another topic") {
				n.t.Errorf("the records of the topic %s get the answer %v", n.opts.TopicID, err)
			}
		}

		a.write(firstChunk...)
		b.opts.TopicID = "BBBBBBBBBBBBBBBBBBBBBA"
		wantRefused(b)

		next := span{1, lakeformat.GenerationSpan, lakeformat.GenerationSpan + 3}
		b.write(next)
		wantRefused(a)
		a.wantRecords(append([]span{next}, firstChunk...)...)
	})
}

func TestRowsForADroppedTableAreReadAgain(t *testing.T) {
	inEachLayout(t, func(a, b *node) {
		a.write(firstChunk...)
		waiting := a.upload(secondChunk)
		a.drop("silver")
		b.write(firstChunk...)
		a.wantReseek(waiting)
	})
}

func TestOnlyIdleTablesAreClosed(t *testing.T) {
	n := newNode(t, mem.New("lake"), byKind)
	n.write(firstChunk...)
	n.write(span{2, 1, 2})
	for range keptTurns {
		n.write()
	}

	if open := slices.Collect(maps.Keys(n.tables)); !slices.Equal(open, []string{"silver/k1"}) || n.layout("silver/k0") != nil {
		t.Errorf("the open tables are %v", open)
	}
}

func TestWhichErrorsNeedAnOperator(t *testing.T) {
	for cause, needsOperator := range map[error]bool{
		draft.ErrPartition: true,
		silver.ErrConfig:   true,
		errors.Join(silver.ErrFenced, delta.ErrProgress): false,
		objstore.ErrUnknownOutcome:                       false,
	} {
		if err := classify(cause, &config.Sink{}); tableio.Transient(err) == needsOperator || !errors.Is(err, cause) {
			t.Errorf("%v needs an operator: %t", err, !needsOperator)
		}
	}
}

func TestAResetEndsAlthoughNoRecordHasARow(t *testing.T) {
	n := newNode(t, mem.New("lake"), "silver.filter=after.kind=='none'")
	n.commit(n.upload(nil, firstChunk...))
	n.wantOffsets("map[]")
}

func TestChunksOfSeveralPacksLoseNoRecord(t *testing.T) {
	n := newNode(t, mem.New("lake"), "")
	n.members = fmt.Sprintf(`,"text":%q`, strings.Repeat("a", 200<<10))
	n.write(span{0, 0, 5})
	n.write(span{0, 10, 15})
	n.commit(n.upload(nil, span{0, 5, 10}))
	n.wantRecords(span{0, 0, 15})
}

func TestANodeThatLosesTheRaceToCreateATableMergesIntoIt(t *testing.T) {
	lake := mem.New("lake")
	loser, winner := newNode(t, lake, ""), newNode(t, lake, "")
	late := loser.upload(firstChunk[:1])
	loser.wantOffsets("map[]")

	winner.write(firstChunk[1:]...)
	loser.commit(late)
	loser.wantRecords(firstChunk...)
}

func TestATableAcceptsItsTopicWithAndWithoutItsID(t *testing.T) {
	first := newNode(t, mem.New("lake"), "")
	first.write(firstChunk...)
	first.opts.TopicID = ""
	first.write(secondChunk...)

	next := newNode(t, first.lake, "")
	next.wantOffsets("map[0:9 1:6 2:4]")
	expect.Equal(t, next.layout(onlyTable) != nil, true, "the first rows of a new owner need no merge")
	next.write(span{3, 0, 1})
}

func TestAfterTooManyTablesOnlyThoseOfTheLastCommitStayOpen(t *testing.T) {
	n := newNode(t, mem.New("lake"), byKind)
	for i := range maxOpenTables - 1 {
		expect.Must(n.read(t.Context(), fmt.Sprint("silver/idle", i)))
	}

	n.write(firstChunk...)
	expect.Equal(t, len(n.tables), maxOpenTables)
	for _, merge := range n.merges {
		expect.Equal(t, n.layout(merge.Path) != nil, true, merge.Path)
	}

	n.Close()
	expect.Equal(t, len(n.tables), 0)
}

func TestOffsetsStartOverWhenTheirTableIsRecreated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, mem.New("lake"), "")
		n.write(firstChunk...)
		n.drop(onlyTable)
		newNode(t, n.lake, "").write(span{1, 0, 1})

		time.Sleep(time.Minute) // An open table checks only now and then whether it still exists.
		n.wantOffsets("map[1:1]")
	})
}

func TestRecordsThatHaveCreatedNoTableLeaveNoTrace(t *testing.T) {
	n := newNode(t, mem.New("lake"), "")
	b := n.NewBuffer(0, false)
	n.add(b, nil)

	receipt := n.commit(n.uploadBuffers([]bronze.OutputBuffer{b}, 1))
	expect.Equal(t, receipt.HasOffsets, false)
	expect.Equal(t, len(n.tables), 0)
}

func TestNoTableGetsRowsAfterOneWhoseWritersAreStopped(t *testing.T) {
	n := newNode(t, mem.New("lake"), byKind)
	n.write(firstChunk...)
	n.setProperty("silver/k0", admin.PropRebuilding, "undo")

	n.wantReseek(n.upload(secondChunk))
	n.wantRecords(firstChunk...)
}

func TestManyChangedTablesRefuseTheirRecordsOnlyOnce(t *testing.T) {
	t.Parallel()

	const tables = 3 * tablesAtOnce
	n := newNode(t, mem.New("lake"), byKind)
	commitFrom := func(first int64) error {
		b := n.NewBuffer(0, false)
		for i := range int64(tables) {
			n.add(b, n.decode(0, first+i, fmt.Sprintf(`{"kind":"k%02d"}`, i)))
		}
		_, err := n.uploadBuffers([]bronze.OutputBuffer{b}, first+tables).Commit(t.Context())
		return err
	}
	n.must(commitFrom(0))

	for i := tablesAtOnce; i < tables; i++ {
		table := expect.Must(delta.Open(t.Context(), n.lake, fmt.Sprintf("silver/k%02d", i)))
		n.must(rebuildlog.Edit(t.Context(), table, func(p rebuildlog.Properties) { p["comment"] = "changed" }))
	}

	expect.Equal(t, commitFrom(tables), bronze.ErrReseek)
	n.must(commitFrom(tables))
}
