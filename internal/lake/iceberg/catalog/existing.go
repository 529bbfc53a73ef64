package catalog

import (
	"context"
	"net/http"
	"net/url"

	"sluice.io/sluice/internal/lakeformat"
)

// Existing returns the full names of those tables that have an entry in a catalog of any kind. With an error, it returns those that it
// has found so far.
func Existing(ctx context.Context, c Config, names []lakeformat.CatalogName) (found []string, _ error) {
	has, err := finderOf(c)
	if err != nil {
		return nil, err
	}

	for _, name := range names {
		exists, err := has(ctx, name)
		if err != nil {
			return found, err
		}
		if exists {
			found = append(found, c.Prefix+name.Namespace+"."+name.Table)
		}
	}

	return found, nil
}

func finderOf(c Config) (func(context.Context, lakeformat.CatalogName) (bool, error), error) {
	if !c.IsIceberg() {
		client, err := Open(c)
		return func(ctx context.Context, name lakeformat.CatalogName) (bool, error) { return client.Has(ctx, name) }, err
	}

	client, err := OpenIceberg(c, noFiles{})
	return func(ctx context.Context, name lakeformat.CatalogName) (bool, error) {
		entry, err := client.Load(ctx, Identifier{Namespace: []string{c.Prefix + name.Namespace}, Name: name.Table})
		return entry != nil, err
	}, err
}

// noFiles serves a client that does not need the metadata of entries, and writes nothing.
type noFiles struct{ Files }

// Read implements Files.
func (noFiles) Read(context.Context, string) ([]byte, error) { return nil, nil }

// Has implements Catalog.
func (g *glue) Has(ctx context.Context, name lakeformat.CatalogName) (bool, error) {
	e, err := g.get(ctx, g.prefix+name.Namespace, name.Table)
	return e != nil, err
}

// Has implements Catalog.
func (u *unity) Has(ctx context.Context, name lakeformat.CatalogName) (bool, error) {
	err := u.call(ctx, http.MethodGet, "/tables/"+url.PathEscape(u.catalog+"."+u.prefix+name.Namespace+"."+name.Table), nil, nil)
	if isMissing(err) {
		return false, nil
	}
	return err == nil, err
}
