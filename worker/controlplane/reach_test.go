package controlplane_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"sluice.io/sluice/connectors/cdc/formats"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/controlplane"
)

func TestOnlyTheTablesOfAnUnreachableLakeFail(t *testing.T) {
	t.Parallel()

	for _, fault := range []string{"refuses", "hangs", "cannot be opened"} {
		synctest.Test(t, func(t *testing.T) {
			l, away := newLakehouse(t), storetest.Wrap(mem.New("away"))
			own := l.sink("s", "", "sales", "both")
			l.merge(own, "sales", `{"pin":1}`)
			l.merge(own, "both", `{"pin":1}`)
			l.sink("other", "lake.url=mem://away", "audit", "both")
			l.sink("split", byKind+"bronze.enabled=false lake.url=mem://away", "t")

			away.Fail(storetest.Any, "", objstore.ErrPermission)
			if fault == "hangs" {
				away.Block(func(storetest.Request) bool { return true })
			}

			l.Answers.Lake = func(_ context.Context, url string) (objstore.Bucket, error) {
				if url == l.lake.URL() {
					return l.lake, nil
				}
				if fault == "cannot be opened" {
					return nil, errors.New(fault)
				}
				return away, nil
			}

			tables := expect.Must(l.Answers.SelectTables(t.Context(), apitypes.TableFilter{Abandoned: true}))
			const ofAway = "bronze/_dead_letters bronze/audit bronze/both silver/audit silver/both silver/t.${table}"
			expect.Equal(t, pathsOf(tables), ofAway+" silver/both silver/sales", fault)
			for _, table := range tables {
				expect.Equal(t, table.Health == "failed", table.Lake == away.URL(), fault, table.Path)
			}
			l.wantErasuresBesideAnOutage()

			fault = ""
			away.Unhook()
			expect.Equal(t, pathsOf(expect.Must(l.Answers.SelectTables(t.Context(), apitypes.TableFilter{}))), "silver/both silver/sales")
			expect.Equal(t, controlplane.UnreachableReaders(l.Answers, t.Context(), []string{"both"}), nil)
		})
	}
}

func (l *lakehouse) wantErasuresBesideAnOutage() {
	t, ctx := l.t, l.t.Context()
	erasures := controlplane.NewErasures(controlplane.ErasureOptions{
		Connectors: l.Answers,
		Formats:    formats.Default(),
		Require:    func(context.Context, uint32) error { return nil },
	})

	id := expect.Must(delta.Open(ctx, l.lake, "silver/both")).Cached().Metadata.ID
	for _, c := range []struct{ table, lake, id, want string }{
		{table: "silver/sales"},
		{table: "silver/both", id: id},
		{table: "silver/both", lake: l.lake.URL()},
		{table: "silver/both", want: "may be a table of the connector other"},
		{table: "silver/audit", lake: "mem://away", want: "the lake mem://away cannot be read"},
	} {
		_, err := erasures.Request(ctx, controlplane.ErasureRequest{Table: c.table, Lake: c.lake, TableID: c.id, Column: "pin"})
		expect.Error(t, err, c.want, c)
	}

	receipts := expect.Must(erasures.Receipts(ctx))
	expect.Equal(t, len(receipts), 3)
	expect.Must(erasures.Receipt(ctx, receipts[0].ID))
	_, err := erasures.Receipt(ctx, "unknown")
	expect.Error(t, err, "cannot be read")

	expect.Prints(t, controlplane.UnreachableReaders(l.Answers, ctx, []string{"both"}), "[other]")
	expect.Prints(t, controlplane.UnreachableReaders(l.Answers, ctx, []string{"sales"}), "[]")
}
