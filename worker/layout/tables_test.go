package layout

import (
	"strings"
	"testing"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/worker/bronze"
)

// sinkWith returns a configuration with some words of the form key=value.
func sinkWith(t *testing.T, settings string) *config.Sink {
	t.Helper()
	properties := map[string]string{"name": "c", "connector.class": config.LakehouseClass, "topics": "t", "lake.url": "mem://lake"}
	for setting := range strings.FieldsSeq("cdc.format=append " + settings) {
		key, value, _ := strings.Cut(setting, "=")
		properties[key] = value
	}

	cfg, err := config.Parse(properties, config.Defaults{})
	if err != nil {
		t.Fatal(err)
	}
	return cfg
}

func TestMarksOfSimilarSinksAreKeptApart(t *testing.T) {
	t.Parallel()
	const many = "silver.path=s/${table}"
	cfg, lake := sinkWith(t, many), mem.New("lake")
	topic, otherSink, longerPath := Of(cfg, "t"), Of(sinkWith(t, many+" name=c2"), "t"), Of(sinkWith(t, many+"/v2"), "t")
	list := func(path string, marks ...string) *delta.Snapshot {
		table, err := delta.Create(t.Context(), lake, path, bronze.TableOptions("t"))
		if err != nil {
			t.Fatal(err)
		}

		commit := table.NewCommit(table.Cached())
		for _, mark := range marks {
			commit.Progress(mark, -1, 1)
		}
		if err := commit.Do(t.Context()).Err; err != nil {
			t.Fatal(err)
		}
		return table.Cached()
	}

	list(cfg.OffsetsTable("t"), topic.Mark("s/a"), topic.Mark("s/b"))
	records := list(cfg.BronzeTable("t"), topic.Mark("s/b"), topic.Mark("s/c"), otherSink.Mark("s/c"), otherSink.Mark("s/d"),
		longerPath.Mark("s/e/v2"))
	ofBoth, err := topic.Tables(In(t.Context(), lake))
	if err != nil {
		t.Fatal(err)
	}

	for want, got := range map[string][]string{
		"s/a s/b s/c":        ofBoth,
		"s/b s/c":            topic.TablesIn(records),
		"s/b s/c s/d":        topic.PossibleTablesIn(records),
		"s/b s/c s/d s/e/v2": MarkedTables(records),
	} {
		if strings.Join(got, " ") != want {
			t.Errorf("the tables are %v, want %s", got, want)
		}
	}
}
