package controlplane

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/sys/guard"
	"sluice.io/sluice/worker/silver/admin"
)

// This file deletes the objects of a table. It does not know who uses the table.

const (
	logDirectory = "_delta_log/"
	// parallelDeletes limits the requests in flight.
	parallelDeletes = 16
)

// tableDirectory is the directory of a table, whose log may be damaged.
type tableDirectory struct {
	Lake objstore.Bucket
	Path string
	// Kept has the paths of other tables below that directory. Survey adds those that have a log.
	Kept []string
}

// HasLog reports whether a directory has any part of a log.
func HasLog(ctx context.Context, lake objstore.Bucket, dir string) (bool, error) {
	for _, err := range lake.List(ctx, dir+"/"+logDirectory, "") {
		return err == nil, err
	}
	return false, nil
}

// dropOwner returns the path of the table that keeps files in a directory which looks like a table of its own, or "". A rebuilt table does,
// and one without bronze.
func dropOwner(ctx context.Context, lake objstore.Bucket, dir string) (string, error) {
	if owner, _ := lakeformat.OwnerOfOffsets(dir); owner != "" {
		if exists, err := HasLog(ctx, lake, owner); exists || err != nil {
			return owner, err
		}
	}

	for ; strings.Contains(dir, "/"); dir = path.Dir(dir) {
		if _, isRebuild := lakeformat.RebuildID(path.Base(dir)); !isRebuild {
			continue
		}
		if exists, err := HasLog(ctx, lake, path.Dir(dir)); exists || err != nil {
			return path.Dir(dir), err
		}
	}
	return "", nil
}

// Survey finds the tables below the directory, and returns the number and the size of the table's own objects.
func (t *tableDirectory) Survey(ctx context.Context) (objects int, bytes int64, err error) {
	for o, err := range t.Lake.List(ctx, t.Path+"/", "") {
		if err != nil {
			return 0, 0, err
		}
		dir, _, inLog := strings.Cut(o.Key[len(t.Path):], "/"+logDirectory)
		if inLog && dir != "" && !isBeside(dir[1:]) && !t.keeps(o.Key) {
			t.Kept = append(t.Kept, t.Path+dir)
		}
	}

	slices.Sort(t.Kept)
	t.Kept = slices.Compact(t.Kept)

	for o, err := range t.Lake.List(ctx, t.Path+"/", "") {
		if err != nil {
			return 0, 0, err
		}
		if !t.keeps(o.Key) {
			objects++
			bytes += o.Size
		}
	}

	return objects, bytes, nil
}

// isBeside reports whether a subdirectory with a log is a rebuild, a preview or the offsets of the table, which go with it.
func isBeside(dir string) bool {
	_, isRebuild := lakeformat.RebuildID(dir)
	return isRebuild || admin.IsPreview(dir) || strings.HasPrefix(dir, lakeformat.Offsets)
}

func (t *tableDirectory) keeps(key string) bool {
	return slices.ContainsFunc(t.Kept, func(dir string) bool { return strings.HasPrefix(key, dir+"/") })
}

// Delete deletes the table's own objects, after Survey. The log goes last, so that a drop which was interrupted can be repeated, and so
// that no new table in this place finds the state or the index of the old one.
func (t *tableDirectory) Delete(ctx context.Context) error {
	log := t.Path + "/" + logDirectory
	if err := t.deleteAll(ctx, t.Path+"/", func(key string) bool { return t.keeps(key) || strings.HasPrefix(key, log) }); err != nil {
		return err
	}
	if err := t.deleteAll(ctx, log, t.keeps); err != nil {
		return err
	}
	t.removeDirectories()
	return nil
}

func (t *tableDirectory) deleteAll(ctx context.Context, prefix string, except func(key string) bool) error {
	deletes, deleting := guard.WithContext(ctx)
	deletes.SetLimit(parallelDeletes)
	var listing error
	for o, err := range t.Lake.List(deleting, prefix, "") {
		if err != nil {
			listing = fmt.Errorf("list %s: %w", prefix, err)
			break
		}
		if !except(o.Key) {
			deletes.Go(func() error { return t.Lake.Delete(deleting, o.Key) })
		}
	}

	if err := deletes.Wait(); err != nil {
		return err
	}
	return listing
}

// removeDirectories removes the empty directories that the table leaves in a local lake. They do no harm, so it ignores errors.
func (t *tableDirectory) removeDirectories() {
	root, local := strings.CutPrefix(t.Lake.URL(), "file://")
	if !local {
		return
	}

	var dirs []string
	_ = fs.WalkDir(os.DirFS(root), t.Path, func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil || !entry.IsDir():
			return nil
		case t.keeps(name + "/"):
			return fs.SkipDir
		}
		dirs = append(dirs, filepath.Join(root, name))
		return nil
	})

	for _, dir := range slices.Backward(dirs) {
		if info, err := os.Lstat(dir); err == nil && info.IsDir() { // a link to a directory would be removed although that is not empty
			_ = os.Remove(dir)
		}
	}
}
