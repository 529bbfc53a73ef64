package admin

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/worker/silver/table"
	"sluice.io/sluice/worker/silver/table/progress"
)

// Writers returns the connectors that have merged into a silver table. It returns an error for any other table, since only
// silver tables can be rebuilt from bronze.
func Writers(s *delta.Snapshot) ([]string, error) {
	if _, ok := s.Property(table.PropKeys); !ok {
		return nil, errors.New("this is not a Sluice silver table; only those can be rebuilt from bronze")
	}
	return progress.Writers(s), nil
}

// HasKeys returns an error if the table lacks a column of silver.keys. Its events then lack the column too, and would all
// become dead letters. An empty table proves nothing about its events and always passes.
func HasKeys(s *delta.Snapshot, keys string) error {
	if n, _ := s.NumRecords(); n == 0 {
		return nil
	}

	for name := range strings.SplitSeq(keys, ",") {
		name = strings.TrimSpace(name)
		has := func(f schema.Field) bool { return strings.EqualFold(columnar.SourceName(&f), name) }
		if name != "" && !slices.ContainsFunc(s.Schema().Fields, has) {
			return fmt.Errorf("silver.keys is %s, and the table has no column %q: the events that it was merged from do not have it, and would be "+
				"dead letters; correct silver.keys, or follow the reason of the dead letters", keys, name)
		}
	}

	return nil
}
