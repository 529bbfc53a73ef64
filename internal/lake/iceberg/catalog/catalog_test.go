package catalog

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/testkit/engines"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/internal/testkit/ports"
	"sluice.io/sluice/internal/testkit/proc"
)

func TestOpenRefuses(t *testing.T) {
	t.Parallel()
	for c, want := range map[Config]string{
		{URL: "thrift://metastore"}:             "glue://?region=REGION",
		{URL: "glue://eu-central-1"}:            "only the parameters",
		{URL: "glue://?region=x", Token: "t"}:   "for Unity Catalog",
		{URL: "glue://", Prefix: "Prod-"}:       "use only a-z",
		{URL: "unity+https://host"}:             "HOST/CATALOG",
		{URL: "unity+https://a:hunter2@host/c"}: "user or password",
		{Prefix: "prod_"}:                       "without catalog.url",
	} {
		if _, err := Open(c); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func orders(moreFields string) Table {
	return Table{
		Name:             lakeformat.CatalogNameOf("silver/shop.orders"),
		ID:               "id-1",
		Location:         "s3://lake/silver/shop.orders",
		PartitionColumns: []string{"Id"},
		Schema: `{"type":"struct","fields":[{"name":"Id","type":"long","nullable":false,"metadata":{}},{"name":"l","type":{"type":"array",` +
			`"elementType":{"type":"struct","fields":[{"name":"a b","type":"timestamp_ntz"}]}},"nullable":true,"metadata":{}}` + moreFields + `]}`,
	}
}

const price = `,{"name":"price","type":"decimal(10,2)","nullable":true,"metadata":{}}`

func register(t *testing.T, c Catalog, table Table, want error) {
	t.Helper()
	if err := c.Register(t.Context(), table); !errors.Is(err, want) {
		t.Fatalf("got %v, want %v", err, want)
	}
}

func TestGlueOnMoto(t *testing.T) {
	addr := ports.Address(t)
	host, port, _ := net.SplitHostPort(addr)
	proc.Start(t, "moto", nil, filepath.Join(engines.IcebergHome(t), "venv", "bin", "moto_server"), "-H", host, "-p", port)
	t.Setenv("AWS_ACCESS_KEY_ID", "test")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "test")
	c, err := Open(Config{URL: "glue://?region=eu-central-1&endpoint=http://" + addr, Prefix: "prod_"})
	if err != nil {
		t.Fatal(err)
	}

	proc.Eventually(t, 2*time.Minute, "moto answers", func() (bool, string) {
		err := c.Check(t.Context())
		return err == nil, fmt.Sprint(err)
	})

	c = c.(*cached).Catalog // each call must reach the server
	g := c.(*glue)
	entry := func(want ...string) *glueEntry {
		t.Helper()
		e, err := g.get(t.Context(), "prod_silver", "shop_orders")
		for _, w := range want {
			if err != nil || !strings.Contains(fmt.Sprint(e), w) {
				t.Fatalf("%s is not in %v, %v", w, e, err)
			}
		}
		return e
	}

	update := func(e *glueEntry) {
		t.Helper()
		e.VersionID = ""
		if err := g.call(t.Context(), "UpdateTable", object{"DatabaseName": "prod_silver", "TableInput": e}, nil); err != nil {
			t.Fatal(err)
		}
	}

	register(t, c, orders(""), nil)
	e := entry("Name:id Type:bigint", "array<struct<`a b`:timestamp>>", "spark.sql.sources.provider:delta",
		"path:s3://lake/silver/shop.orders")
	register(t, c, orders(""), nil)
	if entry().VersionID != e.VersionID || e.VersionID == "" {
		t.Error("an entry that is up to date was updated")
	}

	e.Parameters["team"], e.StorageDescriptor["Columns"].([]any)[0].(object)["Comment"] = "sales", "the key"
	update(e)
	register(t, c, orders(price), nil)
	e = entry("Name:price Type:decimal(10,2)", "team:sales", "Comment:the key")

	other := orders("")
	other.ID, other.Location = "id-2", "s3://staging/silver/shop.orders"
	register(t, c, other, ErrTaken)
	delete(e.Parameters, idProperty)
	update(e)
	register(t, c, orders(""), ErrTaken)
	entry("Name:price")
}

// TestUnity has a stand-in for a server that checks tokens and cannot update columns. TestUnityCatalog has the real one.
func TestUnity(t *testing.T) {
	t.Parallel()
	var mu sync.Mutex
	schemas, tables := map[any]bool{}, map[string]object{}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()

		var body object
		_ = json.NewDecoder(r.Body).Decode(&body)
		call := r.Method + " " + strings.TrimPrefix(r.URL.Path, "/api/2.1/unity-catalog")
		switch found := tables[strings.TrimPrefix(call, "GET /tables/")]; {
		case r.Header.Get("Authorization") != "Bearer secret":
			http.Error(w, `{"error_code":"UNAUTHENTICATED","message":"no"}`, http.StatusUnauthorized)
		case call == "POST /schemas":
			schemas[body["name"]] = true
		case call == "POST /tables" && schemas[body["schema_name"]]:
			tables[fmt.Sprint(body["catalog_name"], ".", body["schema_name"], ".", body["name"])] = body
		case found != nil:
			_ = json.NewEncoder(w).Encode(found)
		default:
			http.Error(w, `{"error_code":"NOT_FOUND","message":"no"}`, http.StatusNotFound)
		}
	}))
	defer server.Close()

	c, _ := Open(Config{URL: "unity+" + server.URL + "/main", Token: "secret"})
	register(t, c, orders(price), nil)
	register(t, c, orders(price), nil)
	register(t, c, orders(""), ErrColumns)
	mu.Lock()
	e := tables["main.silver.shop_orders"]
	for _, want := range []string{"partition_index:0 position:0", "type_name:LONG type_text:bigint",
		"type_name:DECIMAL type_text:decimal(10,2)",
		"data_source_format:DELTA", "storage_location:s3://lake/silver/shop.orders"} {
		if !strings.Contains(fmt.Sprint(e), want) {
			t.Errorf("%s is not in %v", want, e)
		}
	}

	delete(e, "properties")
	mu.Unlock()
	register(t, c, orders(price), ErrTaken)
	c, _ = Open(Config{URL: "unity+" + server.URL + "/main", Token: "wrong"})
	if err := c.Check(t.Context()); err == nil || !strings.Contains(err.Error(), "set a valid catalog.token") {
		t.Error(err)
	}
}

func TestUnityGetsTheWholeDescriptionOfAColumn(t *testing.T) {
	t.Parallel()

	const second = `{"name":"b","type":"long","nullable":true,"metadata":{}}`
	columns := unityColumns(Table{Schema: `{"type":"struct","fields":[{"name":"a","type":"string"},` + second + `]}`})
	expect.Equal(t, columns[1], unityColumn{Name: "b", TypeText: "bigint", TypeName: "LONG", TypeJSON: second, Position: 1, Nullable: true})
}

func TestUnityGetsTheTokenOfAServicePrincipal(t *testing.T) {
	t.Parallel()

	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Path == "/oidc/v1/token" && r.FormValue("scope") == "all-apis" && r.FormValue("client_secret") == "secret":
			fmt.Fprint(w, `{"access_token":"issued","token_type":"Bearer"}`)
		case r.Header.Get("Authorization") == "Bearer issued":
			fmt.Fprint(w, "{}")
		default:
			http.Error(w, `{"error":"invalid_client"}`, http.StatusUnauthorized)
		}
	}))
	defer server.Close()

	for credential, want := range map[string]string{"id:secret": "", "id:wrong": "catalog.credential"} {
		c := expect.Must(Open(Config{URL: "unity+" + server.URL + "/main", Credential: credential}))
		expect.Error(t, c.Check(t.Context()), want, credential)
	}
}

func TestVersion3CountsRowIDs(t *testing.T) {
	t.Parallel()

	expect.Nil(t, newMetadata(NewTable{})["next-row-id"])
	created := newMetadata(NewTable{FormatVersion: 3}).encode()
	expect.Contains(t, string(created), `"next-row-id":0`)

	snapshot := func(first, added int) object {
		return object{"action": "add-snapshot", "snapshot": object{"first-row-id": first, "added-rows": added}}
	}
	expect.Contains(t, string(expect.Must(ApplyUpdates(created, []object{snapshot(0, 5), snapshot(5, 2)}))), `"next-row-id":7`)
}
