package erase

import (
	"fmt"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/testkit/expect"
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

// transformingSink creates a connector that writes the events of one topic to the table silver/TOPIC/TOPIC_t, behind a transform.
func (w *world) transformingSink(topic, transform string) {
	w.sink(topic, "connector.class=IcebergSinkConnector", "iceberg.catalog.type=glue", "topics="+topic, "iceberg.tables="+topic+"_t",
		"transforms=t", "transforms.t.type="+transform, "iceberg.tables.default-id-columns=id", extendAll)
}

func TestAnErasedColumnFollowsRenamesBehindATransform(t *testing.T) {
	t.Parallel()
	for transform, insert := range map[string]func(w *world, table string, id int, members string) connectors.Record{
		"DebeziumTransform": func(w *world, table string, id int, members string) connectors.Record {
			return w.inTable(table, "c", id, "", members)
		},
		"DmsTransform": func(_ *world, table string, id int, members string) connectors.Record {
			r := plain(fmt.Sprintf(`{"data":{"id":%d,%s},"metadata":{"timestamp":%q,"record-type":"data","operation":"insert",`+
				`"schema-name":"d","table-name":%q}}`, id, members, time.Now().UTC().Format(time.RFC3339Nano), table))
			r.Topic = table
			return r
		},
	} {
		t.Run(transform, func(t *testing.T) {
			inWorld(t, func(_ *testing.T, w *world) {
				named := func(column string) string { return fmt.Sprintf(`"email":"e","phone":"p",%q:%q`, column, secret) }
				for _, table := range []string{"users", "users_bak", "staff", "people", "cards"} {
					w.transformingSink(table, transform)
				}

				w.send(insert(w, "staff", 8, `"email":"e","phone":"p","pin":"kept"`))
				w.send(insert(w, "users", 1, named("pin")), insert(w, "users_bak", 1, named("pin")))
				w.send(insert(w, "staff", 9, `"email":"e","phone":"p","pin":"kept"`))
				w.wantProblem(w.requestColumn("silver/users/users_t", "pin"), Incomplete, "erase silver/users_bak/users_bak_t --column pin")
				w.eraseColumn("silver/users_bak/users_bak_t", "pin")
				w.send(insert(w, "users", 2, named("code")), insert(w, "people", 3, named("pin")), insert(w, "cards", 4, `"pin":"kept"`))
				w.wantNoSecret()
				w.wantRows("silver/people/people_t", "id,email,pin", "3,e,")
				w.wantRows("silver/cards/cards_t", "id,pin", "4,kept")
			})
		})
	}
}

func TestOnlyThePublishedFilesOfEarlierVersionsAreWithdrawn(t *testing.T) {
	t.Parallel()

	table, _ := directTable(t, "a", "mail", "")
	copyOf := func(path string) string {
		return lakeformat.CatalogLocation([]string{"db"}, "t", path) + "/data/1.parquet"
	}
	objects := []string{"a/_published/e/4-m.avro", copyOf("a"), "a/_published/e/5-m.avro", "a/_published/entry.json", copyOf("b")}
	for _, key := range objects {
		expect.NoError(t, table.Bucket().Put(t.Context(), key, nil))
	}

	var got []string
	for _, info := range expect.Must((&job{Eraser: New(Options{}), lake: table.Bucket()}).withdrawPublished(t.Context(), table, 5)) {
		got = append(got, info.Key)
	}
	expect.Equal(t, got, objects[:2])
}
