package bronze

import (
	"context"
	"strconv"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/tableio"
)

// On a broker without topic IDs, the only sign of a recreated topic is that a partition is shorter than what was read of it. That sign
// disappears as the new topic grows, so the table remembers it.

// shortenedPrefix begins the name of the txn that does so: sluice-shortened1/TOPIC/BASE. 1 is the version of this format. A txn never
// falls, so it counts the changes, and is odd while the sign stands. A new generation has another base, and so begins without it.
const shortenedPrefix = lakeformat.TxnShortened

const opMarkShortened = "MARK SHORTENED TOPIC"

func shortenedApp(topic string, base int64) string {
	return shortenedPrefix + topic + "/" + strconv.FormatInt(base, 10)
}

// WasShortened reports whether the topic of a table's current generation was found without records that had been read from it.
func WasShortened(s *delta.Snapshot, topic string) bool {
	changes, _ := s.Txn(shortenedApp(topic, CurrentBase(s, topic)))
	return changes%2 == 1
}

// SetShortened sets the result of WasShortened for the generation with a base.
func SetShortened(ctx context.Context, t *delta.Table, topic string, base int64, isShortened bool) error {
	return commitSteps(ctx, t, opMarkShortened, "the state of the topic", func(s *delta.Snapshot) []tableio.Step {
		return switchSteps(s, shortenedApp(topic, base), isShortened)
	})
}
