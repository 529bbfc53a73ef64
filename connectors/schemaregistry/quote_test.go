package schemaregistry

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"sluice.io/sluice/connectors/cdc/serde"
	"sluice.io/sluice/connectors/config"
)

func TestFilesThatAreNoSchemasAreNotQuoted(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	file := filepath.Join(dir, "secret.json")
	if err := os.WriteFile(file, []byte("Qhush"), 0o600); err != nil {
		t.Fatal(err)
	}

	for _, class := range config.RegistryConverters() {
		for _, path := range []string{file, dir} {
			_, err := unframed(serde.New(nil, false), path, config.Converter{Class: class})
			if err == nil || strings.Contains(strings.ReplaceAll(err.Error(), path, ""), "Q") {
				t.Errorf("%s: %v", class, err)
			}
		}
	}
}
