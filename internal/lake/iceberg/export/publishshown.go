package export

import (
	"encoding/json"
	"strconv"

	"sluice.io/sluice/internal/lake/consistent"
	"sluice.io/sluice/internal/lake/iceberg/catalog"
)

// Shows reports whether the current snapshot of an entry has a version of a table, or a later one. A platform that compacts the entry
// keeps the rows of the snapshot before.
func Shows(entry *catalog.Entry, version consistent.Table) (bool, error) {
	var r remote
	if err := json.Unmarshal(entry.Metadata, &r); err != nil {
		return false, err
	}

	s := r.current()
	for n := 0; n < len(r.Snapshots) && s != nil && !s.published() && s.Summary["operation"] == "replace"; n++ {
		s = r.snapshot(s.ParentID)
	}
	if s == nil {
		return false, nil
	}

	shown, err := strconv.ParseInt(s.Summary[versionKey], 10, 64)
	return err == nil && s.Summary[catalog.TableProperty] == version.ID && shown >= version.Version, nil
}
