package cluster

import "math"

// Core is one fully used CPU core, in the unit of Usage: microseconds of CPU time per second.
const Core = 1_000_000

// Usage is how busy a node has recently been.
type Usage struct {
	// CPU is what the process uses, and CPULimit what it may use. CPULimit is 0 if the node does not report its usage.
	CPU      int64 `json:"cpu_microcores"`
	CPULimit int64 `json:"cpu_limit_microcores"`
	// Memory is the number of bytes that the process uses, and MemoryLimit is the setting memory.limit.
	Memory      int64 `json:"memory_bytes"`
	MemoryLimit int64 `json:"memory_limit_bytes"`
	// Tasks omits the tasks that have not run long enough to be measured.
	Tasks []TaskUsage `json:"-"`
	// Tables is the same by table, for people. It is set only in the conditions of a whole cluster.
	Tables []TableUsage `json:"tables,omitempty"`
}

// Busy returns the part of its CPU limit that the node uses, from 0 to 1.
func (u Usage) Busy() float64 { return min(float64(u.CPU)/float64(max(u.CPULimit, 1)), 1) }

// CPUPercent is Busy in whole percent.
func (u Usage) CPUPercent() int64 { return int64(math.Round(u.Busy() * 100)) }

// TaskUsage is a task's part of the Usage of its node.
type TaskUsage struct {
	Task TaskID
	CPU  int64
	// IndexBytes is the size of the task's key indexes, including the part that does not fit in memory.
	IndexBytes int64
}

// TableUsage is the sum over the tasks of a node that write or feed a table.
type TableUsage struct {
	Connector string `json:"connector"`
	// Table is the path of the table or, for partitions that feed none, their topic.
	Table      string `json:"table"`
	CPU        int64  `json:"cpu_microcores"`
	IndexBytes int64  `json:"index_bytes"`
}
