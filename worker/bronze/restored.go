package bronze

import (
	"strconv"
	"strings"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/tableio"
)

// A topic that was filled from the lake has the same records at the same offsets as the one that it replaces, but another id. A txn says
// so: its name has the number of the new id, and its version is the number by which the table knows the topic.
const restoredPrefix = lakeformat.TxnRestored

func restoredAppID(number int64) string { return restoredPrefix + strconv.FormatInt(number, 10) }

// OriginalTopic returns the number by which a table knows the topic with a number. They differ if the topic was restored.
func OriginalTopic(s *delta.Snapshot, number int64) int64 {
	if original, ok := s.Txn(restoredAppID(number)); ok {
		return original
	}
	return number
}

// RestoredSteps returns the steps after which a table continues its progress in the topic with an id. There are none if it does already.
func RestoredSteps(s *delta.Snapshot, connector, topic, topicID string) []tableio.Step {
	if _, err := ProgressOf(s, connector, topic, topicID, 0); err == nil {
		return nil
	}
	original := int64(-1)
	for x := range s.Txns() {
		if name, what, ok := writerOf(x.AppID, topic); ok && what == "id" && (original < 0 || name == connector) {
			original = x.Version
		}
	}

	return []tableio.Step{{App: restoredAppID(topicNumber(topicID)), From: -1, To: original}}
}

// InheritedSteps returns the steps that tell a new table, which is made from s, of the restores that s knows.
func InheritedSteps(s *delta.Snapshot) (steps []tableio.Step) {
	for x := range s.Txns() {
		if strings.HasPrefix(x.AppID, restoredPrefix) {
			steps = append(steps, tableio.Step{App: x.AppID, From: -1, To: x.Version})
		}
	}
	return steps
}
