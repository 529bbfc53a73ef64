package gold

import (
	"strings"
	"testing"

	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestTableKeepsCoarseTypesUntilItIsRebuilt(t *testing.T) {
	t.Parallel()
	const (
		quotient = "id::decimal(38,2) / 5000000::decimal(38,2)"
		query    = "SELECT " + quotient + " AS share FROM silver.orders"
	)
	b := mem.New("lake")
	src := newSource(t, b, "silver/orders", orders)
	src.change(nil, order{id: 2})

	// This leaves the table that release 0.12 made of the query.
	k := maintainer(t, b, "SELECT ("+quotient+")::decimal(38,6) AS share FROM silver.orders")
	step(t, k)
	stored := k.follower.snap
	k.Close()
	metadata := stored.Metadata.Clone()
	metadata.Configuration[propQuery] = query
	c := stored.Table().NewCommit(stored)
	c.SetMetadata(metadata)
	expect.NoError(t, c.Do(t.Context()).Err)

	src.change([]int64{2}, order{id: 7})
	expect.NoError(t, DiscardCheckpoint(t.Context(), stored.Table())) // as an erasure does
	k = maintainer(t, b, query)
	step(t, k)
	k.Close()
	expect.Equal(t, strings.Join(table(t, b), " "), `{"share":"0.000001"}`)
	faithful(t, b)

	expect.NoError(t, requestRebuild(t.Context(), stored.Table()))
	k = maintainer(t, b, query)
	step(t, k)
	k.Close()
	expect.Equal(t, strings.Join(table(t, b), " "), `{"share":0.0000014}`)
	faithful(t, b)
}
