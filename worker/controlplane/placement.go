package controlplane

import (
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/worker/class"
)

// Placement returns what the tasks of a connector need of their places.
func (cs *Connectors) Placement(c cluster.Connector) cluster.Needs {
	conn, err := able[class.Placer](cs, c, "placement")
	if err != nil {
		_, err := able[class.DatabaseReader](cs, c, "placement")
		return cluster.Needs{Stays: err == nil, Serves: cs.FencesWriters(c), AllBrokers: true}
	}

	spreader, ok := conn.(class.Spreader)
	spreads := ok && spreader.Spreads()
	_, recomputes := conn.(class.Recomputer)
	return cluster.Needs{Together: !spreads, Billed: class.Costs(conn.Lake()), Recomputes: recomputes, Standbys: conn.Standbys}
}
