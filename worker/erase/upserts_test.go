package erase

import (
	"fmt"
	"testing"
)

// icebergSink returns the settings of a connector that writes the topic db to a table of that name, followed by some more.
func icebergSink(more ...string) []string {
	return append([]string{"connector.class=IcebergSinkConnector", "iceberg.catalog.type=glue", "iceberg.tables=db"}, more...)
}

func TestErasedRowStaysAwayBehindATransform(t *testing.T) {
	t.Parallel()
	for _, transform := range []string{"DebeziumTransform", "ExtractNewRecordState"} {
		t.Run(transform, func(t *testing.T) {
			inWorld(t, func(_ *testing.T, w *world) {
				w.sink("a", icebergSink("iceberg.tables.default-id-columns=id", "transforms=t", "transforms.t.type="+transform)...)
				inserted, updated := w.insert(1, secret), w.update(1, secret, secret+"!")
				w.send(inserted, updated, w.insert(2, "ann"), w.insert(3, secret))
				w.send(w.delete(3, secret)...)

				w.erase("silver/a/db", "id=1", "id=3")
				w.send(resent(inserted), resent(updated))
				w.wantNoSecret()
				w.wantRows("silver/a/db", "id,name", "2,ann")
			})
		})
	}
}

func TestColumnIsErasedBehindExtractNewRecordState(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.sink("a", icebergSink("iceberg.tables.default-id-columns=id", "transforms=t", "transforms.t.type=ExtractNewRecordState")...)
		w.send(unkeyed(w.inTable("db", "c", 1, "", fmt.Sprintf(`"mail":%q`, secret))))
		w.eraseColumn("silver/a/db", "mail")
		w.send(unkeyed(w.inTable("db", "c", 2, "", fmt.Sprintf(`"mail":%q`, secret))))
		w.wantNoSecret()
		w.wantRows("silver/a/db", "id,mail", "1,", "2,")
	})
}

func TestMemberIsErasedFromAPayloadThatIsNotOpened(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.sink("a", icebergSink("value.converter.schemas.enable=false")...)
		event := plain(fmt.Sprintf(`{"schema":null,"payload":{"mail":%q}}`, secret))
		w.send(event)
		w.eraseColumn("silver/a/db", "payload.mail")
		w.send(event)
		w.wantNoSecret()
	})
}
