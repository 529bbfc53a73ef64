package erase

import (
	"strings"
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

func TestMasksAndErasuresFindEachSpellingOfAName(t *testing.T) {
	for _, name := range []string{"http_x_ip", "http_x005F_x_ip", "http_x005f_x_ip", "request.http_x005F_x_ip"} {
		event := `{"n":1,"http_x_ip":"` + secret + `"}`
		if strings.Contains(name, ".") {
			event = `{"n":1,"request":` + event + `}`
		}

		for _, property := range []string{"silver.columns.mask", "silver.columns.exclude"} {
			t.Run(property+" "+name, func(t *testing.T) {
				inWorld(t, func(t *testing.T, w *world) {
					w.sink("a", "cdc.format=append", property+"="+name, "silver.columns.mask.salt=s")
					w.send(plain(event))
					w.wantRows("silver/db", "n", "1")
					expect.Equal(t, w.filesWith("silver/", secret), nil)

					w.eraseColumn("silver/db", name)
					w.send(plain(event))
					w.wantNoSecret()
				})
			})
		}

		t.Run("where "+name, func(t *testing.T) {
			inWorld(t, func(_ *testing.T, w *world) {
				w.sink("a", "cdc.format=append")
				w.send(plain(event), plain(`{"n":2}`))
				w.await(w.requestWhere("silver/db", name, secret), Done)
				w.wantNoSecret()
				w.wantRows("silver/db", "n", "2")
			})
		})
	}
}

func TestAKeyColumnMayBeSpeltAsInTheTable(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.sink("a", "cdc.format=append", "silver.keys=user id")
		w.send(plain(`{"user id":7,"name":"`+secret+`"}`), plain(`{"user id":8,"name":"Ann"}`))
		w.erase("silver/db", "user_x0020_id=7")
		w.wantNoSecret()
	})
}
