package catalog_test

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"sluice.io/sluice/internal/lake/iceberg/catalog"
	"sluice.io/sluice/internal/testkit/icebergrest"
)

// localFiles implements catalog.Files for file URLs.
type localFiles struct{}

func pathOf(url string) string { return strings.TrimPrefix(url, "file://") }

func (localFiles) Read(_ context.Context, url string) ([]byte, error) {
	data, err := os.ReadFile(pathOf(url))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return data, err
}

func (localFiles) Write(_ context.Context, url string, data []byte) error {
	if err := os.MkdirAll(filepath.Dir(pathOf(url)), 0o755); err != nil {
		return err
	}
	return os.WriteFile(pathOf(url), data, 0o600)
}

func (localFiles) Delete(_ context.Context, url string) error { return os.Remove(pathOf(url)) }

func TestRealCatalogRecoversLostMetadata(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}

	c, err := catalog.OpenIceberg(catalog.Config{URL: "iceberg+" + icebergrest.StartReal(t)}, localFiles{})
	must(err)
	dir := filepath.Join(t.TempDir(), "_catalog")
	table := catalog.NewTable{
		Name:         catalog.Identifier{Namespace: []string{"silver"}, Name: "orders"},
		Location:     "file://" + dir + "/silver/orders",
		LastColumnID: 1,
		Properties:   map[string]string{catalog.LocationProperty: "here"},
		Schema:       []byte(`{"type":"struct","schema-id":0,"fields":[{"id":1,"name":"id","required":false,"type":"long"}]}`),
	}

	_, err = c.Create(t.Context(), table)
	must(err)
	must(os.RemoveAll(dir))

	if e, err := c.Load(t.Context(), table.Name); e != nil || err != nil {
		t.Fatalf("without its metadata, the entry is %v, %v", e, err)
	}

	_, err = c.Create(t.Context(), table)
	must(err)
	must(c.Commit(t.Context(), catalog.Change{
		Name:         table.Name,
		Requirements: []map[string]any{},
		Updates:      []map[string]any{{"action": "set-properties", "updates": map[string]string{"after": "the restore"}}},
	}))

	e, err := c.Load(t.Context(), table.Name)
	must(err)
	if e == nil || !strings.Contains(string(e.Metadata), "the restore") || !strings.Contains(string(e.Metadata), catalog.LocationProperty) {
		t.Errorf("the entry is %v", e)
	}
}
