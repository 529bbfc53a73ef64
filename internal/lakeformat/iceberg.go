package lakeformat

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

// Folders and names for readers of Iceberg, relative to the folder of a table. All that is below IcebergFolder is derived from the Delta
// log, and is written again if it is missing.
const (
	IcebergFolder = "_iceberg/"
	// MetadataPrefix is the beginning of the names of metadata files, and of no others.
	MetadataPrefix = IcebergFolder + "metadata/v"
	metadataSuffix = ".metadata.json"
	// DeletesFolder contains the delete files, which all exports of a table share.
	DeletesFolder = IcebergFolder + "deletes/"
	// PinnedFolder contains the exports of single versions. It is not below metadata/, where some readers search for the newest file.
	PinnedFolder = IcebergFolder + "pinned/"
)

// MetadataFile returns the name of the n-th metadata file. The one with the highest number is the current one.
func MetadataFile(n int64) string { return MetadataPrefix + strconv.FormatInt(n, 10) + metadataSuffix }

// MetadataNumber is the inverse of MetadataFile. It returns 0 for other names.
func MetadataNumber(name string) int64 {
	n, _ := strconv.ParseInt(strings.TrimSuffix(strings.TrimPrefix(name, MetadataPrefix), metadataSuffix), 10, 64)
	if name != MetadataFile(n) {
		return 0
	}
	return n
}

// SnapshotPrefix returns the beginning of the names of a snapshot's manifests and of their list.
func SnapshotPrefix(id int64) string {
	return IcebergFolder + "metadata/snap-" + strconv.FormatInt(id, 10) + "-"
}

// ManifestFile returns the name of a manifest, or of the list of manifests, of a snapshot that shows a version of the Delta table. The
// kind consists of lower-case letters.
func ManifestFile(id, version int64, kind string) string {
	return fmt.Sprintf("%s%s.%d.avro", SnapshotPrefix(id), kind, version)
}

// PinnedPrefix returns the beginning of the names of all pinned exports of a version. Older versions sort first.
func PinnedPrefix(version int64) string { return fmt.Sprintf("%s%020d-", PinnedFolder, version) }

// PinnedManifestFile is like ManifestFile for a pinned export.
func PinnedManifestFile(id, version int64, kind string) string {
	return fmt.Sprintf("%s%d-%s.avro", PinnedPrefix(version), id, kind)
}

// PinnedMetadataFile returns the name of the metadata file of a pinned export.
func PinnedMetadataFile(id, version int64) string {
	return fmt.Sprintf("%s%d%s", PinnedPrefix(version), id, metadataSuffix)
}

// IsMetadata reports whether a name is that of a metadata file, pinned or not.
func IsMetadata(name string) bool { return strings.HasSuffix(name, metadataSuffix) }

var foreignIceberg = regexp.MustCompile(`^(metadata/|` + IcebergFolder + `metadata/(\d|.*[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}))`)

// IsForeignIceberg reports whether a name is that of Iceberg metadata which another program, such as UniForm or XTable, has written below
// a table. Unlike ours, such files are in metadata/, or have a leading number or a UUID in their names.
func IsForeignIceberg(name string) bool {
	return foreignIceberg.MatchString(name) && !strings.HasSuffix(name, ".parquet")
}

var withVersion = regexp.MustCompile(`^(?:(?:` + PinnedFolder + `|` + PublishedFolder + `\w+/)(\d+)-.*|` +
	IcebergFolder + `metadata/snap-\d+-[a-z]+\.(\d+)\.avro)$`)

// ExportedVersion returns the newest version of the Delta table that a metadata file or manifest can show. ok is false for all other
// files, and for the manifests of releases whose names did not contain the version.
func ExportedVersion(name string) (version int64, ok bool) {
	if n := MetadataNumber(name); n > 0 {
		return n - 1, true
	}
	match := withVersion.FindStringSubmatch(name)
	if match == nil {
		return 0, false
	}
	version, err := strconv.ParseInt(match[1]+match[2], 10, 64)
	return version, err == nil
}

// DeletesPrefix returns the beginning of the names of the delete files for one deletion vector of a data file.
func DeletesPrefix(dataPath, vectorID string) string {
	return DeletesFolder + hash(dataPath+"\x00"+vectorID, 16) + "-"
}

// DeleteFile returns the name of the delete file for a vector. It holds the URL of the data file, so a moved table needs another one.
func DeleteFile(dataPath, vectorID, dataURL string) string {
	return DeletesPrefix(dataPath, vectorID) + hash(dataURL, 8) + ".parquet"
}

// IcebergPrefix returns the SnapshotPrefix or DeletesPrefix of a file's name.
func IcebergPrefix(name string) string { return name[:strings.LastIndexByte(name, '-')+1] }
