package replay_test

import (
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/merge/replay"
)

func TestADeleteMayKnowItsTransactionByItsNameOrByItsPosition(t *testing.T) {
	t.Parallel()

	for tx, survives := range map[string]bool{"second": true, "b": true, "c": false, "": false} {
		line := &replay.Line{Events: []*replay.Event{
			{Stamp: fold.Stamp{Pos: "a1"}, Op: connectors.Insert, Tx: "first", Image: &fold.Image{}},
			{Stamp: fold.Stamp{Pos: "b1"}, Op: connectors.Insert, Tx: "second", Image: &fold.Image{}},
			{Stamp: fold.Stamp{Pos: "b2"}, Op: connectors.Delete, Tx: tx},
		}}
		replay.Play([]*replay.Line{line}, replay.Rules{})
		expect.Equal(t, line.Row != nil, survives, tx)
	}
}
