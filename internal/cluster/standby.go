package cluster

import "encoding/json"

// Needs is what the tasks of a connector need of their places.
type Needs struct {
	// Together reports whether a table and its partitions belong on one node as long as it can take them, because the table would
	// otherwise have to read and decode their changes again.
	Together bool
	// Billed reports whether the lake charges for requests. Then a derived table also stays with its input, so that it need not poll.
	Billed bool
	// Stays reports whether a move would interrupt long work, as a copy or a comparison of a database is. Balancing then moves a task only
	// away from another one of this kind.
	Stays bool
	// Recomputes reports whether a task must compute its state again after a move. It then runs apart from its input, whatever Together
	// and Billed say.
	Recomputes bool
	// Serves reports whether clients wait while a partition moves, as those of an event store do.
	Serves bool
	// AllBrokers reports whether a partition task uses other topics than its own, or a coordinator, so that it may need any broker.
	AllBrokers bool
	// Standbys returns the number of nodes that follow the tables of a task beside its owner; nil: none.
	Standbys func(Task) int
}

// Standby is a task of another node whose tables a node shall follow, so that it can take over without reading all keys.
type Standby struct {
	Task Task
	// Next reports whether the task moves to the node as soon as it is ready.
	Next bool
}

// KeyIndex is the key index that a node has for a task of another node.
type KeyIndex struct {
	Task TaskID `json:"-"`
	// Following reports whether the node keeps the index up to date. Otherwise it is left from an earlier time.
	Following bool `json:"following"`
	// Ready reports whether it has caught up. Until then Percent is how much of the table it has read.
	Ready   bool `json:"ready"`
	Percent int  `json:"percent"`
	// Problem is why the last attempt to follow has failed, or "".
	Problem string `json:"problem,omitempty"`
}

// MarshalJSON names the task as REST does.
func (x KeyIndex) MarshalJSON() ([]byte, error) {
	type fields KeyIndex
	return json.Marshal(struct {
		Task  string `json:"task"`
		Table string `json:"table"`
		fields
	}{x.Task.String(), x.Task.Table, fields(x)})
}
