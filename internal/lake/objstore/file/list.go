package file

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"sluice.io/sluice/internal/lake/objstore"
)

// List returns the objects with this prefix that come after after, in the byte order of their keys, like an object
// store.
func (b *Bucket) List(ctx context.Context, prefix, after string) iter.Seq2[objstore.Info, error] {
	return func(yield func(objstore.Info, error) bool) {
		// Only the folder part of the prefix selects a folder.
		dir := ""
		if i := strings.LastIndexByte(prefix, '/'); i >= 0 {
			dir = prefix[:i+1]
		}

		for seg := range strings.SplitSeq(strings.TrimSuffix(dir, "/"), "/") {
			if seg == ".." || seg == "." || (seg == "" && dir != "") {
				yield(objstore.Info{}, fmt.Errorf("list %q: not a prefix of keys", prefix))
				return
			}
		}

		l := lister{b: b, ctx: ctx, prefix: prefix, after: after, yield: yield}
		l.skim, l.skims = objstore.SkimOf(ctx)
		l.walk(dir)
	}
}

type lister struct {
	b             *Bucket
	ctx           context.Context
	prefix, after string
	yield         func(objstore.Info, error) bool
	skim          objstore.Skim
	skims         bool
}

// walk lists the folder dir, which is "" or ends in a slash, and reports whether to continue.
func (l *lister) walk(dir string) bool {
	if err := l.ctx.Err(); err != nil {
		l.yield(objstore.Info{}, fmt.Errorf("list %s: %w", l.prefix, err))
		return false
	}

	path := filepath.Join(l.b.root, filepath.FromSlash(dir))
	items, err := l.items(dir, path)
	if err != nil {
		if errors.Is(err, fs.ErrNotExist) {
			return true
		}
		l.yield(objstore.Info{}, fmt.Errorf("list %s: %w", l.prefix, plain(err)))
		return false
	}

	for i, it := range items {
		if it.dir {
			if !l.walk(it.key) {
				return false
			}
			continue
		}

		if i&255 == 255 {
			if err := l.ctx.Err(); err != nil {
				l.yield(objstore.Info{}, fmt.Errorf("list %s: %w", l.prefix, err))
				return false
			}
		}

		fi, err := os.Stat(filepath.Join(l.b.root, filepath.FromSlash(it.key)))
		if errors.Is(err, fs.ErrNotExist) {
			if l.skims && it.regular { // A cleanup has just removed it, but it also stands for the other objects of its folder.
				if !l.yield(objstore.Info{Key: it.key}, nil) {
					return false
				}
			}
			continue // removed in the meantime, or a dangling link
		}

		if err != nil {
			l.yield(objstore.Info{}, fmt.Errorf("list %s: %w", it.key, plain(err)))
			return false
		}
		if !l.yield(objstore.Info{Key: it.key, Size: fi.Size(), ModTime: fi.ModTime()}, nil) {
			return false
		}
	}

	return true
}

// item is an object or a folder.
type item struct {
	key     string // of a folder: with the slash, which is how its objects sort
	dir     bool
	regular bool // neither a folder nor a link
}

// items returns the wanted items of a folder in order. The log of a table may have a million files, of which only the
// newest are wanted: the others take no memory.
func (l *lister) items(dir, path string) ([]item, error) {
	if l.skims && l.skim.OnlyLeaf {
		if leaf, ok := l.leafOf(dir, path); ok {
			return leaf, nil
		}
	}

	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()

	var items []item
	sampled := false // while skimming: one file has been taken
	for {
		entries, err := f.ReadDir(1024)
		for _, e := range entries {
			if sampled && e.Type().IsRegular() {
				continue
			}
			if it, ok := l.item(dir, path, e); ok {
				items = append(items, it)
				sampled = sampled || (l.skims && e.Type().IsRegular())
			}
		}

		if errors.Is(err, io.EOF) || (sampled && filepath.Base(path) == l.skim.Leaf) {
			slices.SortFunc(items, func(a, b item) int { return strings.Compare(a.key, b.key) })
			return items, nil
		}
		if err != nil {
			return nil, err
		}
	}
}

// leafOf reports whether a folder has a objstore.Skim.Leaf that contains an object, and returns that as its only item, if it is wanted.
func (l *lister) leafOf(dir, path string) (wanted []item, ok bool) {
	leafPath := filepath.Join(path, l.skim.Leaf)
	fi, err := os.Stat(leafPath)
	if err != nil || !fi.IsDir() {
		return nil, false
	}

	unfiltered := lister{skim: objstore.Skim{Leaf: l.skim.Leaf}, skims: true}
	inside, err := unfiltered.items("", leafPath)
	if err != nil || !slices.ContainsFunc(inside, func(it item) bool { return !it.dir }) {
		return nil, false
	}
	if it, ok := l.item(dir, path, fs.FileInfoToDirEntry(fi)); ok {
		wanted = append(wanted, it)
	}
	return wanted, true
}

func (l *lister) item(dir, path string, e os.DirEntry) (it item, ok bool) {
	if strings.HasPrefix(e.Name(), tempPrefix) {
		return it, false
	}
	if after, ok := strings.CutPrefix(l.after, dir); ok && e.Type().IsRegular() && e.Name() <= after {
		return it, false // true for most files of a long log
	}

	it = item{key: dir + e.Name(), dir: e.IsDir(), regular: e.Type().IsRegular()}
	if e.Type()&fs.ModeSymlink != 0 {
		if fi, err := os.Stat(filepath.Join(path, e.Name())); err == nil {
			it.dir = fi.IsDir()
		}
	}
	if !it.dir {
		return it, strings.HasPrefix(it.key, l.prefix) && it.key > l.after
	}
	it.key += "/"

	// Either the prefix or the folder may be longer.
	return it, (strings.HasPrefix(it.key, l.prefix) || strings.HasPrefix(l.prefix, it.key)) &&
		(it.key >= l.after || strings.HasPrefix(l.after, it.key))
}
