//go:build real

package e2e

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"sluice.io/sluice/internal/lake/iceberg/catalog"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/testkit/engines"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/internal/testkit/proc"
	"sluice.io/sluice/internal/testkit/s3"
)

// TestUnityCatalog has the short cases. They share the server, which is slow to start.
func TestUnityCatalog(t *testing.T) {
	u := startUnity(t)
	t.Run("Delta tables", u.testDeltaTables)
	t.Run("files in the lake", u.testFilesInTheLake)

	t.Run("copies", func(t *testing.T) {
		c := u.startCopying(t, prepare(t, 1, stack{}), "main", s3.Root)
		c.change(t, `,"city":"Ulm"`)
		c.awaitEqual(t)
		c.wantNoCatalogProblems(t)
		expect.Equal(t, strings.Contains(u.Call(t, http.MethodGet, "/schemas?catalog_name=main", nil), "bronze"), false)
	})
}

func TestCopiesInUnityCatalog(t *testing.T) {
	u := startUnity(t)
	spark := engines.StartIceberg(t, "spark")

	t.Run("version 2", func(t *testing.T) {
		u.startCopying(t, prepare(t, 3, stack{minio: true}), "two", s3.Root).testLife(t, spark)
	})

	t.Run("version 3", func(t *testing.T) {
		c := u.startCopying(t, prepare(t, 3, stack{}), "three", s3.Root, "SLUICE_CATALOG_FORMAT_VERSION=3")
		expect.Contains(t, u.Call(t, http.MethodGet, "/iceberg/v1/catalogs/three/namespaces/silver/tables/users", nil), `"format-version":3`)
		c.testLife(t, spark)
	})

	t.Run("neither listing nor deleting", func(t *testing.T) {
		writer := u.Storage.AddUser(t, "writer", "s3:GetObject", "s3:PutObject", "s3:AbortMultipartUpload")
		c := u.startCopying(t, prepare(t, 1, stack{}), "limited", writer)
		c.change(t, "")
		c.run(t, "table", "optimize", "silver/users")
		c.awaitEqual(t)
		c.wantNoCatalogProblems(t)

		c.testUploadInParts(t)

		receipt, _ := sluice(t, "table", "erase", "silver/users", "--key", "id=7", "--yes", "--url", c.n.rest)
		expect.Contains(t, receipt, "incomplete")
		expect.Contains(t, receipt, u.Storage.URL("limited"))
		c.awaitEqual(t)
	})
}

// testUploadInParts writes an object that is larger than any file of the tables, and checks that the policy is in force.
func (c *copying) testUploadInParts(t *testing.T) {
	settings := catalog.Config{URL: "iceberg+" + c.unity.IcebergURL + "?warehouse=" + c.warehouse, StorageEndpoint: c.unity.Storage.Endpoint}
	client := expect.Must(catalog.OpenIceberg(settings, nil))
	name := catalog.Identifier{Namespace: []string{"silver"}, Name: "clicks"}
	var metadata struct{ Location string }
	expect.NoError(t, json.Unmarshal(expect.Must(client.Load(t.Context(), name)).Metadata, &metadata))

	const size = 17 << 20
	bucket := expect.Must(client.Storage(t.Context(), name, metadata.Location))
	expect.NoError(t, bucket.Put(t.Context(), "large", make([]byte, size)))
	expect.Equal(t, expect.Must(bucket.Stat(t.Context(), "large")).Size, size)
	expect.ErrorIs(t, bucket.Delete(t.Context(), "large"), objstore.ErrPermission)
}

// testLife compares the copies with the Delta tables after each thing that happens to a table.
func (c *copying) testLife(t *testing.T, spark *engines.Engine) {
	t.Log("updates and a new column")
	c.change(t, `,"city":"Ulm"`)
	c.awaitEqual(t, spark)

	t.Log("Sluice compacts")
	c.run(t, "table", "optimize", "silver/users")
	c.run(t, "table", "optimize", "silver/clicks")
	c.change(t, "")
	c.awaitEqual(t)
	c.wantNoCatalogProblems(t)

	t.Log("the platform compacts")
	c.maintain(t, spark, rewriteFiles)
	c.awaitEqual(t)
	c.change(t, "")
	c.awaitEqual(t)

	t.Log("the platform compacts, and deletes the files of Sluice")
	c.maintain(t, spark, rewriteFiles, expireSnapshots)
	c.awaitEqual(t)
	c.change(t, "")
	c.awaitEqual(t, spark)

	t.Log("a rebuild, which changes all field IDs")
	c.run(t, "table", "rebuild", "silver/users", "--yes", "silver.compatibility=full")
	c.n.awaitText(t, "/sluice/v1/tables/silver%2Fusers", "REBUILD")
	c.change(t, "")
	c.awaitEqual(t)

	t.Log("the leader is killed")
	c.whole(t)
	leader := c.leader(t)
	c.n = c.nodes[(leader+1)%len(c.nodes)]
	c.change(t, "")
	c.nodes[leader].Kill()
	c.change(t, "")
	c.awaitEqual(t)
	c.nodes[leader].start(t)
	c.whole(t)

	t.Log("an erasure, also from the platform's files")
	c.maintain(t, spark, rewriteFiles)
	expect.Equal(t, c.storesPerson(t, 7), true)
	c.run(t, "table", "erase", "silver/users", "--key", "id=7", "--yes")
	c.n.awaitText(t, "/sluice/v1/erasures", `"state":"done"`)
	expect.Equal(t, c.storesPerson(t, 7), false)
	c.awaitEqual(t, spark)
}

func (u *unityStack) testDeltaTables(t *testing.T) {
	u.AddCatalog(t, "delta", s3.Root)
	u.AddLocation(t, "external", s3.Root)
	client := expect.Must(catalog.Open(catalog.Config{URL: "unity+" + u.URL + "/delta"}))
	expect.NoError(t, client.Check(t.Context()))

	field := func(name, typ string) string {
		return fmt.Sprintf(`{"name":%q,"type":%s,"nullable":true,"metadata":{}}`, name, typ)
	}
	structOf := func(fields ...string) string { return `{"type":"struct","fields":[` + strings.Join(fields, ",") + `]}` }
	items := func(fields ...string) string {
		return field("items", `{"type":"array","containsNull":true,"elementType":`+structOf(fields...)+`}`)
	}
	id, day, price := field("Id", `"long"`), field("day", `"date"`), field("price", `"decimal(10,2)"`)
	seen := field("seen at", `{"type":"map","keyType":"integer","valueType":"timestamp_ntz","valueContainsNull":true}`)

	register := func(schema string, partitions ...string) string {
		table := catalog.Table{
			Name:     lakeformat.CatalogNameOf("silver/orders"),
			ID:       "1",
			Location: u.Storage.URL("external/orders"),
			Schema:   schema,
		}
		table.PartitionColumns = partitions
		expect.NoError(t, client.Register(t.Context(), table))
		entry := u.Call(t, http.MethodGet, "/tables/delta.silver.orders", nil)

		expect.NoError(t, client.Register(t.Context(), table))
		expect.Equal(t, u.Call(t, http.MethodGet, "/tables/delta.silver.orders", nil), entry, "a current entry was updated")
		return entry
	}

	commented := structOf(strings.Replace(id, "{}", `{"comment":"the key"}`, 1), day)
	var created struct {
		ID string `json:"table_id"`
	}
	expect.NoError(t, json.Unmarshal([]byte(register(structOf(id, day), "day")), &created))
	u.Call(t, http.MethodPost, "/delta/v1/catalogs/delta/schemas/silver/tables/orders", json.RawMessage(fmt.Sprintf(
		`{"requirements":[{"type":"assert-table-uuid","uuid":%q}],"updates":[{"action":"set-columns","columns":%s}]}`, created.ID, commented)))

	entry := register(structOf(id, day, items(id), seen), "day")
	for _, want := range []string{`"name":"items"`, `"name":"seen at"`, `"partition_index":0`, `"comment":"the key"`, created.ID} {
		expect.Contains(t, entry, want)
	}

	expect.Contains(t, register(structOf(id, day, items(id, price), seen), "day"), "decimal(10,2)")
	expect.Equal(t, strings.Contains(register(structOf(id, price)), `"day"`), false)
}

// testFilesInTheLake checks the advice for the default of catalog.storage, which cannot work with this catalog.
func (u *unityStack) testFilesInTheLake(t *testing.T) {
	c := prepare(t, 1, stack{})
	n := c.nodes[0]
	n.env = append(n.env, "SLUICE_LAKE_URL="+u.Storage.URL("shop"), "SLUICE_CATALOG_URL="+u.AddCatalog(t, "plain", s3.Root),
		"SLUICE_CATALOG_INTERVAL=1s")
	for name, value := range u.Storage.Env() {
		n.env = append(n.env, name+"="+value)
	}

	c.startAll(t, []int{0})
	tables := &copying{cluster: c, n: n}
	tables.create(t)
	tables.send(t, "")

	const notices, doctor = "/sluice/v1/connectors/users/notices", "/sluice/v1/doctor"
	n.awaitText(t, notices, "catalog-incomplete", "catalog.storage=catalog")
	n.awaitText(t, doctor, "create silver.sluice_doctor_probe", "catalog.storage=catalog")

	u.AddLocation(t, "shop", s3.Root)
	n.awaitText(t, notices, "catalog-credentials", "catalog.storage=catalog", "purge")
	n.awaitText(t, doctor, "engines cannot read silver.")
}

// awaitText waits until the answer at a path contains some texts.
func (n *node) awaitText(t *testing.T, path string, texts ...string) {
	t.Helper()
	for _, text := range texts {
		proc.Eventually(t, waitTimeout, path+" contains "+text, func() (bool, string) {
			_, body := n.call(t, http.MethodGet, path, nil)
			return strings.Contains(body, text), body
		})
	}
}
