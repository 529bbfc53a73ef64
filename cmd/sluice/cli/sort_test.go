package cli

import (
	"testing"

	"sluice.io/sluice/internal/testkit/broker"
)

func TestSortOrderOfExistingTables(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	s.br.Topic("clicks", 2)
	s.br.Put(broker.Rec("clicks", 0, "", `{"kind":"a","user":{"id":2}}`), broker.Rec("clicks", 1, "", `{"kind":"b","page":"/"}`))
	s.run(0, "connector create clicks topics=clicks cdc.format=append commit.interval.ms=50 silver.json.nested=struct "+
		"format.append.table.field=kind silver.path=silver/clicks/${table}")
	s.awaitRows("silver/clicks/a", 1)
	s.awaitRows("silver/clicks/b", 1)

	s.run(1, "connector put clicks --patch silver.sort.by=user", "silver/clicks/a cannot be sorted", "nested type struct")
	s.run(0, "connector put clicks --patch silver.sort.by=user.id")
	s.until("table history "+s.table("silver/clicks/a"), "SET TBLPROPERTIES")
	s.until("connector status clicks", "silver/clicks/b is not sorted by user.id")
	s.until("table optimize "+s.table("silver/clicks/a"), "does not sort")
}

func TestAdviceAboutSortColumns(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	s.br.Topic("clicks", 2)
	s.br.Put(broker.Rec("clicks", 0, "", `{"customer":1,"user":{"id":2}}`))
	s.page([]string{"sluice", "connector", "create", "clicks", "topics=clicks", "cdc.format=append", "silver.sort.by=custmer desc"})
	s.awaitRows("silver/clicks", 1)
	s.until("connector notices clicks", "customer desc")
	s.run(0, "connector notices clicks", "without a rebuild", "!table rebuild")

	s.run(1, "connector put clicks --patch silver.sort.by=user.id", "only by a rebuild")
	s.run(0, "connector put clicks --patch silver.sort.by=user.id silver.columns.types=user.id:long", "only with sluice table rebuild")
}
