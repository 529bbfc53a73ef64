package node

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"sluice.io/sluice/cmd/sluice/settings"
	"sluice.io/sluice/internal/lake/iceberg/catalog"
	"sluice.io/sluice/internal/lakeformat/sinkcatalog"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/cdctest"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/internal/testkit/icebergrest"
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

// startCatalogs returns a function for the URL of each kind of catalog, which reports whether that has an entry.
func startCatalogs(t *testing.T) map[string]func(name string) bool {
	var mu sync.Mutex
	entries := map[string][]byte{}
	unity := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()

		body := expect.Must(io.ReadAll(r.Body))
		var table struct {
			Name   string
			Schema string `json:"schema_name"`
		}
		if json.Unmarshal(body, &table) == nil {
			entries[table.Schema+"."+table.Name] = body
		} else if _, name, _ := strings.Cut(r.URL.Path, "/main."); entries[name] != nil {
			expect.Must(w.Write(entries[name]))
		} else {
			http.NotFound(w, r)
		}
	}))
	t.Cleanup(unity.Close)

	var fake icebergrest.Fake
	iceberg := httptest.NewServer(&fake)
	t.Cleanup(iceberg.Close)

	return map[string]func(name string) bool{
		"iceberg+" + iceberg.URL: func(name string) bool { return fake.Table(name).UUID != "" },
		"unity+" + unity.URL + "/main": func(name string) bool {
			mu.Lock()
			defer mu.Unlock()
			return entries[name] != nil
		},
	}
}

func TestTheBronzeOfASinkThatMasksGetsNoNewEntry(t *testing.T) {
	t.Parallel()
	for url, has := range startCatalogs(t) {
		b := broker.Start(t)
		n := startNode(t, b.Servers(), nil, "catalog.url", url, "catalog.interval", "1s")
		await := func(name string) {
			proc.Eventually(t, 2*time.Minute, name+" has an entry in "+url, func() (bool, string) { return has(name), "" })
		}
		for _, topic := range []string{"early", "late"} {
			b.Topic(topic, 1)
			b.Put(broker.Rec(topic, 0, cdctest.ID(1), cdctest.Event{After: `{"id":1,"mail":"a"}`, LSN: 1}.String()))
		}

		n.createSink("shop", "early")
		await("bronze.early")
		n.call("PATCH", "/connectors/shop/config", object("topics", "early,late", "silver.columns.exclude", "mail"), http.StatusOK)
		await("silver.late")

		config := n.call("GET", "/connectors/shop/config", "", http.StatusOK)
		report := n.call("PUT", "/connector-plugins/LakehouseSink/config/validate?warnings=true", config, http.StatusOK)
		expect.Contains(t, report, "show the hidden columns: bronze.early. Drop")
		expect.Equal(t, has("bronze.late"), false, url)

		n.call("PATCH", "/connectors/shop/config?reveal=true", object("silver.columns.exclude", ""), http.StatusOK)
		await("bronze.late")
	}
}

func TestTheBronzeOfASinkThatMasksGetsAnEntryOnRequest(t *testing.T) {
	t.Parallel()
	for url, has := range startCatalogs(t) {
		b := broker.Start(t)
		b.Topic("users", 1)
		b.Put(broker.Rec("users", 0, cdctest.ID(1), cdctest.Event{After: `{"id":1,"mail":"a"}`, LSN: 1}.String()))

		n := startNode(t, b.Servers(), nil, "catalog.url", url, "catalog.interval", "1s", "catalog.bronze", "true")
		config := object("connector.class", "LakehouseSink", "topics", "users", "silver.columns.exclude", "mail")
		n.call("PUT", "/connectors/shop/config", config, http.StatusCreated)
		proc.Eventually(t, 2*time.Minute, "bronze.users has an entry in "+url, func() (bool, string) { return has("bronze.users"), "" })
	}
}

func TestRecordsThatNoPresentSinkHasStoredGetNoNewEntry(t *testing.T) {
	t.Parallel()
	for _, isLost := range []bool{true, false} {
		for url, has := range startCatalogs(t) {
			h := newHosts(t, "n1")
			h.broker.Put(broker.Rec("orders", 0, cdctest.ID(9), "no JSON"))
			h.broker.Put(broker.Rec("items", 0, cdctest.ID(1), cdctest.Event{After: cdctest.ID(1), LSN: 1}.String()))
			n := h.start("n1")
			n.createSink("shop", "orders")
			h.flows(n)
			n.until("/rest/v1/bronze._dead_letters", "orders")
			if isLost {
				h.wipe("n1")
			}

			n = h.start("n1", "catalog.url", url, "catalog.interval", "1s")
			n.createSink("unrelated", "items")
			wanted := []string{"bronze.items", "silver.items", "silver.orders"}
			if !isLost {
				wanted = append(wanted, "bronze.orders", "bronze._dead_letters")
			}
			for _, name := range wanted {
				proc.Eventually(t, 2*time.Minute, name+" has an entry in "+url, func() (bool, string) { return has(name), "" })
			}

			expect.Equal(t, has("bronze.orders"), !isLost, url)
			expect.Equal(t, has("bronze._dead_letters"), !isLost, url)
			h.stops["n1"]()
		}
	}
}

func TestConnectorsKnowWhetherTheNodePublishesBronze(t *testing.T) {
	t.Parallel()

	unity := catalog.Config{URL: "unity+https://catalog.invalid/main"}
	iceberg, copies := catalog.Config{URL: "iceberg+https://catalog.invalid"}, sinkcatalog.Entries{Storage: sinkcatalog.InCatalog}
	for s, want := range map[*settings.Settings]bool{
		{}:                                   false,
		{Catalog: unity}:                     false,
		{Catalog: unity, CopiesBronze: true}: true,
		{Catalog: unity, HidesBronze: true}:  false,

		{Catalog: iceberg, CatalogEntries: copies}:                     false,
		{Catalog: iceberg, CatalogEntries: copies, CopiesBronze: true}: true,
	} {
		expect.Equal(t, newNode(Options{Settings: s}).defaults().PublishesBronze, want, s.Catalog, s.HidesBronze)
	}
}
