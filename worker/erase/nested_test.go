package erase

import (
	"fmt"
	"strings"
	"testing"
)

func TestMembersOfStructsFromJSONAreErased(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.sink("a", "cdc.format=append", "silver.json.nested=struct")
		send := func(n int, age string) {
			w.send(plain(fmt.Sprintf(`{"n":%d,"user":{"id":%[1]d,"age":%s,"cards":[{"pin code":%q,"kind":"visa"}]}}`, n, age, secret)))
		}
		send(1, "30")
		send(2, `"old"`) // The whole object is also in _rescued_data.
		send(3, "40")

		w.eraseColumn("silver/db", "user.cards.pin code")
		send(4, "1.5") // The rescued object is read again.
		w.wantNoSecret()

		w.await(w.requestWhere("silver/db", "user.id", "3"), Done)
		w.wantRows("silver/db", "n", "1", "2", "4")
		if rows := fmt.Sprint(w.scan(w.snapshot("silver/db"))); strings.Count(rows, "visa") != 4 || !strings.Contains(rows, "old") {
			t.Errorf("other members are missing from %s", rows)
		}
	})
}

// wrapping returns the settings of an appending sink with a transform of the whole value.
func wrapping(transform, field string) []string {
	return []string{"cdc.format=append", "transforms=x", "transforms.x.type=" + transform + "$Value", "transforms.x.field=" + field}
}

func TestColumnIsErasedOnBothSidesOfATransform(t *testing.T) {
	const row = `{"pin":"PIN","kind":"visa"}`
	for _, c := range []struct{ transform, field, record, column string }{
		{"ExtractField", "data", `{"data":` + row + `}`, "pin"},
		{"ExtractField", "data", `{"data":` + row + `}`, "data.pin"},
		{"ExtractField", "data", `{"data":{"card":` + row + `}}`, "card.pin"},
		{"ExtractField", "after", `{"before":` + row + `,"after":` + row + `}`, "after.pin"},
		{"HoistField", "doc", row, "pin"},
		{"HoistField", "doc", row, "doc.pin"},
	} {
		t.Run(c.transform+" "+c.column, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				w.sink("a", wrapping(c.transform, c.field)...)
				record := strings.ReplaceAll(c.record, "PIN", secret)
				w.send(plain(record))
				w.eraseColumn("silver/db", c.column)
				w.send(plain(record))

				w.wantNoSecret()
				if rows := fmt.Sprint(w.scan(w.snapshot("silver/db"))); strings.Count(rows, "visa") != 2 {
					t.Errorf("other values are missing from %s", rows)
				}
			})
		})
	}
}

func TestNamesakeOutsideAnExtractedFieldIsOnlyErasedOnRequest(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.sink("a", wrapping("ExtractField", "data")...)
		w.send(plain(fmt.Sprintf(`{"pin":"of the envelope","data":{"n":1,"pin":%q}}`, secret)))

		r := w.await(w.requestColumn("silver/db", "data.pin"), Incomplete)
		if !strings.Contains(fmt.Sprint(r.NotReached), "--column pin`") {
			t.Errorf("the receipt does not say how to erase the table's column: %q", r.NotReached)
		}
		if len(w.filesWith("bronze/", "of the envelope")) == 0 {
			t.Error("the member outside of data was erased too")
		}

		w.eraseColumn("silver/db", "pin")
		w.wantNoSecret()
	})
}
