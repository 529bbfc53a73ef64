package silver_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/testkit/cdctest"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestWhichColumnsFollowTheirValues(t *testing.T) {
	t.Parallel()
	const codes, large = `1 "a" "b" "c"`, "1850000000000000001"
	for _, c := range []struct {
		settings, values string
		keyless          bool
		typ, row         string
		isNoticed        bool
	}{
		{values: codes, typ: "string", row: `"v":"a"`},
		{values: codes, settings: "silver.scd.type=2", typ: "string", row: `"v":"a"`},
		{values: `true "a" "b" "c"`, typ: "string", row: `"v":"true"`},
		{values: `1 "a" "b"`, typ: "long", isNoticed: true},
		{values: `1 "" "n/a" "N/a" ""`, typ: "long"},
		{values: `"" "N/A" 1`, typ: "long", row: `"v":1`},
		{values: `"" "a" "b" 1`, typ: "string", row: `"v":""`},
		{values: `1 "1.5"`, typ: "double", row: `"v":1.5`},
		{values: codes, settings: "schema.evolution.type=ignore", typ: "long", isNoticed: true},
		{values: codes, settings: "silver.columns.types=v:long", typ: "long", isNoticed: true},
		{values: codes, settings: "silver.partition.by=v", typ: "long", isNoticed: true},
		{values: codes, keyless: true, typ: "long", isNoticed: true},
		{values: large + " 42.0", keyless: true, typ: "long", row: `"v":42`},
		{values: large + " 1.5", keyless: true, typ: "long", row: `"v":` + large, isNoticed: true},
	} {
		x := newWatched(t, strings.Fields(c.settings)...)
		for i, v := range strings.Fields(c.values) {
			key := fmt.Sprintf(`{"id":%d}`, i)
			if c.keyless {
				key = ""
			}

			position := fmt.Sprintf(`"file":"b.1","pos":%d,"row":0,"server_id":1`, 100+i)
			x.merge(x.w.event("mysql", "c", position, key, "", fmt.Sprintf(`{"id":%d,"v":%s}`, i, v))...)
			x.open("silver/t")
		}

		x.rest()
		expect.Prints(t, x.field("v").Type, c.typ, c)
		expect.Equal(t, x.has(c.row), true, c)
		expect.Equal(t, len(x.reporter.Keys("value-rescued")) > 0, c.isNoticed, c)
		expect.Equal(t, x.reporter.Keys("order-as-text"), nil, c)
	}
}

func TestLargeTableBecomesTextInTheBackground(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		text := schema.Of(schema.String)
		x := newBench(t, nil)
		x.openLarge(nil)
		x.merge(typed(cOp, 1, 1, integer(10115), intType))
		x.merge(typed(cOp, 2, 2, connectors.Text("SW1A"), text), typed(cOp, 3, 3, connectors.Text(""), text))
		x.want(`{"id":1,"v":10115}`, `{"id":2,"v":null}`, `{"id":3,"v":null}`)

		x.openLarge(nil)
		x.finishWidening(text)
		x.want(`{"id":1,"v":"10115"}`, `{"id":2,"v":"SW1A"}`, `{"id":3,"v":""}`)
	})
}

// Earlier releases have neither counted values nor recorded large ones.
func TestStoredRowsCountForTheTypeOfAColumn(t *testing.T) {
	t.Parallel()
	x := newBench(t, nil)
	var in []connectors.Change
	for id := range int64(400) {
		in = append(in, rec(cOp, id, id, "v", long(1<<60+id)))
	}
	x.merge(in...)
	x.m.State.Findings = nil

	x.merge(rec(cOp, 401, 401, "v", connectors.Text("a")), rec(cOp, 402, 402, "v", connectors.Text("b")),
		rec(cOp, 403, 403, "v", connectors.Text("c")))
	expect.Prints(t, x.field("v").Type, "long")
	x.merge(rec(cOp, 404, 404, "v", connectors.Float(1.5)))
	expect.Equal(t, x.has(`"v":"1152921504606846977"`) && x.has(`"v":"1.5"`), true)
}

func TestEqualNumbersAreOneKey(t *testing.T) {
	t.Parallel()
	const large = "1850000000000000001"
	for _, records := range []string{"7=7.0 8=8", "8=8 7=7.0", "8=8 7.0=7", "7=7.0 " + large + "=" + large, large + "=" + large + " 7=7.0"} {
		x := newWatched(t)
		for i, record := range strings.Fields(records) {
			key, value, _ := strings.Cut(record, "=")
			position := fmt.Sprintf(`"file":"b.1","pos":%d,"row":0,"server_id":1`, 100+i)
			x.merge(x.w.event("mysql", "c", position, `{"id":`+key+`}`, "", `{"id":`+value+`}`)...)
		}

		expect.Equal(t, x.has(`"id":7`), true, records)
		expect.Equal(t, x.has(`"id":`+large), strings.Contains(records, large), records, canonicalRows(t, x.b, "silver/t"))
	}
}

// Each merge of a small table changes its counts, and a crash loses none of them.
func TestCountingValuesTakesNoRequest(t *testing.T) {
	t.Parallel()
	x := newWatched(t)
	requests := storetest.Wrap(x.b)
	x.through = requests

	sent := 0
	mergeAndCrash := func(values ...string) {
		x.m = nil
		x.open("silver/t")

		var changes []connectors.Change
		for _, v := range values {
			sent++
			position := fmt.Sprintf(`"file":"b.1","pos":%d,"row":0,"server_id":1`, 100+sent)
			changes = append(changes, x.w.event("mysql", "c", position, cdctest.ID(sent), "", fmt.Sprintf(`{"id":%d,"v":%s}`, sent, v))...)
		}
		x.merge(changes...)
	}

	mergeAndCrash(slices.Repeat([]string{"1"}, 290)...)
	requests.TakeRequests()
	for range 8 {
		mergeAndCrash("1")
	}

	for _, r := range requests.TakeRequests() {
		isWrite := r.Is(storetest.Put | storetest.PutIfAbsent)
		expect.Equal(t, isWrite && !strings.HasSuffix(r.Key, ".parquet") && !strings.Contains(r.Key, "_delta_log"), false, r)
	}

	mergeAndCrash(`"a"`, `"b"`, `"c"`)
	expect.Prints(t, x.field("v").Type, "long", "with 3 codes in 301 values")
	mergeAndCrash(`"d"`)
	expect.Prints(t, x.field("v").Type, "string")
}
