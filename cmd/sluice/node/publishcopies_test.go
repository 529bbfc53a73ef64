package node

import (
	"crypto/rand"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"sluice.io/sluice/internal/lake/objstore/stores"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestAnErasureReachesTheCopiesOrSaysWhereTheyRemain(t *testing.T) {
	t.Parallel()

	p := &people{br: broker.Start(t)}
	p.br.Topic("db", 2)
	p.br.Put(p.event("c", 1, "", "Ann"), p.event("c", 2, "", "zzSECRET"), p.event("c", 3, "", "Bob"))
	fake, catalogURL := fakeCatalog(t)
	fake.Warehouse = "mem://" + rand.Text()
	n := startNode(t, p.br.Servers(), nil, "catalog.url", catalogURL, "catalog.storage", "catalog")
	n.sink("a", "silver.compatibility", "full", "catalog.url", catalogURL, "catalog.interval", "10ms")
	awaitRecords(t, fake, "silver.db", "3")

	location := fake.Table("silver.db").Location
	storage := expect.Must(stores.Open(t.Context(), location))
	hasSecret := func() (found bool) {
		for info, err := range storage.List(t.Context(), "", "") {
			expect.NoError(t, err)
			found = found || strings.Contains(string(expect.Must(storage.Get(t.Context(), info.Key))), "zzSECRET")
		}
		return found
	}

	expect.Equal(t, hasSecret(), true)
	n.receipt(n.erase("silver/db", `[{"id":2}]`), "done")
	expect.Equal(t, hasSecret(), false)
	expect.Equal(t, fake.Table("bronze.db").UUID, "")

	n.call("PATCH", "/connectors/a/config", object("catalog.storage", "lake", "catalog.tables", "silver/db:other.db"), http.StatusOK)
	awaitRecords(t, fake, "other.db", "2")
	expect.Contains(t, fmt.Sprint(n.receipt(n.erase("silver/db", `[{"id":3}]`), "incomplete")), location)
}

func TestTheCatalogOfASinkMustStoreCopiesWhereALakeIsAllowed(t *testing.T) {
	t.Parallel()

	p := &people{br: broker.Start(t)}
	p.br.Topic("db", 2)
	p.br.Put(p.event("c", 1, "", "Ann"))
	fake, catalogURL := fakeCatalog(t)
	fake.Warehouse = "mem://elsewhere"
	n := startNode(t, p.br.Servers(), nil, "lake.allowed", "mem://allowed")
	n.sink("a", "catalog.url", catalogURL, "catalog.storage", "catalog")
	n.until("/sluice/v1/connectors/a/notices", "lake.allowed")
}
