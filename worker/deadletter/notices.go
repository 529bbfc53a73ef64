package deadletter

import (
	"fmt"
	"slices"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/notice"
)

// The kinds of notices. That of a retry is also how a table task learns of it, without asking the lake again and again.
const (
	KindOpen  = "dead-letters"
	KindRetry = "dead-letters-retry"
)

// OpenNotice returns the notice that count records of some topics are missing in a table. of is its path, or the topic.
func OpenNotice(connector, of string, topics []string, count int64) notice.Notice {
	return notice.Notice{
		Kind:    KindOpen,
		Table:   of,
		Count:   count,
		Reopens: true,
		Repair:  Repair(connector, topics),
		Text: fmt.Sprintf("Records for %s became dead letters, so their changes are missing from silver. %s", of,
			apitypes.GeneralDeadLetterAdvice),
	}
}

// Noticed returns the open letters that a notice about some topics stands for. That of a table's merges stands only for the letters that
// could not be applied, since the others have a notice of their topic.
func (l *Letters) Noticed(k notice.Key, topics []string) Set {
	open := l.Open.Of(topics...)
	if k.Subject != "" || slices.Contains(topics, k.Table) {
		return open
	}

	applying := Set{}
	for _, g := range l.groups {
		if g.stage == string(connectors.StageApply) {
			applying.AddAll(g.records.Of(topics...))
		}
	}

	return open.Among(applying)
}

// maxNamed limits the topics in a repair. Without any, it concerns all letters of the connector.
const maxNamed = 8

// Repair returns the commands that show and retry the letters of some topics. The one that dismisses them is a comment, so that pasting
// all lines hides nothing.
func Repair(connector string, topics []string) string {
	list := listCommand(connector, topics)
	return strings.Join([]string{list, list + " --retry", "# " + list + " --dismiss"}, "\n")
}

// StopRepair is Repair for errors.tolerance=none. A task that has stopped cannot retry, and reads the record again when it restarts.
func StopRepair(connector string, topics []string) string {
	list := listCommand(connector, topics)
	restart := notice.Command("sluice", "connector", "restart", connector, "--tasks", "--failed")
	return strings.Join([]string{list, restart, "# " + list + " --dismiss"}, "\n")
}

func listCommand(connector string, topics []string) string {
	words := []string{"sluice", "connector", "letters", connector}
	if len(topics) <= maxNamed {
		for _, topic := range topics {
			words = append(words, "--topic", topic)
		}
	}
	return notice.Command(words...)
}

// RetryNotice returns the notice that a retry waits for a table task.
func RetryNotice(connector, table string) notice.Notice {
	return notice.Notice{
		Kind:     KindRetry,
		Table:    table,
		Standing: true,
		Repair:   notice.Command("sluice", "connector", "status", connector),
		Text: fmt.Sprintf("Dead letters are being retried for %s. If this notice remains, check that the task is running and that its node "+
			"runs this release.", table),
	}
}
