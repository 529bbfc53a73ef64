package smt_test

import (
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestFieldWithTheNameOfAPeriodIsKept(t *testing.T) {
	const period = "at=2025-12-21 at_day=2025-12-21"
	for _, c := range []struct{ fields, excluded, want string }{
		{fields: `"at_day":"Sunday"`, want: period + " at_day_original=Sunday"},
		{fields: `"at_day":21`, want: period + " at_day_original=21"},
		{fields: `"at_day":21,"at_day_original":1`, want: period + " at_day_original=1 at_day_original_original=21"},
		{fields: `"at_day":"2025-12-21"`, want: period},
		{fields: `"at_day":"2025-12-22"`, want: period + " at_day_original=2025-12-22"},
		{fields: `"at_day":null`, want: period},
		{fields: `"at_day":"Sunday"`, excluded: "at_day", want: period},
	} {
		change, err := through(t, "", `{"at":"2025-12-21",`+c.fields+`}`, "cdc.format", "append", "silver.partition.by", "day(at)",
			"silver.columns.exclude", c.excluded)
		if err != nil {
			t.Fatal(err)
		}
		if got := shown(change.After); got != c.want {
			t.Errorf("%s becomes %s, want %s", c.fields, got, c.want)
		}
	}
}

func TestStoredPeriodIsReplacedWithoutACopy(t *testing.T) {
	monthly := map[string]string{"cdc.format": "append", "silver.partition.by": "month(at)"}
	for had, want := range map[string]string{
		"month(at)": "at=2025-12-21 at_month=2025-12",
		"":          "at=2025-12-21 at_month=2025-12 at_month_original=1970-01",
	} {
		stored, err := smt.NewStored(monthly, smt.TransformConfigOf(map[string]string{"cdc.format": "append", "silver.partition.by": had}), nil)
		if err != nil {
			t.Fatal(err)
		}

		text := schema.Of(schema.String)
		change := connectors.Change{Kind: connectors.RowChange, Op: connectors.Insert, Source: &connectors.Source{}, Record: &connectors.Record{}}
		change.After.Shape = &connectors.Shape{Names: []string{"at", "at_month"}, Types: []schema.Type{text, text}}
		change.After.Values = []connectors.Value{connectors.Text("2025-12-21"), connectors.Text("1970-01")}
		if _, err := stored.Apply(&change); err != nil {
			t.Fatal(err)
		}
		if got := shown(change.After); got != want {
			t.Errorf("a row of the partitions %q becomes %s, want %s", had, got, want)
		}
	}
}

func TestOneFieldThatDiffersFromItsPeriodIsKeptBesideOthers(t *testing.T) {
	for fields, want := range map[string]string{
		`"at_month":"May","at_day":"2025-12-21"`: "at_month_original=May",
		`"at_month":"2025-12","at_day":"Sunday"`: "at_day_original=Sunday",
	} {
		change, err := through(t, "", `{"at":"2025-12-21",`+fields+`}`,
			"cdc.format", "append", "silver.partition.by", "year(at),month(at),day(at)")
		if err != nil {
			t.Fatal(err)
		}
		if got := shown(change.After); !strings.Contains(got, want) {
			t.Errorf("%s becomes %s, want %s in it", fields, got, want)
		}
	}
}

func TestEveryRowOfADatabaseHasTheCopyOfAFieldWithTheNameOfAPeriod(t *testing.T) {
	p := newPipeline(nil, "cdc.format=debezium; silver.partition.by=year(at); renames=former:at_year")
	for field, want := range map[string]string{"1999": "1999", "2025": "null", `"__debezium_unavailable_value"`: "unavailable"} {
		got := p.first(keyOne, event("u", "null", `{"at":"2025-12-21","former":`+field+`}`)).After
		expect.Equal(t, columnsOf(got), "(at=2025-12-21 at_year=2025 at_year_original="+want+")")
		expect.Equal(t, got.Shape.Declared["at_year_original"].Aliases, nil)
	}
}
