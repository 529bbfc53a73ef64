package tabletask

import (
	"fmt"
	"testing"

	"sluice.io/sluice/worker/tableio"
)

// A former owner may save the progress of a task with many tables once more, after its successor has read it.
func TestARunThatLosesItsProgressInBronzeStartsAgain(t *testing.T) {
	t.Parallel()
	err := new(tableRun).classifyError(fmt.Errorf("save the progress: %w", tableio.ErrLost))
	if !tableio.Transient(err) {
		t.Errorf("the task fails for good: %v", err)
	}
}
