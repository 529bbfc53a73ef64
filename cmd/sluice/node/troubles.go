package node

import (
	"fmt"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/notice"
)

// Troubles returns the connectors that wait for something, have failed or have notices, in addition to what their
// tasks report: a topic that does not exist has no task.
func (n *Node) Troubles() (connectors int, troubles []string) {
	for _, c := range n.coord.Connectors() {
		connectors++
		st, _ := n.coord.Status(c.Name) // it is empty if the connector was deleted in the meantime
		if st.Trace != "" {
			troubles = append(troubles, fmt.Sprintf("connector %s: %s", c.Name, st.Trace))
		}

		for i, t := range n.observer.Load().CorrectStatus(st).Tasks {
			if t.Trace != st.Tasks[i].Trace { // the task cannot report that itself
				troubles = append(troubles, fmt.Sprintf("task %s: %s", t.ID, t.Trace))
				break
			}
		}

		shown := map[string]bool{} // by kind
		for _, open := range st.Notices {
			if open.NeedsAttention() && !shown[open.Kind] {
				shown[open.Kind] = true
				troubles = append(troubles, fmt.Sprintf("connector %s: %s `%s` shows the fix", c.Name, open.Text,
					notice.Command("sluice", "connector", "notices", c.Name)))
			}
		}
	}

	return connectors, troubles
}

// figures returns the measurements of a connector's tasks on this node.
func (n *Node) figures(connector string) []cluster.TaskFigures {
	if w := n.running.Load(); w != nil {
		return append(w.Figures(connector), catalogFigures(n.publishing.delays(), connector)...)
	}
	return nil
}
