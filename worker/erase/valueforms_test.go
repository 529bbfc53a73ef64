package erase

import (
	"fmt"
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestAnErasureByValueFindsEachSpellingOfTheValue(t *testing.T) {
	for _, c := range []struct{ setting, column, typed, sent, other string }{
		{"silver.json.nested=struct", "user.id", "9", `"user":{"id":9.0}`, `"user":{"id":8}`},
		{"silver.json.nested=struct", "o.p", "1.5", `"o":{"p":1.50}`, `"o":{"p":1.05}`},
		{"", "user.id", "70", `"user":{"id":7e1}`, `"user":{"id":"70.0"}`},
		{"", "user.id", "12345678901234567891", `"user":{"id":12345678901234567891.0}`, `"user":{"id":12345678901234567890.0}`},
		{"", "p", "1234567.5", `"p":1234567.5`, `"p":1e999`},
		{"", "p", "6.5", `"p":"6.50"`, `"p":6.05`},
		{"silver.columns.types=at:timestamp", "at", "2026-05-15T00:10:00.000000Z", `"at":"2026-05-15T00:10:00Z"`, `"at":"2026-05-15T00:11:00Z"`},
		{"silver.columns.types=at:timestamp", "at", "2026-05-15T00:10:00.120000Z", `"at":"2026-05-15T02:10:00.12+02:00"`, `"at":null`},
	} {
		t.Run(c.sent, func(t *testing.T) {
			inWorld(t, func(_ *testing.T, w *world) {
				settings := []string{"cdc.format=append"}
				if c.setting != "" {
					settings = append(settings, c.setting)
				}

				w.sink("a", settings...)
				erased := plain(fmt.Sprintf(`{"n":2,"s":%q,%s}`, secret, c.sent))
				w.send(plain(`{"n":1,` + c.other + `}`))
				w.send(erased)

				w.await(w.requestWhere("silver/db", c.column, c.typed), Done)
				w.send(erased)
				w.wantNoSecret()
				w.wantRows("silver/db", "n", "1")
			})
		})
	}
}

func TestAnErasureByValueNamesARecordWhoseSpellingItCannotLearn(t *testing.T) {
	for name, plainer := range map[string]string{"alone": "", "beside the plain spelling": `{"n":4,"p":6.5}` + "\n"} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(_ *testing.T, w *world) {
				w.sink("a", "cdc.format=append", "format.append.split=lines")
				w.send(plain(`{"n":1,"p":6.05}`))
				ids := w.send(plain(plainer + `{"n":2,"p":7.5}` + "\n" + fmt.Sprintf(`{"n":3,"p":"6.50","s":%q}`, secret)))

				receipt := w.await(w.requestWhere("silver/db", "p", "6.5"), Incomplete)
				expect.Equal(t, strings.Contains(receipt.NotReached[0], ids[0]), true, receipt.NotReached)
				w.await(w.requestWhere("silver/db", "p", "6.50"), Done)
				w.wantNoSecret()
				w.wantRows("silver/db", "n", "1", "2")
			})
		})
	}
}

func TestAnErasureByValueTakesNoOtherValueForASpelling(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.sink("a", "cdc.format=append", "transforms=m", "transforms.m.type=MaskField$Value", "transforms.m.fields=user",
			"transforms.m.replacement=guest")
		w.send(plain(`{"n":1,"user":"ann"}`))
		w.remove("a")
		w.sink("a", "cdc.format=append")
		w.send(plain(`{"n":2,"user":"ann"}`))

		w.wantProblem(w.requestWhere("silver/db", "user", "guest"), Refused, "other rows show")
		w.wantRows("silver/db", "n", "1", "2")
	})
}

func TestDeadLetterWhoseKeyHasAnotherTypeIsErased(t *testing.T) {
	row := func(id, name string) connectors.Record {
		r := plain(fmt.Sprintf(`{"id":%s,"name":%q}`, id, name))
		r.Key = fmt.Appendf(nil, `{"id":%s}`, id)
		return r
	}

	for _, setting := range []string{"cdc.format=auto", "silver.keys=id"} {
		t.Run(setting, func(t *testing.T) {
			inWorld(t, func(_ *testing.T, w *world) {
				w.sink("a", setting)
				first := w.send(row("7", secret), row("8", "Ann"))
				misfit := row(`"7"`, secret)
				letters := w.send(misfit, row(`"007"`, "Bond"))

				w.erase("silver/db", "id=7")
				w.wantErased("bronze/db", first[0], letters[0])
				w.send(misfit)
				w.wantNoSecret()
			})
		})
	}
}
