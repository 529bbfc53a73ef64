package sql

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/sql/syntax"
	"sluice.io/sluice/internal/text/usertime"
)

// Catalog resolves the names of tables in queries.
type Catalog interface {
	// Table returns the table with a name, given as the parts between the dots.
	Table(ctx context.Context, name []string) (*delta.Table, error)
}

// Path returns the path in a lake of the table with a name: silver.orders and silver."shop.public.orders" are in the
// folder silver.
func Path(name []string) string {
	if len(name) == 1 {
		return strings.Trim(name[0], "/")
	}
	return strings.Trim(name[0], "/") + "/" + strings.Join(name[1:], ".")
}

// Lake is a Catalog of the tables below a bucket's root.
type Lake struct {
	Bucket objstore.Bucket
	// Root is the folder of the lake in the bucket with a trailing slash, or "" if the lake is the whole bucket.
	Root string
}

// ErrName is wrapped if a name cannot be the name of a table.
var ErrName = errors.New("no table of the lake can have this name")

// lakePath is Path for names from outside.
func lakePath(name []string) (string, error) {
	p := Path(name)
	for part := range strings.SplitSeq(p, "/") {
		if part == "" || part == "." || part == ".." {
			return "", fmt.Errorf("%w: %q. A name is the folder and the table, as in silver.\"shop.public.orders\"", ErrName, p)
		}
	}
	return p, nil
}

// Table implements Catalog.
func (l Lake) Table(ctx context.Context, name []string) (*delta.Table, error) {
	p, err := lakePath(name)
	if err != nil {
		return nil, err
	}
	t, err := delta.Open(ctx, l.Bucket, l.Root+p)
	if errors.Is(err, delta.ErrNotTable) {
		return nil, fmt.Errorf("the lake has no table %s (SHOW TABLES lists the tables): %w", p, err)
	}
	return t, err
}

// open returns the version of a table that a query asks for.
func open(ctx context.Context, c Catalog, text string, src *syntax.Source, loaded []*delta.Snapshot) (*delta.Snapshot, error) {
	s, err := openOnce(ctx, c, text, src, loaded)
	if errors.Is(err, delta.ErrReplaced) { // the catalog has remembered a table that is gone, and knows that now
		return openOnce(ctx, c, text, src, loaded)
	}
	return s, err
}

func openOnce(ctx context.Context, c Catalog, text string, src *syntax.Source, loaded []*delta.Snapshot) (*delta.Snapshot, error) {
	fail := func(err error) error {
		if ctx.Err() != nil {
			return err
		}
		return &SourceError{syntax.Errorf(text, src.Place(), "%s", err), err}
	}

	t, err := c.Table(ctx, src.Parts)
	if err != nil {
		return nil, fail(err)
	}

	s, err := t.Snapshot(ctx) // also for an older version, whose files are cached only if the newest one has them
	switch {
	case errors.Is(err, delta.ErrReplaced):
	case src.Version >= 0:
		s, err = snapshotAt(ctx, t, src.Version, loaded)
	case src.Time != "":
		at, invalid := usertime.Parse(src.Time)
		if us, ok := columnar.ParseTimestamp(src.Time, true); ok { // SQL's timestamps also have years beyond 9999.
			at = time.UnixMicro(us)
		} else if invalid != nil {
			return nil, syntax.Errorf(text, src.Place(), "AS OF %v. Write a version without quotes", invalid)
		}
		s, err = t.SnapshotAsOf(ctx, at.UTC())
	}

	if err != nil {
		return nil, fail(delta.ExplainExpiry(ctx, err))
	}
	return s, nil
}

// snapshotAt returns a version of a table, preferably one that is loaded.
func snapshotAt(ctx context.Context, t *delta.Table, version int64, loaded []*delta.Snapshot) (*delta.Snapshot, error) {
	for _, s := range loaded {
		if s.Version == version && s.Table().URL() == t.URL() && s.Metadata.ID == t.Cached().Metadata.ID {
			return s, nil
		}
	}
	return t.SnapshotAt(ctx, version)
}

// SourceError is an error about a table that a query names.
type SourceError struct {
	At  *syntax.Error
	Err error
}

// Error implements error.
func (e *SourceError) Error() string { return e.At.Error() }

// Unwrap returns the cause.
func (e *SourceError) Unwrap() error { return e.Err }
