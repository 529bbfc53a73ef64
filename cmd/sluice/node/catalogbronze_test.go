package node

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"sluice.io/sluice/cmd/sluice/settings"
	"sluice.io/sluice/internal/lake/iceberg/catalog"
	"sluice.io/sluice/internal/lakeformat/sinkcatalog"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/cdctest"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/internal/testkit/proc"
)

func TestBronzeCanStayOutOfCatalogs(t *testing.T) {
	t.Parallel()
	var hasBronze, hasSilver atomic.Bool
	unity := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		switch request := r.URL.Path + string(body); {
		case strings.Contains(request, "raw") || strings.Contains(request, "bronze"):
			hasBronze.Store(true)
		case r.Method == http.MethodGet:
			http.NotFound(w, r)
		case strings.Contains(request, `"name":"users"`):
			hasSilver.Store(true)
		}
	}))
	t.Cleanup(unity.Close)

	b := broker.Start(t)
	b.Topic("users", 1)
	b.Put(broker.Rec("users", 0, cdctest.ID(1), cdctest.Event{After: `{"id":1,"mail":"a"}`, LSN: 1}.String()))
	n := startNode(t, b.Servers(), nil, "catalog.url", "unity+"+unity.URL+"/main", "catalog.bronze", "false")
	n.createSink("shop", "users", "bronze.path", "raw/${topic}")
	n.until("/iceberg/v1/namespaces/silver/tables/users", `"delta.version"`)
	n.call("GET", "/iceberg/v1/namespaces/raw/tables/users", "", http.StatusNotFound)
	n.answers(`SELECT count(*) AS n FROM raw.users`, `"n":1`)

	n.call("PATCH", "/connectors/shop/config", object("commit.interval.ms", "60"), http.StatusOK) // brings the next round forward
	proc.Eventually(t, 2*time.Minute, "the silver table is registered", func() (bool, string) { return hasSilver.Load(), "" })
	if hasBronze.Load() {
		t.Error("the catalog was told about bronze")
	}
}

func TestConnectorsKnowWhetherTheNodePublishesBronze(t *testing.T) {
	t.Parallel()

	unity := catalog.Config{URL: "unity+https://catalog.invalid/main"}
	iceberg, copies := catalog.Config{URL: "iceberg+https://catalog.invalid"}, sinkcatalog.Entries{Storage: sinkcatalog.InCatalog}
	for s, want := range map[*settings.Settings]bool{
		{}:                                  false,
		{Catalog: unity}:                    true,
		{Catalog: unity, HidesBronze: true}: false,

		{Catalog: iceberg, CatalogEntries: copies}:                     false,
		{Catalog: iceberg, CatalogEntries: copies, CopiesBronze: true}: true,
	} {
		expect.Equal(t, newNode(Options{Settings: s}).defaults().PublishesBronze, want, s.Catalog, s.HidesBronze)
	}
}
