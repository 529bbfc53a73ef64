package bronze

import (
	"fmt"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/tableio"
)

// startApp names the txn with the offset at which a partition was taken over from another writer (silver.continue). 1 is the version of
// this format.
func startApp(topic string, partition int32) string {
	return fmt.Sprintf("%s%s/%d", lakeformat.TxnStart, topic, partition)
}

// Start returns the offset at which a partition was taken over from another writer, whose table has the earlier records.
func Start(s *delta.Snapshot, topic string, partition int32) (offset int64, found bool) {
	return s.Txn(startApp(topic, partition))
}

// StartSteps returns the steps that store the result of Start, unless the table has one.
func StartSteps(s *delta.Snapshot, topic string, partition int32, offset int64) []tableio.Step {
	if _, found := Start(s, topic, partition); found {
		return nil
	}
	return []tableio.Step{{App: startApp(topic, partition), From: -1, To: offset}}
}
