package erase

import (
	"strings"
	"testing"
)

func TestOnlySelectedEventsLeaveARecord(t *testing.T) {
	joins := map[string]func(events ...string) string{
		"array": func(events ...string) string { return "[" + strings.Join(events, ", ") + "]" },
		"batch": func(events ...string) string { return `{"app":"web","batch":[` + strings.Join(events, ",") + "]}" },
		"lines": func(events ...string) string { return strings.Join(events, "\r\n") + "\n" },
	}

	for split, join := range joins {
		for _, keys := range []string{"", "n"} {
			t.Run(split+" "+keys, func(t *testing.T) {
				inWorld(t, func(_ *testing.T, w *world) {
					settings := []string{"cdc.format=append", "format.append.split=" + split, "silver.keys=" + keys}
					w.sink("a", settings...)
					shared := plain(join(click(1, 7), click(2, 8), click(3, 7), click(4, 9)))
					w.send(shared, plain(join(click(5, 7), click(6, 7))), plain(join(click(7, 8))))
					r := w.await(w.requestWhere("silver/db", "user.id", "7"), Done)
					w.wantCleaned(r, "bronze bronze/db 2", "silver silver/db 4")
					w.wantErased("bronze/db", "db-0-1")
					shared.Value = []byte(join(click(1, 7), click(8, 8)))
					w.send(shared)
					w.wantNoSecret()
					w.wantRows("silver/db", "n", "2", "4", "7", "8")

					w.eraseColumn("silver/db", "mail")
					wantSet(w, "the files with a mail", w.filesWith("", "home-"))
					for _, path := range []string{"silver/db", w.rebuilt(settings...)} {
						w.wantRows(path, "n,mail,page", "2,,home", "4,,home", "7,,home", "8,,home")
					}
				})
			})
		}
	}
}
