package checks

import (
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestWhichTypesHaveNoPlaceholder(t *testing.T) {
	t.Parallel()

	for text, want := range map[string]bool{
		"array<double>":                true,
		"struct<srid:long,wkb:binary>": true,
		"struct<vector:string>":        true,
		"struct<x:double,wkb:binary>":  false,
		"struct<other:long>":           false,
		"string":                       false,
	} {
		expect.Equal(t, exposes(typeOf(text)), want, text)
	}
}

func TestASmallStructOfIntegersIsLostUnlikeSuchAnArray(t *testing.T) {
	t.Parallel()

	for kind, want := range map[schema.Kind]bool{schema.Struct: true, schema.Array: false} {
		expect.Equal(t, wasLost(new(connectors.Nested(kind, []connectors.Value{connectors.Int(schema.Integer, 1)}))), want, kind)
	}
}

func TestAfterTheFirstMergesOnlyTextsThatHaveHadArraysAreChecked(t *testing.T) {
	t.Parallel()

	wt := watcherWith(t, "")
	wt.nulls = nulls{text: map[string]bool{}, reads: firstReads - 1}
	flag := connectors.Row{Shape: &connectors.Shape{Names: []string{"c"}}, Values: []connectors.Value{connectors.Bool(true)}}
	wt.table.Columns.Observe(flag, false)
	expect.Prints(t, wt.exposedColumns(workOn(wt, "x,y")), "[0 1]")

	wt.nulls.reads++
	expect.Prints(t, wt.exposedColumns(workOn(wt, "x,y")), "[]")
	expect.Prints(t, wt.exposedColumns(workOn(wt, "x,y", "x,[1.5]")), "[1]")
	expect.Prints(t, wt.exposedColumns(workOn(wt, "x,null")), "[1]")

	typed := workOn(wt, "[1.5]")
	typed.Events[0].Change.After.Shape.Types = []schema.Type{typeOf("string")}
	expect.Prints(t, wt.exposedColumns(typed), "[]")
}
