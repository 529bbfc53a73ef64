package sql

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/sql/syntax"
	"sluice.io/sluice/internal/text/spelling"
)

// ShortNames returns all names of the table at a path. For silver/shop.public.orders they include orders, public.orders and silver.orders,
// and silver.shop_public_orders for tools that split names at dots.
func ShortNames(path string) []string {
	names := []string{path}
	folder, rest, ok := strings.Cut(path, "/")
	if ok {
		names = append(names, folder+"."+strings.ReplaceAll(rest, ".", "_"))
	}

	for ok {
		names = append(names, rest, folder+"/"+rest, folder+"."+rest)
		at := strings.IndexAny(rest, "./")
		rest, ok = rest[at+1:], at >= 0
	}

	return names
}

// Names is a Catalog whose tables also answer to their ShortNames, in upper or lower case. A table's whole name takes precedence.
type Names struct {
	// Catalog opens tables by their whole names.
	Catalog Catalog
	// Tables returns the paths of the lake's tables. If it is nil, only whole names work.
	Tables func(context.Context) ([]string, error)
	// Readable reports whether the caller may read a table. Names ignores the others, and never mentions them. If it is nil, all count.
	Readable func(path string) bool
	// Preferred has the paths of the tables that a name stands for if it fits others as well.
	Preferred []string
	// Whole allows only whole names, in any case and with _ for the dots after the folder.
	Whole bool
}

// AmbiguousError is the error for a short name that fits several tables. It wraps ErrName.
type AmbiguousError struct {
	Name  string
	Paths []string
}

// Error implements error.
func (e *AmbiguousError) Error() string {
	const most = 8
	var names []string
	for _, path := range e.Paths[:min(len(e.Paths), most)] {
		names = append(names, NameOf(path))
	}
	return fmt.Sprintf("the name %s matches %d tables; specify one in full, such as %s", e.Name, len(e.Paths), strings.Join(names, " or "))
}

// Unwrap returns ErrName.
func (e *AmbiguousError) Unwrap() error { return ErrName }

// Table implements Catalog.
func (n Names) Table(ctx context.Context, name []string) (*delta.Table, error) {
	t, missing := n.Catalog.Table(ctx, name)
	if !n.mayBeShort(name, missing) {
		return t, missing
	}
	paths, err := n.Tables(ctx)
	if err != nil {
		return nil, missing
	}

	path, err := n.Resolve(name, paths)
	if path != "" {
		t, err = n.Catalog.Table(ctx, strings.SplitN(path, "/", 2))
	}

	switch {
	case t != nil:
		return t, nil
	case n.Whole: // only the Catalog may know who may read what, so the error must not tell that there is such a table
		return nil, missing
	case err != nil:
		return nil, err
	}

	meant := n.nearest(name, paths)
	if meant == "" || meant == Path(name) || !errors.Is(missing, delta.ErrNotTable) {
		return nil, missing
	}
	return nil, fmt.Errorf("the lake has no table %s (did you mean %s?): %w", Path(name), NameOf(meant), delta.ErrNotTable)
}

// mayBeShort reports whether the error of opening a name shows that it is not the whole name of a table that the caller may read. A store
// that fails shows no such thing.
func (n Names) mayBeShort(name []string, err error) bool {
	return err != nil && n.Tables != nil && (errors.Is(err, delta.ErrNotTable) || !n.readable(Path(name)))
}

func (n Names) readable(path string) bool { return n.Readable == nil || n.Readable(path) }

// Resolve returns the path that a short name stands for, or "" if it fits none. The error is an *AmbiguousError.
func (n Names) Resolve(name, paths []string) (string, error) {
	if slices.Contains(paths, Path(name)) {
		return "", nil // a whole name never stands for another table, even if the caller may not read its own
	}

	text := strings.Join(name, ".")
	isWhole := func(path string) bool {
		return strings.EqualFold(path, Path(name)) || strings.EqualFold(strings.ReplaceAll(path, ".", "_"), Path(name))
	}
	var found []string
	for _, path := range paths {
		if isBronze(path) && !isBronze(text) && !slices.Contains(n.Preferred, path) {
			continue
		}
		fits := isWhole(path) || (!n.Whole && hasName(ShortNames(path), text))
		if fits && n.readable(path) {
			found = append(found, path)
		}
	}

	found = narrow(found, isWhole)
	found = narrow(found, func(path string) bool { return slices.Contains(n.Preferred, path) })
	found = narrow(found, func(path string) bool { return slices.Contains(ShortNames(path), text) })
	switch len(found) {
	case 0:
		return "", nil
	case 1:
		return found[0], nil
	}

	slices.Sort(found)
	return "", &AmbiguousError{Name: text, Paths: found}
}

// isBronze reports whether a path or a name begins with the folder bronze. Only such a name stands for a bronze table. Otherwise orders
// would mean the change events until the silver table is created, and a gold table would keep that meaning.
func isBronze(name string) bool {
	name = strings.ToLower(name)
	return strings.HasPrefix(name, "bronze/") || strings.HasPrefix(name, "bronze.")
}

// narrow returns the paths that are better than the others, or all of them if none is.
func narrow(paths []string, better func(string) bool) []string {
	if !slices.ContainsFunc(paths, better) {
		return paths
	}
	return slices.DeleteFunc(paths, func(path string) bool { return !better(path) })
}

// nearest returns the path of a readable table with a similar name, or "".
func (n Names) nearest(name, paths []string) string {
	const mostEdits = 2
	text := strings.Join(name, ".")
	var names []string
	for _, path := range paths {
		names = append(names, ShortNames(path)...)
	}

	meant := spelling.Nearest(text, names, min(mostEdits, len(text)/3))
	if meant == "" {
		return ""
	}
	path, _ := n.Resolve([]string{meant}, paths) // an ambiguous name is no help
	return path
}

// Qualify returns a query with the whole name of each table in the place of its short name, for storing it. A name that fits no table
// stays, since that table may appear later. So does a text that is not a query.
func (n Names) Qualify(ctx context.Context, text string) (string, error) {
	return syntax.RenameTables(text, func(name []string) (string, error) {
		_, missing := n.Catalog.Table(ctx, name)
		if !n.mayBeShort(name, missing) {
			return "", nil
		}
		paths, err := n.Tables(ctx)
		if err != nil {
			return "", nil //nolint:nilerr // The name is then taken as a whole one, and validation warns that there is no such table.
		}

		path, err := n.Resolve(name, paths)
		if path == "" {
			return "", err
		}
		return NameOf(path), nil
	})
}
