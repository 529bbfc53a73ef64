package delta

import (
	"context"
	"errors"
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"sluice.io/sluice/internal/lake/objstore"
)

const logFolder = "_delta_log"

// SkimLogs returns the context for a listing that only needs to find some object. It keeps a local disk from reading all names of a
// table for that (see objstore.Skim).
func SkimLogs(ctx context.Context) context.Context {
	return objstore.WithSkim(ctx, objstore.Skim{Leaf: logFolder, OnlyLeaf: true})
}

// Find returns the tables whose path begins with prefix, and the local folders that cannot be read. It skips the log of
// each table that it finds instead of listing it, and most of its data files.
func Find(ctx context.Context, b objstore.Bucket, prefix string) (found, closed []string, err error) {
	return find(objstore.WithSkim(ctx, objstore.Skim{Leaf: logFolder}), b, prefix, logFolder+"/~") // '~' follows the names in a log
}

// FindOutermost returns the tables of a bucket that are not in the folder of another one. It lists no files of a table that follow its log,
// so it takes about one request for each table.
func FindOutermost(ctx context.Context, b objstore.Bucket) ([]string, error) {
	found, _, err := find(SkimLogs(ctx), b, "", "\U0010FFFF")
	return slices.DeleteFunc(slices.Clone(found), func(path string) bool {
		for dir := path; strings.Contains(dir, "/"); {
			dir = dir[:strings.LastIndexByte(dir, '/')]
			if _, ok := slices.BinarySearch(found, dir); ok {
				return true
			}
		}
		return path == ""
	}), err
}

// find goes on after the name resume in the folder of each table that it finds.
//
// It only skips to a key in a directory that it is listing. Anything else would depend on the store's order: "orders0" follows "orders/a"
// in both orders, but "orders-eu/a" lies between them in one of them.
func find(ctx context.Context, b objstore.Bucket, prefix, resume string) (found, closed []string, err error) {
	after := ""
	skipped := map[string]bool{} // A listing may repeat keys that follow its start only in the other order. They cause no second skip.
	for {
		skipTo := ""
		var run fileRun
		for info, err := range b.List(ctx, prefix, after) {
			if err != nil {
				folder, ok := closedFolder(b, err)
				if !ok {
					return nil, nil, err
				}

				skipTo = folder + "0" // A local directory is listed in byte order, in which '0' follows '/'.
				if table, isLog := strings.CutSuffix("/"+folder, "/_delta_log"); isLog {
					folder = strings.TrimPrefix(table, "/")
				}
				if !slices.Contains(closed, folder) {
					closed = append(closed, folder)
				}
				break
			}

			next := ""
			if i := strings.Index("/"+info.Key, "/"+logFolder+"/"); i >= 0 {
				found = append(found, strings.TrimSuffix(info.Key[:i], "/"))
				next = info.Key[:i] + resume
			} else {
				next = run.add(info.Key)
			}

			if next != "" && !skipped[next] {
				skipped[next] = true
				skipTo = next
				break
			}
		}

		if skipTo == "" {
			slices.Sort(found)
			return slices.Compact(found), closed, nil
		}
		after = skipTo
	}
}

// dataFileName matches the keys of data files and deletion vectors, which continue with a number or a hash after a common stem.
var dataFileName = regexp.MustCompile(`^((?:.*/)?(?:[a-z]+-|deletion_vector_))[0-9a-f]{5}[^/]*\.(?:parquet|bin)$`)

// longRun is the number of data files with the same stem after which the others are skipped. It is one page of a listing.
const longRun = 1000

// fileRun counts consecutive data files of a listing that have the same stem, such as "orders/part-". A table has several for each commit.
type fileRun struct {
	stem  string
	files int
}

// add counts a key. If the run is long, it returns the key after which the listing should continue, and otherwise "".
func (r *fileRun) add(key string) string {
	m := dataFileName.FindStringSubmatch(key)
	if m == nil {
		return ""
	}
	if m[1] != r.stem {
		*r = fileRun{stem: m[1]}
	}

	r.files++
	if r.files < longRun {
		return ""
	}
	return r.stem + "g" // It follows all hexadecimal digits.
}

// closedFolder returns the folder below the top one that ended a listing because the user may not read it.
func closedFolder(b objstore.Bucket, err error) (string, bool) {
	var at *fs.PathError
	root, local := strings.CutPrefix(b.URL(), "file://")
	if !local || !errors.As(err, &at) || !errors.Is(err, fs.ErrPermission) {
		return "", false
	}

	folder := at.Path
	if at.Op != "open" { // the folder can be listed, but its files cannot be examined
		folder = filepath.Dir(folder)
	}
	rel, relErr := filepath.Rel(filepath.FromSlash(root), folder)
	if relErr != nil || !filepath.IsLocal(rel) || rel == "." {
		return "", false
	}
	return filepath.ToSlash(rel), true
}
