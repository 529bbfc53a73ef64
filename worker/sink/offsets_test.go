package sink

import (
	"testing"

	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/silver/checks/advice"
	"sluice.io/sluice/worker/silver/lifecycle/rebuildlog"
)

func TestOffsetsWithoutBronzeAreThoseOfSilver(t *testing.T) {
	t.Parallel()

	s, ctx := newFilledScene(t, noBronze+"topics=t,u,unread").play("stopped"), t.Context()
	s.startBroker()
	s.progressOf("t")
	s.progressOf("u")

	want := []class.Offset{{Topic: "t", Next: 1}, {Topic: "t", Partition: 1, Next: 1}, {Topic: "u", Next: 2}}
	expect.Equal(t, expect.Must(s.sink.Offsets(ctx, s.node)), want)
	expect.Equal(t, expect.Must(s.sink.Partitions(ctx, s.node))[2].Lag, 1)
	expect.Equal(t, expect.Must(s.sink.Continue(ctx, s.node, class.ContinueOptions{Topic: "unread"})), class.Continued{})

	want[1].Next, want[2].Next = 0, 1
	expect.NoError(t, s.sink.Move(ctx, s.node, want))
	expect.Equal(t, expect.Must(s.sink.Offsets(ctx, s.node)), want)
	expect.Equal(t, describeNotices(&s.board), "", "going back leaves no gap, and needs no rebuild")
}

func TestOnlyTheFirstOffsetOfAContinuedTableLeavesNoGap(t *testing.T) {
	t.Parallel()

	for name, c := range map[string]struct {
		settings string
		offsets  []int64
		gaps     int
	}{
		"an ordinary sink":  {"", []int64{2}, 1},
		"a continued table": {"silver.continue=/old", []int64{2}, 0},
		"a later skip":      {"silver.continue=/old", []int64{0, 2}, 1},
	} {
		s := newEmptyScene(t, c.settings)
		s.startBroker()
		for _, next := range c.offsets {
			expect.NoError(t, s.sink.Move(t.Context(), s.node, []class.Offset{{Topic: "u", Partition: 1, Next: next}}))
		}

		s.board.Raise(notice.Notice{Kind: kindGap, Table: "t"})
		for _, topic := range s.sink.Topics {
			EndClosedGap(&s.board, s.sink.Sink, s.progressOf(topic).Cached(), topic)
		}
		expect.Equal(t, len(s.board.All()), c.gaps, name)
	}
}

func TestAnOffsetCanBeRemovedIfNoOtherWriterHasReadItsPartition(t *testing.T) {
	t.Parallel()

	s, offsets := newScene(t, ""), []class.Offset{{Topic: "t", Next: -1}}
	expect.NoError(t, s.sink.keepAfterSwitch(t.Context(), s.node, offsets))
	expect.Equal(t, offsets[0].Next, -1)
}

func TestOffsetsDoNotGoBackIntoAContinuedTable(t *testing.T) {
	t.Parallel()

	s := newScene(t, "")
	origin := lakeformat.Takeover{Version: 1, Topics: map[string]lakeformat.TakeoverTopic{"t": {Offsets: map[int32]int64{0: 5, 1: 7}}}}
	expect.NoError(t, rebuildlog.Edit(t.Context(), s.table, func(p rebuildlog.Properties) { p[lakeformat.PropContinued] = origin.Encode() }))

	for next, want := range map[int64]string{-1: "", 0: "before offset 7", 6: "before offset 7", 7: ""} {
		offsets := []class.Offset{{Topic: "t", Next: -1}, {Topic: "t", Partition: 1, Next: next}}
		expect.Error(t, s.sink.keepAfterSwitch(t.Context(), s.node, offsets), want, next)
		expect.Equal(t, offsets[0].Next, 5)
	}

	expect.Contains(t, advice.Backup(s.table.Cached()), "The old writer's files have them")
}
