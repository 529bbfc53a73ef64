package tabletask

import (
	"slices"
	"strconv"
	"testing"

	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/sink/silverwriter"
)

func TestAFieldCreatesALimitedNumberOfTables(t *testing.T) {
	t.Parallel()
	limit := tableLimit{field: "kind", known: []*silverTable{{path: "old"}}, added: map[string]bool{}}
	for i := 1; i < silverwriter.MaxFieldTables; i++ {
		if !limit.admits(strconv.Itoa(i)) {
			t.Fatalf("table %d is refused", i+1)
		}
	}

	for path, want := range map[string]bool{"old": true, "1": true, "new": false} {
		if got := limit.admits(path); got != want {
			t.Errorf("at the limit, the table %s is admitted: %t", path, got)
		}
	}
}

func TestTheLimitCountsTheTablesOfARunOnlyIfAFieldChoosesThem(t *testing.T) {
	for field, want := range map[string]bool{"kind": false, "": true} {
		run := runOfTwoTopics()
		run.cfg.Raw[smt.TableFieldKey] = field
		run.tables.all = slices.Repeat([]*silverTable{{path: "old"}}, silverwriter.MaxFieldTables)

		limit := run.tableLimit()
		for range 2 {
			expect.Equal(t, limit.admits("new"), want, field)
		}
	}
}
