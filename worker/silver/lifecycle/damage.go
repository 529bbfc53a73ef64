package lifecycle

import (
	"errors"
	"slices"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/worker/silver/table/mergestate"
)

// This file distinguishes a table that is missing or damaged from one that cannot be reached at the moment.

// IsDamage reports whether an error from reading a silver table or its state is caused by what the lake contains. Waiting does not help
// then.
func IsDamage(err error) bool {
	_, isCorrupt := errors.AsType[*delta.CorruptError](err)
	lasting := []error{delta.ErrNotTable, delta.ErrGap, delta.ErrUnsupported, objstore.ErrNotFound, mergestate.ErrFormat}
	return isCorrupt || slices.ContainsFunc(lasting, func(target error) bool { return errors.Is(err, target) })
}
