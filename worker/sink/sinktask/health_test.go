package sinktask

import (
	"fmt"
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/testkit/expect"
)

func deadLetterOf(partition int32, reason string) connectors.DeadLetter {
	return connectors.DeadLetter{Record: &connectors.Record{Topic: "t", Partition: partition}, Connector: "c", Class: "x", Reason: reason}
}

// A task whose records are all dead letters reports that, in a text that does not change and quotes no record.
// A task with only a few does not.
func TestHealth(t *testing.T) {
	const hint = "the error class is x, and `sluice connector letters c` shows the reasons"
	hs := newHealths()
	task := cluster.Task{ID: cluster.TaskID{Connector: "c", Kind: cluster.PartitionTask, Topic: "t"}, Partitions: []int32{0, 2}}
	hs.begin(task, 0, 0)
	write := func(n int, reason string) {
		for i := range n {
			hs.kept(cluster.TaskID{}, []connectors.DeadLetter{deadLetterOf(2, strings.ReplaceAll(reason, "N", fmt.Sprint(i)))})
		}
	}

	hs.kept(cluster.TaskID{}, []connectors.DeadLetter{deadLetterOf(1, "of a partition that another task reads")})
	assess := func(records, bad int64, want string) {
		t.Helper()
		if got, _ := hs.assess(task.ID, records, bad); got != want {
			t.Errorf("%d of %d: %q, want %q", bad, records, got, want)
		}
	}

	write(2, `row "N" has no key`)
	write(1, "other")
	assess(0, 3, "") // the records themselves are counted with the commit
	assess(1000, 3, "")
	write(4000, `row "N" has no key`)
	assess(5000, 4003, "most records become dead letters: "+hint)
	assess(5000, 4003, "most records become dead letters: "+hint)
	assess(500_000, 4003, "")
	hs.begin(task, 500_000, 4003) // reconfigured
	write(1, "set cdc.format (byte N)")
	assess(1, 1, "") // one record says nothing about the others
	write(14, "set cdc.format (byte N)")
	assess(15, 15, "every record becomes a dead letter: "+hint)
	if h := hs.tasks[task.ID]; h.letters != 15 || h.most().example != "set cdc.format (byte 0)" {
		t.Errorf("%d letters, %s", h.letters, h.most().example)
	}
}

func TestHintDoesNotCallTheCauseUnknown(t *testing.T) {
	if hint := (reason{class: connectors.ClassUnknown}).hint("c"); !strings.HasPrefix(hint, "their format or operation is not recognized") {
		t.Errorf("the hint is %q", hint)
	}
}

func TestTheMostFrequentReasonIsShownAndTiesGoByTheirText(t *testing.T) {
	h := health{reasons: map[string]*reason{}}
	for text, count := range map[string]int64{"a": 1, "b": 2, "c": 3, "d": 3, "e": 3, "f": 1} {
		h.reasons[text] = &reason{example: text, count: count}
	}

	for range 30 { // The order of the map must not matter.
		expect.Equal(t, h.most().example, "c")
	}
}
