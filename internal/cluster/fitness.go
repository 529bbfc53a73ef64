package cluster

import (
	"cmp"
	"time"
)

// Reach is the result of a node's probes of Kafka or the lake. Nodes exchange the values, so they never change.
type Reach string

// The results of probes.
const (
	// Reachable is also assumed for nodes that do not probe.
	Reachable   Reach = ""
	NotProbed   Reach = "not_probed"
	Unreachable Reach = "unreachable"
	// Partial means that the node reaches some brokers of Kafka, but not all that are running.
	Partial Reach = "partial"
	// DifferentLake means that the node reaches a lake, but not the one that its cluster uses.
	DifferentLake Reach = "different"
)

// Fitness says whether a node reaches what its tasks need. The zero value is fit.
type Fitness struct {
	Kafka Reach `json:"kafka,omitempty"`
	Lake  Reach `json:"lake,omitempty"`
	// TasksFail reports whether tasks or writes fail on the node, although they work on another one.
	TasksFail bool `json:"tasks_fail,omitempty"`
	// Reason tells people what is wrong and how to fix it. It contains no secrets.
	Reason string `json:"reason,omitempty"`
	// Blocked lists the tasks of the cluster that need a broker which the node does not reach, or a configuration that it cannot load. Only
	// the leader is told.
	Blocked []TaskID `json:"-"`
	Configs *Configs `json:"-"`
	// KafkaOutage and LakeOutage say for how long a service has been Unreachable.
	KafkaOutage, LakeOutage time.Duration `json:"-"`
}

// Fit reports whether the node reaches both Kafka and the lake of its cluster, and can run tasks.
func (f Fitness) Fit() bool { return f.Kafka == Reachable && f.Lake == Reachable && !f.TasksFail }

// Problem returns why the node is not fit, or "".
func (f Fitness) Problem() string {
	if f.Fit() {
		return ""
	}
	return cmp.Or(f.Reason, "it has not reached Kafka and the lake yet")
}

// Reached says what at least one node in a group reaches.
type Reached struct {
	Kafka, Lake bool
}

// LessThan reports whether other includes all that r does, and more.
func (r Reached) LessThan(other Reached) bool {
	return r != other && (other.Kafka || !r.Kafka) && (other.Lake || !r.Lake)
}
