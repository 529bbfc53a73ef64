package gold

import (
	"fmt"
	"strings"
	"testing"

	"sluice.io/sluice/connectors/sql"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/gold"
	"sluice.io/sluice/worker/internal/class"
)

// sluice sql has another memory limit than the task, so running the query there may show no error.
func TestAQueryThatLacksMemoryPointsToTheStatus(t *testing.T) {
	var board notice.List
	k := &gold.Keeper{Options: gold.Options{Connector: "g", Path: "gold/g"}}
	connector{}.noteFailure(&class.Task{Notices: &board}, k, fmt.Errorf("%w: %w", gold.ErrQuery, sql.ErrMemory))
	if all := board.All(); len(all) != 1 || all[0].Repair != "sluice connector status g" || !strings.Contains(all[0].Text, "memory.limit") {
		t.Errorf("notices: %+v", all)
	}
}
