package node

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/cdctest"
	"sluice.io/sluice/internal/testkit/proc"
)

func TestCatalogThatRefusesIsANotice(t *testing.T) {
	t.Parallel()
	var accepts, registered atomic.Bool
	unity := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		switch {
		case !accepts.Load():
			http.Error(w, `{"error_code":"PERMISSION_DENIED","message":"not today"}`, http.StatusForbidden)
		case r.Method == http.MethodGet:
			http.NotFound(w, r)
		case strings.Contains(string(body), `"name":"shop_rows"`) && strings.Contains(string(body), `"schema_name":"silver"`):
			registered.Store(true)
		}
	}))

	t.Cleanup(unity.Close)
	b := broker.Start(t)
	b.Topic("shop.rows", 1)
	b.Put(broker.Rec("shop.rows", 0, `{"id":1}`, cdctest.Event{After: `{"id":1}`, LSN: 1}.String()))
	n := startNode(t, b.Servers(), nil, "catalog.url", "unity+"+unity.URL+"/main")
	config := func(interval string) string {
		return object("connector.class", "LakehouseSink", "topics", "shop.rows", "commit.interval.ms", interval)
	}
	n.call("PUT", "/connectors/shop/config", config("50"), http.StatusCreated)
	n.until("/sluice/v1/connectors/shop/notices", "not today")
	n.until("/sluice/v1/tables/silver%2Fshop.rows", `"catalog_name":"silver.shop_rows"`)
	if page := n.until("/sluice/v1/tables/silver%2Fshop.rows?catalog_name=false", `"history"`); strings.Contains(page, "catalog_name") {
		t.Errorf("the node has looked up a name that nobody wants: %s", page)
	}

	n.until("/iceberg/v1/namespaces/silver/tables/shop_rows", `"delta.version"`)
	accepts.Store(true)
	n.call("PUT", "/connectors/shop/config", config("60"), http.StatusOK) // brings the next round forward
	proc.Eventually(t, 2*time.Minute, "the table is registered and the notice has ended", func() (bool, string) {
		notices := n.call("GET", "/sluice/v1/connectors/shop/notices", "", http.StatusOK)
		return registered.Load() && !strings.Contains(notices, catalogKind), notices
	})
}

func TestAzureRoot(t *testing.T) {
	t.Parallel()
	env := map[string]string{"AZURE_STORAGE_CONNECTION_STRING": "AccountName=shop;AccountKey=secret"}
	for lake, want := range map[string]string{
		"azblob://lake/prod/": "abfss://lake@shop.dfs.core.windows.net/prod",
		"azblob://lake?storage_account=other&domain=blob.core.chinacloudapi.cn": "abfss://lake@other.dfs.core.chinacloudapi.cn",
	} {
		if got, err := azureRoot(lake, func(name string) string { return env[name] }); got != want {
			t.Errorf("%s: %s, %v", lake, got, err)
		}
	}
}

func TestSinkKeepsACatalogURLThatWasIgnored(t *testing.T) {
	t.Parallel()
	p := &people{br: broker.Start(t)}
	p.br.Topic("db", 2)
	p.br.Put(p.event("c", 1, "", "a"))
	n := startNode(t, p.br.Servers(), nil)
	stored := map[string]string{"name": "a", "connector.class": "LakehouseSink", "topics": "db", "catalog.url": "glue://?region=eu-central-1"}
	body, _ := json.Marshal(stored) // strings marshal
	n.call("PUT", "/connectors/a/config", string(body), http.StatusBadRequest)
	if _, err := n.coord.Create(t.Context(), "a", stored, cluster.TargetRunning); err != nil { // as an earlier release has stored it
		t.Fatal(err)
	}

	n.call("PATCH", "/connectors/a/config", object("commit.interval.ms", "20"), http.StatusOK)
	n.answers(allNames, `"a"`)
	n.until("/sluice/v1/connectors/a/notices", "catalog.url is ignored")
	n.call("PATCH", "/connectors/a/config", object("catalog.url", "glue://?region=us-east-1"), http.StatusBadRequest)
}
