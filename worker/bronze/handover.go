package bronze

import (
	"context"
	"slices"
	"strings"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/tableio"
)

// A topic without bronze keeps its progress in an offsets table. When bronze.enabled changes, this file copies its txns from the bronze
// table, or back.

// opTakeOver is the operation of a commit that moves a table to the offsets that others have reached.
const opTakeOver = "TAKE OVER OFFSETS"

// RaiseOffsets moves the partitions of a topic forward to some offsets, without a gap. Afterwards t.Cached has them.
func RaiseOffsets(ctx context.Context, t *delta.Table, connector, topic string, offsets map[int32]int64) error {
	return commitSteps(ctx, t, opTakeOver, "the offsets", func(s *delta.Snapshot) []tableio.Step {
		return raiseSteps(s, connector, topic, offsets)
	})
}

// TakeOver makes a table continue a topic where another one has left it: with its id, generations and gaps, and at its offsets. That is
// how bronze.enabled changes, in either direction. It does nothing if the table is as far already. keeps selects further txns to copy.
func TakeOver(ctx context.Context, t *delta.Table, from *delta.Snapshot, topic string, keeps func(app string) bool) error {
	return commitSteps(ctx, t, opTakeOver, "the offsets", func(s *delta.Snapshot) (steps []tableio.Step) {
		for x := range from.Txns() {
			_, what, isProgress := writerOf(x.AppID, topic)
			// A topic that is deleted and recreated begins a new generation, whose txn stores the ID of the new topic.
			_, isGeneration := parseGeneration(x.AppID, x.Version, topic)
			isID := isGeneration || (isProgress && what == "id")
			isLoss := isGapField(x.AppID, topic) || strings.HasPrefix(x.AppID, shortenedPrefix+topic+"/")

			stored, exists := s.Txn(x.AppID)
			if !exists {
				stored = -1
			}
			rises := stored < x.Version && (!isID || !exists) // A larger ID is not a newer one.
			if rises && (isProgress || isGeneration || isLoss || keeps(x.AppID)) {
				steps = append(steps, tableio.Step{App: x.AppID, From: stored, To: x.Version})
			}
		}

		return steps
	})
}

func isGapField(app, topic string) bool {
	rest, ok := strings.CutPrefix(app, beginPrefix+topic+"/")
	return ok && strings.Contains(rest, "/gap1-")
}

// IsAhead reports whether some partition has a higher offset in a than in b, or none in b.
func IsAhead(a, b map[int32]int64) bool {
	for partition, next := range a {
		if other, ok := b[partition]; !ok || other < next {
			return true
		}
	}
	return false
}

// inUseApp names the txn of an offsets table that counts the changes of bronze.enabled. 1 is the version of this format.
const inUseApp = lakeformat.TxnSwitches

// IsInUse reports whether an offsets table has taken over its topic from bronze, and has not given it back.
func IsInUse(offsets *delta.Snapshot) bool {
	switches, _ := offsets.Txn(inUseApp)
	return switches%2 == 1
}

// SetInUse sets the result of IsInUse.
func SetInUse(ctx context.Context, offsets *delta.Table, inUse bool) error {
	return commitSteps(ctx, offsets, opTakeOver, "the offsets", func(s *delta.Snapshot) []tableio.Step {
		return switchSteps(s, inUseApp, inUse)
	})
}

// switchSteps returns the steps that set a switch. Its txn counts the changes, so it is odd while the switch is on.
func switchSteps(s *delta.Snapshot, app string, on bool) []tableio.Step {
	changes, exists := s.Txn(app)
	if (changes%2 == 1) == on {
		return nil
	}

	if !exists {
		return []tableio.Step{{App: app, From: -1, To: 1}}
	}
	return []tableio.Step{{App: app, From: changes, To: changes + 1}}
}

// WasWrittenBy reports whether a connector has appended a topic to a table.
func WasWrittenBy(s *delta.Snapshot, connector, topic string) bool {
	return slices.Contains(Writers(s, topic), connector)
}
