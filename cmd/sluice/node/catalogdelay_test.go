package node

import (
	"testing"
	"time"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestACatalogsDelayIsShownWithTheFirstTaskOfItsConnector(t *testing.T) {
	t.Parallel()
	delays := map[string]time.Duration{"a": time.Second, "b": time.Minute, "stopped": time.Hour}
	expect.Equal(t, len(catalogFigures(delays, "b")), 1)

	all := catalogFigures(delays, "")
	for _, connector := range []string{"a", "a", "b", "unpublished"} {
		all = append(all, cluster.TaskFigures{ID: cluster.TaskID{Connector: connector}})
	}

	var shown []int64
	for _, f := range attachCatalogDelays(all) {
		shown = append(shown, f.CatalogDelayMs)
	}
	expect.Equal(t, shown, []int64{1000, 0, 60_000, 0})
}
