package catalog

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

type memoryFiles map[string][]byte

func (m memoryFiles) Read(_ context.Context, url string) ([]byte, error) { return m[url], nil }

func (m memoryFiles) Write(_ context.Context, url string, data []byte) error {
	m[url] = data
	return nil
}

func (m memoryFiles) Delete(_ context.Context, url string) error {
	delete(m, url)
	return nil
}

// glueWithVersions is Glue with one table. Unlike moto, it checks the version of an update.
func glueWithVersions() http.HandlerFunc {
	var table object
	version := 0
	return func(w http.ResponseWriter, r *http.Request) {
		var request struct {
			TableInput object
			VersionID  string
		}
		_ = json.NewDecoder(r.Body).Decode(&request)

		switch action := strings.TrimPrefix(r.Header.Get("X-Amz-Target"), "AWSGlue."); {
		case action != "CreateTable" && table == nil:
			http.Error(w, `{"__type":"EntityNotFoundException"}`, http.StatusBadRequest)
		case action == "GetTable":
			_ = json.NewEncoder(w).Encode(object{"Table": table})
		case action == "UpdateTable" && request.VersionID != table["VersionId"]:
			http.Error(w, `{"__type":"ConcurrentModificationException"}`, http.StatusBadRequest)
		default:
			version++
			table = request.TableInput
			table["VersionId"] = fmt.Sprint(version)
		}
	}
}

func TestIcebergTablesInGlue(t *testing.T) {
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	t.Setenv("AWS_ACCESS_KEY_ID", "key")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "secret")
	server := httptest.NewServer(glueWithVersions())
	defer server.Close()

	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}

	files := memoryFiles{}
	c, err := OpenIceberg(Config{URL: "iceberg+glue://?region=eu-central-1&endpoint=" + server.URL}, files)
	must(err)
	must(c.Check(t.Context(), []string{"silver"}, ""))
	name := Identifier{[]string{"silver"}, "orders"}
	first, err := c.Create(t.Context(), NewTable{
		Name:       name,
		Location:   "s3://lake/_catalog/orders",
		Schema:     []byte(`{"type":"struct","fields":[]}`),
		Properties: map[string]string{LocationProperty: "s3://lake/orders"},
	})

	must(err)
	commit := func(base *Entry) error {
		return c.Commit(t.Context(), Change{Name: name, Base: base, Updates: []object{{"action": "set-properties", "updates": object{"a": "b"}}}})
	}
	for range KeptMetadataFiles + 3 {
		entry, err := c.Load(t.Context(), name)
		must(err)
		must(commit(entry))
	}

	if err := commit(first); !refusedAs(err, "ConcurrentModification") || len(files) != KeptMetadataFiles+1 {
		t.Errorf("a late commit leaves %d files: %v", len(files), err)
	}

	clear(files) // A backup does not contain them.
	entry, err := c.Load(t.Context(), name)
	must(err)
	if m := decode(entry.Metadata); m.member("properties").text(LocationProperty) != "s3://lake/orders" || m.text("location") != "" {
		t.Errorf("without its file, the metadata is %s", entry.Metadata)
	}
}
