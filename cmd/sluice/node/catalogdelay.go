package node

import (
	"time"

	"sluice.io/sluice/internal/cluster"
)

// The node that publishes a connector's tables may run none of its tasks. So it reports the catalog's delay in figures that belong to no
// task, and the node that has asked moves it to a real one.

// catalogFigures returns the figures for the delay of a connector, or of all if connector is empty.
func catalogFigures(delays map[string]time.Duration, connector string) (figures []cluster.TaskFigures) {
	for name, delay := range delays {
		if connector == "" || name == connector {
			id := cluster.TaskID{Connector: name, Kind: cluster.TableTask}
			figures = append(figures, cluster.TaskFigures{ID: id, Lag: -1, Rows: -1, CatalogDelayMs: max(delay.Milliseconds(), 1)})
		}
	}
	return figures
}

// attachCatalogDelays moves the results of catalogFigures to the first task of each connector.
func attachCatalogDelays(all []cluster.TaskFigures) (ofTasks []cluster.TaskFigures) {
	delays := map[string]int64{}
	for _, f := range all {
		if f.CatalogDelayMs > 0 {
			delays[f.ID.Connector] = f.CatalogDelayMs
		} else {
			ofTasks = append(ofTasks, f)
		}
	}

	for i, f := range ofTasks {
		ofTasks[i].CatalogDelayMs = delays[f.ID.Connector]
		delete(delays, f.ID.Connector)
	}
	return ofTasks
}
