package smt_test

import (
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/lakeformat"
)

func TestStoredRowsGetOnlyTheStepsThatTheyLack(t *testing.T) {
	const mask, filter, computed = "silver.columns.mask=", "silver.filter=", "silver.columns.computed="
	hash := smt.MaskOf("x", "s")
	readable := strings.NewReplacer(hash, "once", smt.MaskOf(hash, "s"), "twice")

	for _, c := range []struct {
		had, now string
		unsure   bool
		want     string
	}{
		{had: mask + "a,c", now: mask + "a,b,c", want: "a=once b=twice c=once d=x"},
		{had: mask + "b,d", now: mask + "a,b,c,d", want: "a=twice b=once c=twice d=once"},
		{had: filter + "after.d=='y'", now: filter + "after.d=='y'", want: "a=once b=once c=once d=x"},
		{had: filter + "after.d=='y'", now: filter + "after.d=='y'", unsure: true, want: "dropped"},
		{now: filter + "has(after.a)&&after.d=='y'&&has(after.b)", want: "dropped"},
		{had: computed + "{'a':1,'b':2,'c':3}", now: computed + "{'b':2}", want: "b=once d=x"},
		{had: computed + "{'a':1,'b':2,'c':3}", now: computed + "{'a':4,'b':2,'c':5}", want: "a=4 b=once c=5 d=x"},
		{had: computed + "{'b':2}", now: computed + "{'b':2}", unsure: true, want: "a=once b=2 c=once d=x"},
		{had: "format.append.metadata=key:a,topic:c", now: "format.append.metadata=partition:p,offset:o", want: "b=once d=x p=2 o=7"},
	} {
		properties := func(setting string) map[string]string {
			key, value, _ := strings.Cut(setting, "=")
			return map[string]string{"cdc.format": "append", "silver.columns.mask.salt": "s", key: value}
		}

		had := smt.TransformConfigOf(properties(c.had))
		had.Unsure = c.unsure
		stored, err := smt.NewStored(properties(c.now), had, nil)
		if err != nil {
			t.Fatal(err)
		}

		change := connectors.Change{Kind: connectors.RowChange, Op: connectors.Insert, Source: &connectors.Source{}}
		change.Record = &connectors.Record{Partition: 2, Offset: lakeformat.GenerationSpan + 7}
		change.After.Shape = &connectors.Shape{Names: []string{"a", "b", "c", "d"}}
		change.After.Values = []connectors.Value{connectors.Text(hash), connectors.Text(hash), connectors.Text(hash), connectors.Text("x")}
		isKept, err := stored.Apply(&change)
		if err != nil {
			t.Fatal(err)
		}

		got := "dropped"
		if isKept {
			got = readable.Replace(shown(change.After))
		}
		if got != c.want {
			t.Errorf("%+v: the row is %s", c, got)
		}
	}
}
