package node

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"testing"

	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/internal/testkit/icebergrest"
)

func TestAnErasureIsIncompleteUntilTheCatalogRemovesItsSnapshots(t *testing.T) {
	t.Parallel()

	fake, catalogURL := fakeCatalog(t)
	fake.Inject(func(w http.ResponseWriter, r *http.Request, serve http.HandlerFunc) {
		body, _ := io.ReadAll(r.Body) // The catalog refuses an incomplete request.
		if bytes.Contains(body, []byte("remove-snapshots")) {
			icebergrest.Refuse(w, http.StatusBadRequest, "BadRequestException", "not supported")
			return
		}

		r.Body = io.NopCloser(bytes.NewReader(body))
		serve(w, r)
	})

	p := &people{br: broker.Start(t)}
	p.br.Topic("db", 2)
	p.br.Put(p.event("c", 1, "", "Ann"), p.event("c", 2, "", "Eve"), p.event("c", 3, "", "Bob"))
	n := startNode(t, p.br.Servers(), nil)
	n.sink("a", "catalog.url", catalogURL, "catalog.interval", "100ms")
	awaitRecords(t, fake, "silver.db", "3")

	expect.Contains(t, fmt.Sprint(n.receipt(n.erase("silver/db", `[{"id":2}]`), "incomplete")), "Iceberg snapshots of silver/db")
	awaitRecords(t, fake, "silver.db", "2")
	n.until("/sluice/v1/connectors/a/notices", "New rows still arrive")

	fake.Inject(nil)
	n.receipt(n.erase("silver/db", `[{"id":2}]`), "done")
}
