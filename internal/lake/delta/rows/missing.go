package rows

import (
	"context"
	"errors"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
)

type missingKey struct{}

// OnMissing returns a context whose readers call report when a data file or its deletion vector does not exist. file is the data file's
// path in the log. It may belong to an old version, whose files vacuum is free to delete. report must be safe for concurrent use, and must
// not wait.
func OnMissing(ctx context.Context, report func(t *delta.Table, file string)) context.Context {
	return context.WithValue(ctx, missingKey{}, report)
}

// noteMissing returns the error of reading a file. If that says that an object does not exist, it calls the function of OnMissing.
func noteMissing(ctx context.Context, t *delta.Table, a *delta.Add, err error) error {
	if !errors.Is(err, objstore.ErrNotFound) {
		return err
	}
	if report, ok := ctx.Value(missingKey{}).(func(*delta.Table, string)); ok {
		report(t, a.Path)
	}
	return err
}
