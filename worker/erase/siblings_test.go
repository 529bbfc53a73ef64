package erase

import (
	"fmt"
	"testing"

	"sluice.io/sluice/connectors"
)

func TestReceiptNamesTheTablesOfOtherTypesWithTheColumn(t *testing.T) {
	typed := func(name, column string) connectors.Record {
		return plain(fmt.Sprintf(`{"schema":{"type":"struct","name":%q,"fields":[{"field":%q,"type":"struct","fields":`+
			`[{"field":"id","type":"int32"}]}]},"payload":{%[2]q:{"id":7}}}`, name, column))
	}

	inWorld(t, func(_ *testing.T, w *world) {
		w.sink("a", "cdc.format=append", "silver.path=silver/${table}")
		w.send(typed("Login", "user"), typed("Search", "user"), typed("Restart", "host"))
		r := w.await(w.requestWhere("silver/Login", "user.id", "7"), Done)
		w.wantNotReached(r, "sluice table erase silver/Search --where user.id=VALUE --yes")
	})
}
