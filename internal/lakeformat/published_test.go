package lakeformat

import (
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

func TestOnlyManifestsOfPublishedSnapshotsAreRecognized(t *testing.T) {
	for name, want := range map[string]bool{PublishedFile("e", 1, 2, "data"): true, PublishedFile("e", 1, 2, "list"): false, "a.avro": false} {
		expect.Equal(t, IsPublishedManifest("silver/t/"+name), want, name)
	}
}

func TestALocationKeepsTheNamespacesThatCanBeDirectories(t *testing.T) {
	expect.Contains(t, CatalogLocation([]string{"My-Team.eu", "..", "A/z09"}, "Users", "silver/t"), "_catalog/My-Team.eu/__/a_z09/users")
}
