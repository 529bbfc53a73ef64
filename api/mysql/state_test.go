package mysql

import (
	"strings"
	"testing"

	"sluice.io/sluice/internal/lake/consistent"
	"sluice.io/sluice/internal/lake/consistent/statetest"
	"sluice.io/sluice/internal/sql"
)

func TestStatementsReadAState(t *testing.T) {
	t.Parallel()
	o := shop(t)
	sink := statetest.New(t, o.Catalog.(sql.Lake).Bucket, "shop")
	state := sink.Capture("silver/types")
	state.Tables["silver/types"] = consistent.Table{ID: state.Tables["silver/types"].ID, Version: 0} // before its row was added
	sink.Publish(state)
	o.States = sql.NewStates(sink.Stores)
	if got, err := open(t, o).query("SELECT count(*) FROM types"); err != nil || got[len(got)-1] != "0" {
		t.Errorf("%q, %v", got, err)
	}
}

func TestStatementThatCannotReadTheNewestStateHasAWarning(t *testing.T) {
	t.Parallel()
	o := shop(t)
	sink := statetest.New(t, o.Catalog.(sql.Lake).Bucket, "shop")
	sink.Publish(sink.Capture("silver/types"))
	sink.Publish(sink.Capture(), "silver/types")
	o.States = sql.NewStates(sink.Stores)
	c := open(t, o)
	expect := func(count byte) {
		t.Helper()
		if _, err := c.query("SELECT count(*) FROM types"); err != nil || c.warnings != count {
			t.Errorf("the answer has %d warnings, want %d: %v", c.warnings, count, err)
		}

		for range 2 {
			got, err := c.query("SHOW WARNINGS")
			if err != nil || strings.Count(strings.Join(got, " "), statetest.Reason) != int(count) || c.warnings != 0 {
				t.Errorf("SHOW WARNINGS: %q, %v", got, err)
			}
		}
	}

	expect(1)
	sink.Publish(sink.Capture("silver/types"))
	expect(0)
}
