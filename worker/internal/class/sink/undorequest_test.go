package sink

import (
	"fmt"
	"testing"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"sluice.io/sluice/connectors/delta"
	"sluice.io/sluice/connectors/delta/dv"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/connectors/store"
	"sluice.io/sluice/connectors/store/mem"
	"sluice.io/sluice/connectors/store/storetest"
	"sluice.io/sluice/internal/lakenames"
	"sluice.io/sluice/internal/letter"
	"sluice.io/sluice/internal/rebuild"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/internal/taskkit/rebuildlog"
	"sluice.io/sluice/worker/silver/progress"
)

func TestAnOriginIsTheTableAtTheRequest(t *testing.T) {
	t.Parallel()

	for settings, want := range map[string]string{"": "map[t:map[0:1 1:1] u:map[0:2]]", noBronze: "map[t:map[0:1 1:1] u:map[0:2 1:7]]"} {
		s := newFilledScene(t, settings)
		s.addTxn(s.progressOf("u"), "sluice/c/u/1", 7) // With bronze, silver has not merged these records yet.
		s.edit(func(p rebuildlog.Properties) { p[delta.PropHistoryDropped] = "1" })
		version := s.newest().Version

		origin := rebuildlog.Of(s.play("rebuild").newest()).Order().Origin
		expect.Prints(t, origin.Offsets, want, settings)
		expect.Equal(t, []any{origin.Version, origin.HistoryDropped, origin.RequestedMs > 0}, []any{version, "1", true}, settings)
	}
}

func TestAnUndoLeavesItsRequestAndRevertsTheSettings(t *testing.T) {
	t.Parallel()

	s := newFilledScene(t, "")
	original, digest, version := s.sink.agreed.Config, ConfigDigest(s.plan().presentConfig()), s.newest().Version
	s.play("rebuild silver.sort.by=n; finished; abandoned")

	want := rebuild.Answer{Topics: []string{"t", "u"}, Config: original}
	want.Message = fmt.Sprintf("The table gets back the 4 rows of version %d, and then the newer records. These properties are reverted: "+
		"topic.override.t.silver.sort.by, topic.override.u.silver.sort.by.", version)
	expect.Equal(t, expect.Must(s.request("--undo --dry-run")), want)
	expect.Equal(t, rebuildlog.Of(s.newest()).Undo(), nil)

	for range 2 { // An interrupted request can be repeated.
		expect.Equal(t, expect.Must(s.request("--undo")), want)
		stored := rebuildlog.Of(s.newest()).Undo()
		expect.Equal(t, []any{stored.Config, stored.RequestedMs > 0}, []any{digest, true})
		expect.Equal(t, s.sink.agreed.Config, original)
		expect.Equal(t, len(s.board.All()), 0)
	}
}

func TestAnUndoIsRefusedOrWarnsOfWhatItReveals(t *testing.T) {
	t.Parallel()

	const rebuilt, refused = "rebuild; finished; ", "refused: the last rebuild of s cannot be undone, because "
	wantWarnings(t, map[string]sceneCase{
		"no rebuild":        {"", "", "--undo", refused + "the table has no record of one**"},
		"new settings":      {"", rebuilt + "put " + aboveOne, "--undo", refused + "the table's properties have changed**"},
		"after a first try": {"", rebuilt + "rebuild --undo; put " + aboveOne, "--undo", refused + "the table's properties **"},
		"a missing file":    {"", rebuilt + "no file of u", "--undo", refused + "the old files are gone: 1 are missing **"},
		"missing records":   {"", rebuilt + "no bronze of u", "--undo", refused + "bronze/u was deleted **"},
		"a finished topic":  {"", rebuilt + "put topics=t", "--undo", ""},
		"a mask":            {salted, "rebuild silver.columns.mask=zip; finished", "--undo", "The undo reveals * only hashes of zip."},
	})
}

func TestAnUndoWaitsForWhatWouldStopTheOldTable(t *testing.T) {
	t.Parallel()

	const rebuilt, message = "rebuild; finished", "The table gets back *. "
	const otherTable = "put topic.override.w.silver.partition.by=n;"
	for name, c := range map[string]sceneCase{
		"nothing":           {had: noBronze, history: rebuilt + "; no leader", want: message + "false "},
		"a stop":            {history: rebuilt + "; stopped", want: message + "true "},
		"an earlier change": {history: "put silver.partition.by=n;" + rebuilt, want: message + "true The old table * was changed before **"},
		"another table":     {had: routed + noBronze, history: otherTable + rebuilt, want: message + "true * also rebuilt s/d, **"},
	} {
		answer := expect.Must(newFilledScene(t, c.had).play(c.history).request("--undo"))
		wantText(t, fmt.Sprint(answer.Message, " ", answer.Waits, " ", answer.Warning), c.want, name)
	}
}

func TestAnUndoReadsAgainFromTheFirstLateRecord(t *testing.T) {
	t.Parallel()

	s := newFilledScene(t, "")
	s.receive("s", "u", 5, letter.Place{Offset: 8}, letter.Place{Partition: 1, Offset: 8})
	s.play("rebuild; finished")
	s.receive("s", "u", 7, letter.Place{Offset: 4}, letter.Place{Offset: 6}, letter.Place{Partition: 1, Offset: 3})

	reversal := Reversal{Table: s.newest(), Config: s.sink.Sink, Topics: s.sink.Topics}
	_, from, err := reversal.Check(t.Context())
	expect.NoError(t, err)
	expect.Prints(t, from, "map[t:map[0:1 1:1] u:map[0:4 1:3]]")

	reversal.Table.Metadata.Configuration[delta.PropColumnMappingMode] = "other"
	_, _, err = reversal.Check(t.Context())
	expect.Error(t, err, "column mapping has changed")

	_, err = reversal.oldVersion(t.Context(), 99)
	expect.Error(t, err, "version 99 has expired")
}

func TestAnUndoNeedsTheTopicThatItsOffsetsAreFrom(t *testing.T) {
	t.Parallel()

	s := newRebuildScene(t, noBronze)
	s.startBroker()
	offsets, client := s.progressOf("u"), expect.Must(s.node.Kafka(t.Context(), nil))
	expect.NoError(t, bronze.RaiseOffsets(t.Context(), offsets, "c", "u", map[int32]int64{0: 2}))
	recreated := bronze.Continuation{Connector: "c", Topic: expect.Must(client.Topics(t.Context(), "u"))[0], Restarted: true}
	expect.Must(bronze.BeginGeneration(t.Context(), offsets, recreated))

	ReportGaps(&s.board, s.sink.Sink, offsets.Cached(), "u", s.Connectors)
	expect.Contains(t, describeNotices(&s.board), "s continues on a new topic u")

	base := bronze.CurrentBase(offsets.Cached(), "u")
	expect.NoError(t, bronze.RaiseOffsets(t.Context(), offsets, "c", "u", map[int32]int64{0: base + 1, 1: base + 3}))
	reversal := Reversal{Table: s.newest(), Config: s.sink.Sink, Kafka: func() (*kafka.Client, error) { return client, nil }}
	expect.Error(t, reversal.checkKafka(t.Context(), "u", map[int32]int64{1: base}), "")
	expect.Error(t, reversal.checkKafka(t.Context(), "u", map[int32]int64{1: 2}), "was recreated")

	expect.NoError(t, client.DeleteTopic(t.Context(), "u"))
	expect.Error(t, reversal.checkKafka(t.Context(), "u", nil), "needs offsets 0 to 0 of u partition 0, and Kafka has no record")
}

func TestAnUndoNeedsTheDeletionVectorOfEachFile(t *testing.T) {
	t.Parallel()

	s := newFilledScene(t, "")
	for f := range s.newest().Files() {
		vectors, _, err := dv.Write(t.Context(), mem.New("elsewhere"), "s", []*roaring64.Bitmap{roaring64.BitmapOf(0)})
		expect.NoError(t, err)

		f.DeletionVector = &vectors[0]
		_, err = Reversal{Table: s.newest()}.oldVersion(t.Context(), s.newest().Version)
		expect.Error(t, err, "the deletion vector of "+f.Path)
		f.DeletionVector = nil
	}
}

func TestAnUndoRefusesADamagedVersion(t *testing.T) {
	t.Parallel()

	s := newFilledScene(t, "")
	expect.Must(s.table.Checkpoint(t.Context(), s.newest(), delta.CheckpointOptions{}))
	expect.NoError(t, s.lake.Put(t.Context(), "s/_delta_log/00000000000000000000.json", []byte("damaged")))
	_, err := Reversal{Table: s.play("table s").newest()}.oldVersion(t.Context(), 0)
	expect.Error(t, err, "Only a backup has them")
}

func TestAnUndoRefusesADamagedDeletionVector(t *testing.T) {
	t.Parallel()

	s := newFilledScene(t, "")
	vectors, _, err := dv.Write(t.Context(), s.lake, "s", []*roaring64.Bitmap{roaring64.BitmapOf(0)})
	expect.NoError(t, err)
	vectors[0].SizeInBytes--
	for f := range s.newest().Files() {
		f.DeletionVector = &vectors[0]
	}

	_, err = Reversal{Table: s.newest()}.oldVersion(t.Context(), s.newest().Version)
	expect.Error(t, err, "is missing or damaged")
}

func TestAnErasureWhoseReachCannotBeReadPreventsAnUndo(t *testing.T) {
	t.Parallel()

	const refused = "an erasure is under way"
	for unreadable, want := range map[string]string{"nothing": "", lakenames.ErasureReceipts: refused, lakenames.Erased + "t": refused} {
		s := newRebuildScene(t, "")
		s.put(lakenames.ErasuresDue + "1")
		expect.NoError(t, s.lake.Put(t.Context(), lakenames.ErasureReceipts+"1", []byte(`{"connector":"other"}`)))
		s.lake = storetest.Wrap(s.lake).Fail(storetest.Any, unreadable, store.ErrPermission)
		expect.Error(t, s.play("table s").checkUndo(), want, unreadable)
	}
}

func TestAnUndoDoesNotApplyToARebuildThatHasOvertakenIt(t *testing.T) {
	t.Parallel()

	s := newFilledScene(t, "").play("rebuild; finished")
	late := s.plan()
	s.play("rebuild; finished")
	expect.NoError(t, late.requestUndo(t.Context(), s.node, s))
	expect.Equal(t, rebuildlog.Of(s.newest()).Undo(), nil)
}

func TestAConfigurationMustFitATableAgainOnceItsOldRowsAreBack(t *testing.T) {
	t.Parallel()

	s := newFilledScene(t, "")
	for restored := range int64(2) {
		s.edit(func(p rebuildlog.Properties) { p.SetUndo(&rebuildlog.Undo{Restored: restored}) })
		expect.Equal(t, nextTable(t.Context(), s.lake, "s") != nil, restored > 0)
	}
}

func TestAnUndoRefusesABronzeTableThatHasReplacedTheMergedOne(t *testing.T) {
	t.Parallel()

	for _, want := range []string{"", "bronze/u was deleted or replaced"} {
		s := newFilledScene(t, "")
		merged, c := progress.Of(s.newest(), "c"), s.table.NewCommit(s.newest())
		merged.Turn("bronze/u", s.progressOf("u").Cached().Metadata.ID, nil, s.progressOf("u").Cached().Version)
		merged.Put(c, merged.Next(nil))
		expect.NoError(t, c.Do(t.Context()).Err)
		if want != "" {
			s.play("no bronze of u").progressOf("u")
		}

		expect.Error(t, Reversal{Table: s.newest(), Config: s.sink.Sink}.checkBronze(t.Context(), s.newest(), "u", nil), want)
	}
}
