package silver

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver/evolve"
)

// sinkWith returns the configuration of an appended table for some words of the form key=value.
func sinkWith(settings string) *config.Sink {
	props := map[string]string{"name": "c", "connector.class": config.LakehouseClass, "topics": "t", "cdc.format": "append"}
	props[config.SaltKey] = "s"
	for setting := range strings.FieldsSeq(settings) {
		key, value, _ := strings.Cut(setting, "=")
		props[key] = value
	}
	return expect.Must(config.Parse(props, config.Defaults{LakeURL: "mem://lake"}))
}

func TestARebuildBeginsWithTheContinuedColumnsThatNoSettingConcerns(t *testing.T) {
	t.Parallel()

	var old schema.Schema
	for _, c := range expect.Must(smt.ParseTypes("added:long,a:date,b:string,l:array<struct<m:long,n:date>>")) {
		old.Fields = append(old.Fields, schema.Field{Name: c.Column, Type: c.Type})
	}
	old = evolve.Fix(old, []string{"added"})

	const list = "array<struct<m: long, n: date>> map[m:long n:date]"
	for settings, want := range map[string]string{
		"":                                "a b " + list,
		"silver.columns.mask=A":           "b " + list,
		"silver.columns.exclude=b.m":      "a " + list,
		"silver.columns.renames=x:a,b:y":  list,
		"silver.columns.types=a:long":     "b " + list,
		"silver.columns.include=a":        "",
		"silver.columns.mask=l.m":         "a b array<struct<m: string, n: date>> map[n:date]",
		"silver.columns.exclude=l.n":      "a b array<struct<m: long>> map[m:long]",
		"silver.columns.exclude=l.m,l.n":  "a b",
		"silver.columns.types=l.m:double": "a b array<struct<m: double, n: date>> map[m:double n:date]",
	} {
		before := old.String()
		var got []string
		for _, f := range newMerger(Options{Bucket: mem.New("lake"), Config: sinkWith(settings)}).fixedColumns(old, false) {
			if layout := evolve.LayoutOf(&f); layout != nil {
				f.Name = fmt.Sprint(f.Type, layout.Notes().Declared)
			}
			got = append(got, f.Name)
		}

		expect.Equal(t, strings.Join(got, " "), want, settings)
		expect.Equal(t, old.String(), before, settings)
	}
}

func TestAMemberLosesItsIDOnlyWithItsType(t *testing.T) {
	t.Parallel()

	long, text := schema.Of(schema.Long), schema.Of(schema.String)
	member := schema.Field{Name: "m", Type: long, Metadata: map[string]json.RawMessage{columnar.KeyColumnID: []byte("3")}}
	expect.Equal(t, retyped(member, long), member)
	expect.Equal(t, retyped(member, text), schema.Field{Name: "m", Type: text, Nullable: true, Metadata: map[string]json.RawMessage{}})
}

func TestTheOriginalsOfPeriodsDoNotIdentifyRows(t *testing.T) {
	t.Parallel()

	expect.Prints(t, notIdentifying(sinkWith("cdc.format=debezium silver.partition.by=p,day(a),year(b)")), "[a_day_original b_year_original]")
}

func TestOnlyAnIcebergTableHasHiddenPartitions(t *testing.T) {
	t.Parallel()

	m := newMerger(Options{Bucket: mem.New("lake"), Config: sinkWith("silver.partition.by=p,day(at)")})
	expect.Equal(t, m.hiddenPartitions(lakeformat.Takeover{Entry: "uuid"}), []string{"at_day"})
	expect.Equal(t, m.hiddenPartitions(lakeformat.Takeover{}), nil)
}
