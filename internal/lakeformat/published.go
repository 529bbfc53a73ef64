package lakeformat

import (
	"fmt"
	"regexp"
	"strings"
)

const (
	// PublishedFolder is relative to the folder of a table, and contains the manifests of its snapshots in the user's Iceberg catalog.
	// Only the catalog knows which of them are in use. The folder is therefore outside of IcebergFolder, where no release's vacuum looks.
	PublishedFolder = "_published/"
	// CatalogFolder is relative to the lake. It contains the locations of published tables, where catalogs and other engines write.
	CatalogFolder = "_catalog/"
	// CopiesPrefix begins the names of the directories that Sluice writes in a location which a catalog has chosen.
	CopiesPrefix = "sluice-"
)

// PublishedPrefix returns the beginning of the names of the manifests for one entry. The text identifies the catalog and the entry.
func PublishedPrefix(entry string) string { return PublishedFolder + hash(entry, 4) + "/" }

// PublishedFile is like ManifestFile for a snapshot of a published entry.
func PublishedFile(entry string, id, version int64, kind string) string {
	return fmt.Sprintf("%s%020d-%d-%s.avro", PublishedPrefix(entry), version, id, kind)
}

// IsPublishedManifest reports whether a key is that of a PublishedFile other than a manifest list.
func IsPublishedManifest(key string) bool {
	return strings.Contains(key, "/"+PublishedFolder) && !strings.HasSuffix(key, "-list.avro")
}

// CatalogLocation returns the location of the entry that shows the table at a path. It ends with a hash of the path, which tells it from
// the locations of the user's own tables in the same namespace.
func CatalogLocation(namespace []string, table, path string) string {
	var location strings.Builder
	location.WriteString(CatalogFolder)
	for _, level := range namespace {
		if !validLevel.MatchString(level) {
			level = plain(level)
		}
		location.WriteString(level + "/")
	}
	return location.String() + plain(table) + locationSuffix(path)
}

// validLevel matches the namespaces whose directory can have exactly their name, as Polaris requires.
var validLevel = regexp.MustCompile(`^[\pL\pN_-][\pL\pN_.-]*$`)

func locationSuffix(path string) string { return "-" + hash(path, 6) }

// IsForeignCopy reports whether a key is that of a file which another engine has written for the published table at a path. Such files
// contain values of rows, unlike the catalog's own metadata files.
func IsForeignCopy(key, path string) bool {
	if !strings.HasPrefix(key, CatalogFolder) || strings.Contains(key, metadataSuffix) {
		return false
	}
	return strings.Contains(key, locationSuffix(path)+"/")
}
