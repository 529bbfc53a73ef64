// Package lakeformat has the names of what is in a lake: Sluice's own objects, the properties, txns and tags in the metadata of tables,
// tables in catalogs, and the files for readers of Iceberg.
package lakeformat

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strings"
)

// CatalogName is the name of a table, the same in all catalogs. Both parts have only the characters a-z, 0-9 and _.
type CatalogName struct{ Namespace, Table string }

// String returns the name as SQL has it.
func (n CatalogName) String() string { return n.Namespace + "." + n.Table }

// CatalogNameOf returns the name of the table at a path, unless another table has it. The namespace is the first folder.
func CatalogNameOf(path string) CatalogName {
	folder, rest, ok := strings.Cut(path, "/")
	if !ok {
		folder, rest = "default", path
	}
	return CatalogName{plain(folder), plain(rest)}
}

func plain(s string) string {
	return strings.Map(func(r rune) rune {
		if (r >= 'a' && r <= 'z') || (r >= '0' && r <= '9') {
			return r
		}
		return '_'
	}, strings.ToLower(s))
}

// AssignCatalogNames returns the paths of tables by their names. If several paths have one name, the oldest table keeps it, and the others
// get a hash of their path appended. created returns when a table was made, and is called only for those.
func AssignCatalogNames(paths []string, created func(path string) (int64, error)) (map[CatalogName]string, error) {
	rivals := map[CatalogName][]string{}
	for _, p := range WithoutOffsets(paths) {
		rivals[CatalogNameOf(p)] = append(rivals[CatalogNameOf(p)], p)
	}

	out := make(map[CatalogName]string, len(paths))
	for name, list := range rivals {
		if len(list) > 1 {
			at := map[string]int64{}
			for _, p := range list {
				var err error
				at[p], err = created(p)
				if err != nil {
					return nil, err
				}
			}
			slices.SortFunc(list, func(a, b string) int { return cmp.Or(cmp.Compare(at[a], at[b]), cmp.Compare(a, b)) })
		}

		out[name] = list[0]
		for _, p := range list[1:] {
			out[CatalogName{name.Namespace, name.Table + "_" + hash(p, 4)}] = p
		}
	}

	return out, nil
}

// hash returns the first n bytes of a hash of text, in hexadecimal.
func hash(text string, n int) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:n])
}
