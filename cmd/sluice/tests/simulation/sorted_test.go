package simulation

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lakeformat/sortorder"
	"sluice.io/sluice/internal/testkit/ports"
)

const (
	// sortedBy is the opposite of the order in which events arrive.
	sortedBy = "id desc"
	// eventsPerDay makes a day end every few commits, so that sorts meet all faults.
	eventsPerDay = 24
)

var sortedTopics = []string{clicksTopic, viewsTopic}

// eventTime returns the time of an event, which is before the beginning of simulated time. The days repeat, so they also get late rows.
func eventTime(id int64) string { return fmt.Sprintf("1999-03-%dT09:26:53Z", 10+id/eventsPerDay%4) }

// awaitSorted waits until each sorted table has a number of rows in sorted files.
func (a *application) awaitSorted(least int) {
	for _, topic := range sortedTopics {
		a.await(func() error { return a.hasSortedRows(topic, least) })
	}
}

// hasSortedRows fails the run if a file is tagged as sorted although it is not.
func (a *application) hasSortedRows(topic string, least int) error {
	table, _, err := a.readEvents(topic)
	if err != nil {
		return err
	}

	sorted := 0
	for f := range table.Files() {
		if f.Tags[sortorder.Tag] == "" {
			continue
		}

		var ids []int64
		for b, err := range rows.Scan(a.t.Context(), table.Snapshot, rows.Options{Columns: []string{"id"}, Files: []*delta.Add{f}, Parallel: 1}) {
			if err != nil {
				return err
			}
			for i := range int(b.Record.NumRows()) {
				ids = append(ids, columnar.ValueAt(b.Record.Column(0), schema.Of(schema.Long), i).Int)
			}
		}

		slices.Reverse(ids)
		if !slices.IsSorted(ids) {
			a.fatal("%s of %s is not sorted: %v", f.Path, eventsPath(topic), ids)
		}
		sorted += len(ids)
	}

	if sorted < least {
		return fmt.Errorf("version %d of %s has %d sorted rows, want %d", table.Version, eventsPath(topic), sorted, least)
	}
	return nil
}

func TestEventsAreSortedWhileTheirOwnersFail(t *testing.T) {
	s := clusterSetup{kinds: []kind{plain}, uploadTime: 1100 * time.Millisecond, founders: 3, latency: 2 * time.Millisecond}
	simulateCluster(t, ports.Consecutive(t, clusterPorts), 1, s, func(c *simCluster) {
		c.withEvents(1, func(a *application) {
			a.awaitSorted(1)
			c.kill(a.ownerIn(viewsTopic, viewsTopic), 2*time.Second)
			c.awaitNodes()
			a.rebuildEvents(clicksTopic)
			a.awaitEvents()
			a.awaitSorted(2 * eventsPerDay)
		})
	})
}
