package indexcache

import (
	"context"
	"os"
	"time"

	"sluice.io/sluice/worker/silver/known"
)

// Unfinished ends the name of Index.File while an earlier release writes it.
const Unfinished = ".new"

// Save does nothing.
//
// Deprecated: The owner of a large table keeps its index in the lake, where the next process finds it.
func (k *Index) Save(context.Context) error { return nil }

// Postpone does nothing.
//
// Deprecated: See Save.
func (k *Index) Postpone(time.Time) {}

// SaveIfDue does nothing, and returns false.
//
// Deprecated: See Save.
func (k *Index) SaveIfDue(context.Context, *known.Table, *Basis, func() time.Time) bool { return false }

// Remove deletes File. k may be nil.
//
// Deprecated: See Save.
func (k *Index) Remove() {
	if k != nil && k.File != "" {
		_ = os.Remove(k.File) // Nothing reads it.
	}
}
