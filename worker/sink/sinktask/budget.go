package sinktask

import (
	"time"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/worker/task/idle"
)

// survey is what a node has last derived from the tasks of the cluster. That takes time for each task, so it is repeated only after a
// change, and once in each cycle of the idle tasks. It belongs to the goroutine that calls Budget.
type survey struct {
	changed   <-chan struct{} // closed at the next change of the cluster
	changedAt time.Time
	billed    bool // a connector had used an object store
	takenAt   time.Time
	fresh     bool // the last call of Budget has taken it
}

// Budget updates with each tick what commits cost, and with whom this node shares topics. It wakes the idle tasks that are affected, or
// that have a notice. started are the tasks of this node that have a run.
func (r *Runner) Budget(started []cluster.Task) {
	r.Paces.measure(r.Statistics.commits())
	r.Bills.measure(time.Now())
	r.views.Expire()
	r.wakeNoticed()
	r.IndexBudget.reclaim()
	r.survey.fresh = r.surveyDue()
	if r.survey.fresh {
		r.takeSurvey(started)
	}
}

// surveyDue reports whether the survey may be out of date. That lasts for a while after a change, since tasks take time to start and end.
func (r *Runner) surveyDue() bool {
	s := &r.survey
	select {
	case <-s.changed:
		s.changed = nil
	default:
	}

	if s.changed == nil {
		_, _, s.changed = r.Options.Ownership.Owned()
		s.changedAt = time.Now()
	}
	return time.Since(s.changedAt) < idle.After || time.Since(s.takenAt) >= r.Polls.Cycle() || s.billed != r.Bills.anyBilled()
}

func (r *Runner) takeSurvey(started []cluster.Task) {
	s := &r.survey
	s.takenAt = time.Now()
	s.billed = r.Bills.anyBilled()
	mine := map[topicKey]int{}
	connectors := map[string]bool{}
	for _, t := range started {
		if t.ID.Kind == cluster.PartitionTask {
			mine[topicKey{t.ID.Connector, t.ID.Topic}] += len(t.Partitions)
		}
		connectors[t.ID.Connector] = true
	}

	for connector := range r.reporters.Range {
		if !connectors[connector.(string)] {
			r.reporters.Delete(connector)
		}
	}

	whole := map[topicKey]bool{}
	for c := range connectors {
		for _, t := range r.Options.Ownership.Topics(c) {
			n := mine[topicKey{c, t.Name}]
			whole[topicKey{c, t.Name}] = n > 0 && n == int(t.Partitions)
		}
	}

	for _, topic := range r.Paces.places(whole, r.writers()) {
		r.Polls.Wake(topic)
	}
}

// writers returns the nodes that append to each topic. It is empty unless this node uses an object store.
func (r *Runner) writers() map[topicKey]writers {
	if !r.Bills.anyBilled() {
		return nil
	}
	return writersByTopic(r.Options.Node, r.Options.Ownership.Assignments())
}
