package export

import (
	"encoding/json"
	"testing"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lakeformat/sortorder"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestOnlyTheScalarColumnsOfAnOrderArePublished(t *testing.T) {
	t.Parallel()

	o := delta.CreateOptions{Schema: schema.Schema{Fields: []schema.Field{column("tags", schema.ArrayOf(schema.Of(schema.Long)))}}}
	publishing(t, o, func(p *published) {
		by := sortorder.Order{{Path: []string{"gone"}}, {Path: []string{"tags"}}, {Path: []string{"at"}}}
		for _, step := range []struct {
			order sortorder.Order
			id    int
		}{{by, 1}, {nil, 0}, {by, 1}} {
			p.setProperty(sortorder.Property, step.order.Encode())
			entry := p.publish()
			expect.Prints(t, entry.SortOrders, "[{[] 0} {[{2 identity asc nulls-first}] 1}]")
			expect.Equal(t, entry.SortOrderID, step.id)
			expect.Equal(t, entry.Properties[ownOrderKey] != "", step.id == 1)
			p.wantSettled()

			var exported remote // for the nodes' own catalog
			p.must(json.Unmarshal(expect.Must(Load(p.Context(), p.table, "s3://lake", 0, nil)).Metadata, &exported))
			expect.Equal(t, exported.SortOrders, entry.SortOrders[:step.id+1])
			expect.Equal(t, exported.SortOrderID, step.id)
		}
	})
}

func TestAUsersOrderIsStaleOnlyIfItsOwnColumnHasAnUnrelatedType(t *testing.T) {
	t.Parallel()

	a := &attempt{base: remote{SortOrderID: 2, SortOrders: []sortOrder{{[]sortField{{SourceID: 9}}, 1}, {[]sortField{{SourceID: 1}}, 2}}}}
	for types, want := range map[[2]string]bool{{"float", "double"}: false, {"float", "long"}: true, {"long", "double"}: true} {
		expect.Equal(t, a.hasStaleSortOrder(map[int]part{1: {id: 1, typ: types[0]}}, []part{{id: 1, typ: types[1]}}), want, types)
	}
}

func TestANewSortOrderFollowsTheHighestID(t *testing.T) {
	t.Parallel()

	a := newFixture(t).attempt()
	a.base.SortOrders = []sortOrder{{ID: 4, Fields: []sortField{{SourceID: 2}}}, {ID: unsorted}}
	a.useSortOrder([]sortField{{SourceID: 1}})
	expect.Contains(t, jsonText(a.updates), `"order-id":5`)
}
