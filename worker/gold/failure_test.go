package gold

import (
	"fmt"
	"io"
	"strings"
	"testing"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/sql/expr"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/class"
)

// sluice sql has another memory limit than the task, so running the query there may show no error.
func TestAQueryThatLacksMemoryPointsToTheStatus(t *testing.T) {
	var board notice.List
	k := &Keeper{Connector: "g", Path: "gold/g"}
	connector{}.noteFailure(&class.Task{Notices: &board}, k, fmt.Errorf("%w: %w", ErrQuery, expr.ErrMemory))
	if all := board.All(); len(all) != 1 || !strings.HasPrefix(all[0].Repair, "sluice connector status g\n") ||
		!strings.Contains(all[0].Repair, "memory.limit") {
		t.Errorf("notices: %+v", all)
	}
}

func TestAFailingQueryHasANoticeUntilItsNextGoodStep(t *testing.T) {
	var board notice.List
	g, task := connector{Gold: &config.Gold{}}, &class.Task{Notices: &board}
	k := &Keeper{Connector: "g", Path: "gold/g"}

	g.noteFailure(task, k, ErrQuery)
	g.noteFailure(task, k, io.EOF)
	n := board.All()[0]
	expect.Equal(t, []any{n.Table, n.Standing, n.EndsWithConfig}, []any{"gold/g", true, true})
	expect.Contains(t, n.Text, "The query fails")
	expect.Contains(t, n.Repair, "sluice sql --gold g")

	g.noteFailure(task, k, nil)
	expect.Equal(t, len(board.All()), 0)
}
