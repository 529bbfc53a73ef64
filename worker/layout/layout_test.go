package layout

import (
	"testing"

	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/silver/table/progress"
)

func TestTopicsWithAndWithoutRawRecords(t *testing.T) {
	t.Parallel()

	cfg := sinkWith(t, "topics=t,u topic.override.u.bronze.enabled=false")
	expect.Equal(t, NoneHasRawRecords(cfg, []string{"u"}), true)
	expect.Equal(t, NoneHasRawRecords(cfg, []string{"u", "t"}), false)
	expect.Equal(t, AllHaveRawRecords(cfg, []string{"t"}), true)
	expect.Equal(t, AllHaveRawRecords(cfg, []string{"t", "u"}), false)
}

func TestWhatEachLayoutHasInANewLake(t *testing.T) {
	for settings, want := range map[string]struct{ records, tables, leading string }{
		"silver.path=s/a":                             {"bronze/t", "[s/a]", "map[]"},
		"silver.path=s/${table}":                      {"bronze/t", "[]", "map[]"},
		"silver.path=s/a bronze.enabled=false":        {"s/a", "[s/a]", "map[1:5]"},
		"silver.path=s/${table} bronze.enabled=false": {"s/${table}", "[]", "map[]"},
	} {
		lake, topic := mem.New("lake"), Of(sinkWith(t, settings), "t")
		open := In(t.Context(), lake)
		expect.Equal(t, topic.RecordsTable(), want.records, settings)
		expect.Prints(t, expect.Must(topic.Tables(open)), want.tables, settings)
		expect.Prints(t, topic.PossibleTablesIn(nil), want.tables, settings)
		expect.Equal(t, expect.Must(topic.Progress(open)), nil, settings)
		expect.Equal(t, expect.Must(topic.PassedOffsets(open)), nil, settings)
		expect.Equal(t, expect.Must(topic.AppendedOffsets(open)), nil, settings)

		created := expect.Must(topic.CreateProgress(t.Context(), lake)).Cached()
		expect.Equal(t, expect.Must(topic.CreateProgress(t.Context(), lake)).Cached().Metadata.ID, created.Metadata.ID, settings)
		expect.Equal(t, created.Metadata.Description == bronze.TableOptions("t").Description, topic.HasRawRecords(), settings)

		table := withTxns(t, lake, "s/a", map[string]int64{progress.New("c").StateID(): 1, "sluice/c/" + progress.AppendedKey("t", 1): 5})
		expect.Prints(t, expect.Must(topic.LeadingOffsets(open)), want.leading, settings)
		expect.Equal(t, MarkedTables(table), nil)
	}
}
