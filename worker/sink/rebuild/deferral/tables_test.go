package deferral

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/silver/lifecycle/rebuildlog"
)

const narrower = "silver.filter=after.n>1"

// deferring creates a table that defers the changes of some settings, as release 0.8 has stored them.
func deferring(t *testing.T, lake objstore.Bucket, path, settings string) *delta.Table {
	t.Helper()

	changes := rebuildlog.Changes{}
	changes.Add(nil, patchOf(settings))
	table := expect.Must(delta.Create(t.Context(), lake, path, bronze.OffsetsTableOptions("t")))
	expect.NoError(t, rebuildlog.Edit(t.Context(), table, func(p rebuildlog.Properties) { p.SetDeferred(changes) }))
	return table
}

func drop(t *testing.T, lake objstore.Bucket, path string) {
	for object, err := range lake.List(t.Context(), path+"/", "") {
		expect.NoError(t, errors.Join(err, lake.Delete(t.Context(), object.Key)))
	}
}

func TestAmongManyTablesOnlyListedOnesKeepAFormerConfiguration(t *testing.T) {
	ctx, lake, present := t.Context(), storetest.Wrap(mem.New("lake")), sinkWith(t, narrower)
	deferring(t, lake, "silver/unlisted", narrower)
	expect.Equal(t, expect.Must(present.Find(ctx, lake, "t")), Tables{})

	offsets := expect.Must(delta.Open(ctx, lake, present.Config.OffsetsTable("t")))
	for path, settings := range map[string]string{"silver/a": narrower, "silver/b": "", "silver/c": narrower, "silver/d": narrower} {
		deferring(t, lake, path, settings)
		c := offsets.NewCommit(offsets.Cached())
		c.Progress(lakeformat.TxnDeferred+path, -1, 0)
		expect.NoError(t, c.Do(ctx).Err)
	}
	drop(t, lake, "silver/a")

	found := expect.Must(present.Find(ctx, lake, "t"))
	expect.Prints(t, slices.Sorted(maps.Keys(found)), "[silver/c silver/d]")
	expect.Equal(t, found.ConfigOf("silver/d", present.Config).SilverFilter, "")
	expect.Equal(t, found.ConfigOf("silver/b", present.Config).SilverFilter, "after.n>1")
	expect.Equal(t, found.Key("t") == Tables{"silver/c": found["silver/c"]}.Key("t"), false)
	expect.Equal(t, expect.Must(sinkWith(t, narrower+" bronze.enabled=true").Find(ctx, lake, "t")), Tables{})

	decoder := expect.Must(found.Decoder(present.Config, "t", newDecoder))
	for kind, want := range map[string]bool{"b": false, "c": true, "d": true} {
		changes := expect.Must(decoder.Decode(nil, &connectors.Record{Topic: "t", Value: fmt.Appendf(nil, `{"kind":%q,"n":1}`, kind)}))
		expect.Equal(t, slices.ContainsFunc(changes, func(c connectors.Change) bool { return c.Kind == connectors.RowChange }), want, kind)
		expect.Equal(t, changes[0].Filtered, true, "the table learns of the new filter", kind)
	}

	_, err := present.Find(ctx, lake.Fail(storetest.Any, "silver/d/", errors.New("the lake is away")), "t")
	expect.Error(t, err, "the lake is away")
}

func TestAFormerConfigurationEndsWithItsTable(t *testing.T) {
	for name, end := range map[string]func(*testing.T, *delta.Table){
		"rebuilt": func(t *testing.T, table *delta.Table) {
			c := table.NewCommit(table.Cached())
			c.Progress(rebuildlog.ReplacedApp+"dir", -1, 1)
			expect.NoError(t, c.Do(t.Context()).Err)
		},
		"dropped": func(t *testing.T, table *delta.Table) { drop(t, table.Bucket(), "s") },
	} {
		synctest.Test(t, func(t *testing.T) {
			table := deferring(t, mem.New("lake"), "s", narrower)
			found := expect.Must(sinkWith(t, narrower+" silver.path=s format.append.table.field=").Find(t.Context(), table.Bucket(), "t"))
			expect.NoError(t, found.CheckNewest(t.Context()))
			expect.NoError(t, found.Check("other", nil))
			expect.Equal(t, found.Check("s", nil), ErrOutdated)

			end(t, table)
			time.Sleep(time.Minute) // An open table checks only now and then whether it still exists.
			expect.Equal(t, found.CheckNewest(t.Context()), ErrOutdated, name)
		})
	}
}
