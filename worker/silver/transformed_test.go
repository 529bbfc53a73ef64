package silver_test

import (
	"fmt"
	"testing"

	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/testkit/expect"
)

// newTransformed returns a table of Debezium's events that passes them through the transforms of some settings.
func newTransformed(t *testing.T, settings ...string) *watched {
	t.Helper()
	x := newWatched(t)
	x.reads(append(settings, "cdc.format=debezium")...)
	x.w.dec = smt.Wrap(x.w.dec, expect.Must(x.conf.Chain()))
	return x
}

// send merges one event of the row with the ID 1.
func (w *watched) send(op, before, after string) {
	w.t.Helper()
	const event = `{"op":%q,"before":%s,"after":%s,"source":{"connector":"mysql","db":"d","table":"t","file":"b.000001","pos":%d}}`
	w.merge(w.w.record(`{"id":1}`, fmt.Sprintf(event, op, before, after, 100+w.w.off))...)
}

func TestAnUpdateMovesTheKeyOfValueToKey(t *testing.T) {
	t.Parallel()
	byMail := []string{"transforms.k.type=ValueToKey", "transforms.k.fields=mail"}
	for _, settings := range [][]string{
		{"transforms=k"},
		{"transforms=k,e", "transforms.e.type=ExtractField$Key", "transforms.e.field=mail"},
	} {
		x := newTransformed(t, append(settings, byMail...)...)
		x.send("c", "null", `{"id":1,"mail":"a@x","n":1}`)
		x.send("u", `{"id":1,"mail":"a@x","n":1}`, `{"id":1,"mail":"a@x","n":2}`)
		x.send("u", `{"id":1,"mail":"a@x","n":2}`, `{"id":1,"mail":"b@x","n":2}`)
		x.want(`{"id":1,"mail":"b@x","n":2}`)
	}
}

func TestASoftDeleteWithOnlyTheKeyKeepsTheRowBesideAddedFields(t *testing.T) {
	t.Parallel()
	for _, settings := range [][]string{
		{"silver.columns.computed={'origin': 'shop'}"},
		{"transforms=i", "transforms.i.type=InsertField$Value", "transforms.i.static.field=origin", "transforms.i.static.value=shop"},
	} {
		x := newTransformed(t, append(settings, "silver.delete.mode=soft")...)
		x.send("c", "null", `{"id":1,"name":"Ada"}`)
		x.send("d", `{"id":1}`, "null")
		x.want(`{"id":1,"name":"Ada","origin":"shop"}`)
		expect.Contains(t, canonicalRows(t, x.b, "silver/t")[0], `"_cdc_deleted":true`)
	}
}

func TestAListThatIsDeclaredAsAStringIsItsJSON(t *testing.T) {
	t.Parallel()
	x, w := newBench(t, nil), newWire(t)
	x.merge(w.declared(1, `{"type":"string"}`, `["a",{"b":1}]`)...)
	x.merge(w.declared(2, `{"type":"string"}`, `{"b":null}`)...)
	x.want(`{"id":1,"v":"[\"a\",{\"b\":1}]"}`, `{"id":2,"v":"{\"b\":null}"}`)
}
