package controlplane

import (
	"sluice.io/sluice/internal/ownership"
	"sluice.io/sluice/worker/internal/class"
)

// Placement returns what the tasks of a connector need of their places.
func (cs *Connectors) Placement(c ownership.Connector) ownership.Needs {
	conn, err := able[class.Placer](cs, c, "placement")
	if err != nil {
		_, err := able[class.DatabaseReader](cs, c, "placement")
		return ownership.Needs{Stays: err == nil, Serves: cs.FencesWriters(c), AllBrokers: true}
	}

	spreader, ok := conn.(class.Spreader)
	spreads := ok && spreader.Spreads()
	_, recomputes := conn.(class.Recomputer)
	return ownership.Needs{Together: !spreads, Billed: class.Costs(conn.Lake()), Recomputes: recomputes, Standbys: conn.Standbys}
}
