package erase

import (
	"slices"
	"strings"
	"testing"
)

func TestTheReceiptNamesACopyThatHasTheColumn(t *testing.T) {
	t.Parallel()
	const visit = `"patient_id":3,"ip":"a","pin":"` + secret + `"`
	for name, c := range map[string]struct {
		table, row, setting string
		named               bool
	}{
		"a backup":                    {table: "visits_bak", row: visit, named: true},
		"under any name":              {table: "tmp", row: visit, named: true},
		"with one more column":        {table: "visits_old", row: visit + `,"copied":1`, named: true},
		"only in bronze":              {table: "visits_bak", row: visit, setting: "silver.columns.exclude=pin", named: true},
		"a backup without the column": {table: "visits_bak", row: `"patient_id":3,"ip":"a"`},
		"other rows":                  {table: "calls", row: `"patient_id":4,"ip":"b","pin":"7"`},
		"an unrelated table":          {table: "doors", row: `"floor":3,"pin":"7"`},
		"an unrelated narrow table":   {table: "doors", row: `"pin":"7"`},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				w.sink("a", "topics=visits")
				w.sink("b", slices.Concat([]string{"topics=other"}, strings.Fields(c.setting))...)
				w.send(ofTable(w.row("c", 1, "", visit), "visits", "visits"), ofTable(w.row("c", 1, "", c.row), "other", c.table))
				if c.named {
					const command = "sluice table erase silver/other --column pin"
					w.wantProblem(w.requestColumn("silver/visits", "pin"), Incomplete, command)
					w.wantProblem(w.requestColumn("silver/visits", "pin"), Incomplete, command) // a repetition
					if all := w.notices.All(); len(all) != 1 || all[0].Repair != command {
						t.Errorf("the notices are %+v", all)
					}
					w.eraseColumn("silver/other", "pin")
				}
				w.eraseColumn("silver/visits", "pin")
				w.wantNoSecret()
				if keys := w.notices.Keys(kindIncomplete); len(keys) > 0 {
					t.Errorf("these notices remain: %v", keys)
				}
			})
		})
	}
}
