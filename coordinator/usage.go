package coordinator

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"sluice.io/sluice/coordinator/placement"
	"sluice.io/sluice/coordinator/state"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/sys/delay"
	peerv1 "sluice.io/sluice/proto/peer/v1"
)

// usage returns how busy this node is, or nil if it does not measure that.
func (c *Coordinator) usage() *peerv1.Usage {
	if c.opts.Usage == nil {
		return nil
	}
	u := c.opts.Usage()
	out := &peerv1.Usage{Cpu: u.CPU, CpuLimit: u.CPULimit, Memory: u.Memory, MemoryLimit: u.MemoryLimit}
	for _, t := range u.Tasks {
		out.Tasks = append(out.Tasks, &peerv1.TaskUsage{Task: state.TaskIDToProto(t.Task), Cpu: t.CPU, IndexBytes: t.IndexBytes})
	}
	return out
}

func usageFromProto(u *peerv1.Usage) cluster.Usage {
	out := cluster.Usage{CPU: u.GetCpu(), CPULimit: u.GetCpuLimit(), Memory: u.GetMemory(), MemoryLimit: u.GetMemoryLimit()}
	for _, t := range u.GetTasks() {
		id := state.TaskIDFromProto(t.GetTask())
		out.Tasks = append(out.Tasks, cluster.TaskUsage{Task: id, CPU: t.GetCpu(), IndexBytes: t.GetIndexBytes()})
	}
	return out
}

// measure keeps the usage for heartbeats until ctx ends. They do not measure it themselves, since that waits for locks of the worker.
func (c *Coordinator) measure(ctx context.Context) {
	for {
		c.measured.Store(c.usage())
		if !delay.Sleep(ctx, c.timing.Balance/2) {
			return
		}
	}
}

// usageSent is the usage that a leader last received from this node. It lists every task, so most heartbeats leave it out.
type usageSent struct {
	term     uint64
	measured *peerv1.Usage
}

// addLoads gives a plan the latest measurements. A task that has moved keeps those of its former owner until the new one has its own.
func (p *pulses) addLoads(in *placement.Input) {
	p.mu.Lock()
	defer p.mu.Unlock()

	in.Loads = map[cluster.TaskID]int64{}
	in.Memory = map[cluster.TaskID]int64{}
	for _, t := range in.Tasks {
		if u, ok := p.loads[t.ID]; ok {
			in.Loads[t.ID] = u.CPU
			in.Memory[t.ID] = u.IndexBytes
		}
	}

	maps.DeleteFunc(p.loads, func(id cluster.TaskID, _ cluster.TaskUsage) bool {
		_, exists := in.Loads[id]
		return !exists
	})
}

// sumTables adds up the usage in the conditions by table, so that people see the work of a partition under the table that it feeds.
func (c *Coordinator) sumTables(conditions []cluster.Condition) {
	type name struct{ connector, name string }
	feeds := map[name]string{}
	for _, a := range slices.Backward(c.sharedAssignments()) {
		for _, topic := range a.Task.Topics {
			feeds[name{a.Task.ID.Connector, topic}] = a.Task.ID.Table
		}
	}

	for i := range conditions {
		u := &conditions[i].Usage
		at := map[name]int{}
		for _, t := range u.Tasks {
			id := t.Task
			table := name{id.Connector, cmp.Or(id.Table, feeds[name{id.Connector, id.Topic}], id.Topic)}
			if _, ok := at[table]; !ok {
				at[table] = len(u.Tables)
				u.Tables = append(u.Tables, cluster.TableUsage{Connector: table.connector, Table: table.name})
			}
			u.Tables[at[table]].CPU += t.CPU
			u.Tables[at[table]].IndexBytes += t.IndexBytes
		}
	}
}
