package node

import (
	"fmt"
	"net/http"
	"testing"

	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/cdctest"
)

func TestPageSaysThatARebuildWaitsForAnOperator(t *testing.T) {
	t.Parallel()
	b := broker.Start(t)
	b.Topic("db", 1)
	insert := func(id int, column string) {
		event := cdctest.Event{After: fmt.Sprintf(`{"id":%d,%q:"x"}`, id, column), LSN: id}.String()
		b.Put(broker.Rec("db", 0, fmt.Sprintf(`{"id":%d}`, id), event))
	}

	n := startNode(t, b.Servers(), nil)
	insert(1, "pin")
	n.put()
	n.answers("SELECT count(*) AS n FROM silver.db", `"n":1`)
	insert(2, "code")
	n.answers("SELECT count(*) AS n FROM silver.db", `"n":2`)
	n.put("silver.columns.exclude", "pin", "silver.partition.by", "code") // so the table cannot go on without the held column
	n.call("POST", "/sluice/v1/tables/silver%2Fdb/rebuild", "", http.StatusAccepted)
	n.until("/sluice/v1/tables/silver%2Fdb", "silver/db has columns that are awaiting review. `sluice connector notices a`")
}
