package catalog

import (
	"context"
	"reflect"
	"time"

	"sluice.io/sluice/internal/lakeformat"
)

// recheckAfter is how long an entry is trusted. An entry that somebody deletes or changes in the catalog is restored after this time.
const recheckAfter = time.Hour

// cached is a Catalog that is not asked again for a table that it has just registered, unless the table changes.
type cached struct {
	Catalog
	registered map[lakeformat.CatalogName]Table
	// since is the time at which registered was last emptied.
	since time.Time
}

func withCache(c Catalog) *cached {
	return &cached{Catalog: c, registered: map[lakeformat.CatalogName]Table{}}
}

// Register implements Catalog.
func (c *cached) Register(ctx context.Context, t Table) error {
	if time.Since(c.since) >= recheckAfter {
		clear(c.registered)
		c.since = time.Now()
	}
	if reflect.DeepEqual(c.registered[t.Name], t) {
		return nil
	}

	delete(c.registered, t.Name)
	if err := c.Catalog.Register(ctx, t); err != nil {
		return err
	}
	c.registered[t.Name] = t
	return nil
}
