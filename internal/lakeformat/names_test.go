package lakeformat

import (
	"maps"
	"testing"
)

func TestAssign(t *testing.T) {
	t.Parallel()
	created := map[string]int64{"silver/a.b": 2, "silver/A-b": 1}
	paths := []string{"silver/a.b", "silver/A-b", "silver/shop/Größe", "top", "bronze/_dead_letters"}
	got, err := AssignCatalogNames(paths, func(path string) (int64, error) {
		if created[path] == 0 {
			t.Errorf("%s has no rival and was opened", path)
		}
		return created[path], nil
	})

	want := map[CatalogName]string{
		{"silver", "a_b"}:                          "silver/A-b",
		{"silver", "a_b_" + hash("silver/a.b", 4)}: "silver/a.b",
		{"silver", "shop_gr__e"}:                   "silver/shop/Größe",
		{"default", "top"}:                         "top",
		{"bronze", "_dead_letters"}:                "bronze/_dead_letters",
	}
	if err != nil || !maps.Equal(got, want) {
		t.Errorf("got %v, %v", got, err)
	}
}

func TestExportedVersion(t *testing.T) {
	t.Parallel()
	for _, name := range []string{MetadataFile(8), ManifestFile(99, 7, "data"), PinnedManifestFile(99, 7, "list"), PinnedMetadataFile(99, 7)} {
		if version, ok := ExportedVersion(name); version != 7 || !ok {
			t.Errorf("%s: %d, %t", name, version, ok)
		}
	}

	for _, name := range []string{"_iceberg/metadata/snap-99-data.avro", DeleteFile("a", "b", "c"), "part-7.parquet"} {
		if version, ok := ExportedVersion(name); ok {
			t.Errorf("%s: %d", name, version)
		}
	}
	if got := IcebergPrefix(ManifestFile(99, 7, "data")); got != SnapshotPrefix(99) {
		t.Errorf("the vacuum of every release finds the snapshot of a manifest by its prefix, which is %s", got)
	}
}

func TestMetadataNumber(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]int64{
		"_iceberg/metadata/v12.metadata.json":  12,
		"_iceberg/metadata/v012.metadata.json": 0,
		"_iceberg/metadata/version-hint.text":  0,
		"7":                                    0,
	} {
		if got := MetadataNumber(name); got != want {
			t.Errorf("%s: %d", name, got)
		}
	}
}
