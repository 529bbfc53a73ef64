package worker

import (
	"testing"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/notice"
)

// outdatedReporter ignores notices, as the cluster does with the standing ones of an earlier configuration.
type outdatedReporter struct{ notice.Reporter }

func (outdatedReporter) Outdated() bool { return true }

func TestANoticeThatIsRaisedDuringAReconfigurationIsNotLost(t *testing.T) {
	t.Parallel()
	var run currentReporter
	run.set(outdatedReporter{notice.Discard})
	waits, ended := notice.Key{Kind: "rebuild-needed", Table: "a"}, notice.Key{Kind: "rebuild-needed", Table: "b"}
	run.Raise(notice.Notice{Key: waits, Standing: true})
	run.Raise(notice.Notice{Key: ended, Standing: true})
	notice.ClearIf(&run, ended.Kind, func(k notice.Key) bool { return k == ended })
	run.set(outdatedReporter{notice.Discard}) // the configuration has changed twice
	var current, later notice.List
	run.set(&current)
	run.set(&later)
	if got := current.All(); len(got) != 1 || got[0].Key != waits || len(later.All()) > 0 {
		t.Errorf("the current reporter has %v, and a later one %v", got, later.All())
	}
}

// fencingReporter returns the same reporter for every task.
type fencingReporter struct{ notice.Reporter }

func (fencingReporter) OfTask(cluster.TaskID, uint64) notice.Reporter { return notice.Discard }

func TestTheReportersOfAllTasksAreFenced(t *testing.T) {
	t.Parallel()
	rt := &Runtime{opts: Options{Notices: func(string, uint64) notice.Reporter { return fencingReporter{} }}}
	for _, kind := range []cluster.Kind{cluster.TableTask, cluster.PartitionTask} {
		run := &taskRun{runtime: rt, task: cluster.Task{ID: cluster.TaskID{Kind: kind}}}
		if _, unfenced := run.reporterOf(cluster.Connector{}).(fencingReporter); unfenced {
			t.Errorf("the reporter of a task of the kind %v is not fenced", kind)
		}
	}
}
