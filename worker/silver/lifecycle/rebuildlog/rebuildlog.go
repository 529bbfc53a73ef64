// Package rebuildlog has what the rebuilds of a silver table store in its Delta log, so that none of them loses a row unnoticed.
//
// The names of the properties and txns contain the version of their format. The commit that replaces a table replaces these properties too.
package rebuildlog

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"strings"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/tableio"
)

// A rebuild may copy rows of the old table into its replacement. Most progress keys have the merged version of a bronze table, but these
// describe the copy.

// These progress keys of a replacement count what has become of the old rows. They are committed with the position of the copy, so a
// restart counts no row twice (D1). The Merger moves the first two, and package storedrows the others.
const (
	CopiedKey       = lakeformat.ProgressCopyKept
	RepeatsKey      = lakeformat.ProgressCopyRepeated
	InBronzeKey     = lakeformat.ProgressCopyInBronze
	FilteredKey     = lakeformat.ProgressCopyFiltered
	ExpiredKey      = lakeformat.ProgressCopyExpired
	NewRetentionKey = lakeformat.ProgressCopyNewRetention
	MissingKey      = lakeformat.ProgressCopyMissing
)

// These progress keys of a replacement have the versions of the old table between which it copies the new files (storedrows.Increment).
const (
	SinceKey = lakeformat.ProgressCopySince
	UntilKey = lakeformat.ProgressCopyUntil
)

// Properties are those of a table.
type Properties map[string]string

// Of returns the properties of a version, which the caller must not change.
func Of(s *delta.Snapshot) Properties { return s.Metadata.Configuration }

// get decodes a property, and reports whether it exists and is valid.
func (p Properties) get(name string, into any) bool {
	return json.Unmarshal([]byte(p[name]), into) == nil
}

func (p Properties) set(name string, value any) {
	text, _ := json.Marshal(value) // plain data cannot fail
	p[name] = string(text)
}

// Edit commits what edit changes in the properties of a table's newest version.
func Edit(ctx context.Context, t *delta.Table, edit func(Properties)) error {
	_, err := tableio.Update(ctx, t, func(s *delta.Snapshot, c *delta.Commit) (bool, error) {
		metadata := s.Metadata.Clone()
		edit(metadata.Configuration)

		c.SetMetadata(metadata)
		c.Rearrange() // so that it does not lose to appends
		c.Info(delta.CommitInfo{Operation: "SET TBLPROPERTIES"})
		return !maps.Equal(metadata.Configuration, s.Metadata.Configuration), nil
	})
	if err != nil {
		return fmt.Errorf("change the properties of %s: %w", t.URL(), err)
	}
	return nil
}

// HasCopiedRows reports whether the batches of a progress key contain stored rows, and not the changes of records.
func HasCopiedRows(progressKey string) bool {
	return progressKey == lakeformat.ProgressCopyPosition || strings.HasPrefix(progressKey, lakeformat.ProgressRegained)
}
