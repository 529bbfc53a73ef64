package erase

import (
	"fmt"
	"testing"
)

func TestColumnIsErasedFromEnvelopesThatATransformOpens(t *testing.T) {
	event := func(op string, n int, mail string) string {
		row := fmt.Sprintf(`{"n":%d,"mail":%q}`, n, mail)
		return fmt.Sprintf(`{"op":%q,"ts_ms":1,"before":%s,"after":%s,"source":{"db":"d","table":"t"}}`, op, row, row)
	}
	inWorld(t, func(_ *testing.T, w *world) {
		w.sink("a", "connector.class=IcebergSinkConnector", "iceberg.catalog.type=glue", "iceberg.tables=db", "transforms=t",
			"transforms.t.type=DebeziumTransform", "iceberg.tables.default-id-columns=n")
		w.send(plain(event("c", 1, secret)), plain(event("c", 2, secret)), plain(event("d", 2, secret)))
		w.wantSecretIn("bronze/a/db/", "silver/a/db/")
		w.eraseColumn("silver/a/db", "mail")
		w.send(plain(event("c", 3, secret)))
		w.wantNoSecret()
		w.wantRows("silver/a/db", "n,mail", "1,", "3,")
	})
}

func TestColumnIsNotErasedFromOneOfTheTablesThatShareATopic(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.sink("a", "connector.class=IcebergSinkConnector", "iceberg.catalog.type=glue", "iceberg.tables=one,two")
		w.send(plain(fmt.Sprintf(`{"n":1,"mail":%q}`, secret)))
		w.wantProblem(w.requestColumn("silver/a/one", "mail"), Refused, "shares a topic with other tables")
		w.wantRows("silver/a/two", "n,mail", "1,"+secret)
	})
}

func TestRowIsErasedFromAllTablesThatGetEveryRecord(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.sink("a", "connector.class=IcebergSinkConnector", "iceberg.catalog.type=glue", "iceberg.tables=one,two",
			"iceberg.tables.default-id-columns=n")
		w.send(plain(fmt.Sprintf(`{"n":1,"mail":%q}`, secret)), plain(`{"n":2,"mail":"ann"}`))
		w.erase("silver/a/one", "n=1")
		w.wantNoSecret()
		w.wantRows("silver/a/one", "n,mail", "2,ann")
		w.wantRows("silver/a/two", "n,mail", "2,ann")
	})
}
