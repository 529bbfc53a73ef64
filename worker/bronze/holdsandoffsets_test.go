package bronze

import (
	"log/slog"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/privacy/bans"
)

func TestAHoldAtAnotherOffsetClearsAllEarlierNotices(t *testing.T) {
	t.Parallel()

	var reporter notice.List
	p := &Partition{appender: &Appender{opts: Options{Notices: &reporter, Now: time.Now}, log: slog.New(slog.DiscardHandler)}}
	about := func(column string) notice.Notice {
		return notice.Notice{Kind: "column-held", Subject: column}
	}

	expect.Equal(t, p.beginHold(&bans.Undecided{Notices: []notice.Notice{about("a"), about("b")}}, 1), ErrHeld)
	expect.Equal(t, p.beginHold(&bans.Undecided{Notices: []notice.Notice{about("c")}}, 2), ErrHeld)
	expect.Equal(t, reporter.Keys("column-held"), []notice.Key{about("c").Key})
}

func TestALiftedBanLeavesGapsOnlyInAnOlderTable(t *testing.T) {
	t.Parallel()

	created := expect.Must(delta.Create(t.Context(), mem.New("lake"), "b", TableOptions("t")))
	expect.NoError(t, RaiseOffsets(t.Context(), created, "c", "t", map[int32]int64{0: 5, 1: 7}))
	a, s := &Appender{opts: Options{Connector: "c", Topic: "t"}}, created.Cached()

	for age, want := range map[int64]int{-1: 0, 0: 2} {
		expect.Equal(t, len(a.unrecordedGaps(s, bans.Lifted{Name: "a", AtMs: s.Metadata.CreatedTime + age})), want, age)
	}

	// Its records have expired, so nothing rules the column out.
	expect.Equal(t, expect.Must(a.mayHaveHad(t.Context(), s, bans.Lifted{Needs: []string{"a"}})), true)
}

func TestSilversOffsetsOfAnEarlierGenerationDoNotCount(t *testing.T) {
	t.Parallel()

	options := TableOptions("t")
	options.Progress = []delta.Txn{{AppID: generationPrefix + "t/100", Version: 1}}
	s := expect.Must(delta.Create(t.Context(), mem.New("lake"), "b", options)).Cached()
	expect.Prints(t, KafkaOffsetsWith(s, "c", "t", map[int32]int64{0: 99, 1: 100, 2: 101}), "map[2:1]")
}

func TestAKeyChangeOfAnErasedRowIsNoOtherRow(t *testing.T) {
	t.Parallel()

	p := &Partition{isErased: func(c *connectors.Change) bool { return c.Op == connectors.Delete }}
	erased, moved := connectors.Change{Op: connectors.Delete}, connectors.Change{}
	moved.SetKeyHints(connectors.Row{Shape: &connectors.Shape{}}, connectors.Row{})

	for want, changes := range map[bool][]connectors.Change{false: {erased, moved}, true: {erased, {}, moved}} {
		_, isShared := p.ofErasedRow(changes)
		expect.Equal(t, isShared, want)
	}
}

type refusingOutput struct{}

func (refusingOutput) Add([]connectors.Change) (string, error) { return "too many tables", nil }
func (refusingOutput) Bytes() int64                            { return 0 }
func (refusingOutput) IsUrgent() bool                          { return false }

func TestARecordWithoutATableIsADeadLetterOrStopsThePartition(t *testing.T) {
	t.Parallel()

	for isStrict, letters := range map[bool]int{false: 2, true: 0} {
		p, buf := &Partition{appender: &Appender{opts: Options{FailOnPoison: isStrict}}}, &buffer{output: refusingOutput{}}
		for offset := range int64(2) {
			expect.Equal(t, p.addToOutput(buf, &connectors.Record{Offset: offset}, nil) != nil, isStrict)
		}

		expect.Equal(t, len(buf.letters), letters)
		expect.Equal(t, buf.bytes > recordBytes*2, !isStrict)
	}
}
