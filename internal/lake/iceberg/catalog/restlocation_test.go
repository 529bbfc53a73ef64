package catalog_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"sluice.io/sluice/internal/lake/iceberg/catalog"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/testkit/icebergrest"
)

func TestPolarisAcceptsTheLocationsOfNewTables(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ warehouse, existing, name, want string }{
		{"s3://lake/_catalog", "", "Sales.orders", "s3://lake/_catalog/Sales/orders-"},
		{"s3://lake/_catalog", "", "my-ns.EU.orders", "s3://lake/_catalog/my-ns/EU/orders-"},
		{"s3://theirs", "sales", "sales.orders", "s3://theirs/sales/orders"},
		{"s3://theirs", "sales", "sales.eu.orders", "s3://theirs/sales/eu/orders"},
		{"s3://lake", "silver", "silver.orders", "s3://lake/silver/orders-"}, // The catalog would choose the Delta table's directory.
	} {
		polaris, fake := &icebergrest.Rules{Warehouses: []string{c.warehouse}}, &icebergrest.Fake{}
		polaris.AddNamespace(c.existing)
		fake.Inject(polaris.Serve)
		server := httptest.NewServer(fake)
		defer server.Close()
		client, err := catalog.OpenIceberg(catalog.Config{URL: "iceberg+" + server.URL}, nil)
		if err != nil {
			t.Fatal(err)
		}

		levels := strings.Split(c.name, ".")
		name := catalog.Identifier{Namespace: levels[:len(levels)-1], Name: "orders"}
		own := "s3://lake/" + lakeformat.CatalogLocation(name.Namespace, name.Name, "silver/orders")
		_, err = client.Create(t.Context(), catalog.NewTable{Name: name, Location: own})
		if location := fake.Table(c.name).Location; err != nil || !strings.HasPrefix(location, c.want) {
			t.Errorf("%+v: the location is %q: %v", c, location, err)
		}
		if err := client.Check(t.Context(), name.Namespace, own); err != nil {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func TestCheckReadsWithVendedCredentials(t *testing.T) {
	t.Parallel()
	storage := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/lake/silver/t/list.avro" || !strings.Contains(r.Header.Get("Authorization"), "wide") {
			w.WriteHeader(http.StatusForbidden)
		}
	}))
	defer storage.Close()

	const s3 = `{"s3.access-key-id":%q,"s3.secret-access-key":"HUSH"}`
	for _, c := range []struct {
		scheme, vended string
		wantOK         bool
	}{
		{"s3", `{}`, true},
		{"s3", fmt.Sprintf(s3, "wide"), true},
		{"s3", fmt.Sprintf(s3, "narrow"), false},
		{"gs", `{"gcs.oauth2.token":"wide"}`, true},
		{"gs", `{"gcs.oauth2.token":"HUSH"}`, false},
	} {
		fake := &icebergrest.Fake{}
		err := fake.Update("silver.t", map[string]any{"action": "set-properties", "updates": map[string]any{"sluice.location": "s3://lake/t"}})
		if err != nil {
			t.Fatal(err)
		}

		err = checker(t, catalog.Config{}, func(w http.ResponseWriter, r *http.Request, _ http.HandlerFunc) {
			if r.Header.Get("X-Iceberg-Access-Delegation") != "vended-credentials" {
				fake.ServeHTTP(w, r)
				return
			}
			fmt.Fprintf(w, `{"config":{"s3.endpoint":%[1]q,"gcs.service.host":%[1]q},"storage-credentials":[{"prefix":%[2]q,"config":%[3]s}],
				"metadata":{"current-snapshot-id":1,"snapshots":[{"snapshot-id":1,"manifest-list":"%[2]s://lake/silver/t/list.avro"}]}}`,
				storage.URL, c.scheme, c.vended)
		})()

		text := fmt.Sprint(err)
		if (err == nil) != c.wantOK || strings.Contains(text, "Access-Delegation") == c.wantOK || strings.Contains(text, "HUSH") {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
