package cdf

import (
	"context"
	"fmt"
	"iter"

	"github.com/apache/arrow/go/v17/arrow"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
)

// Folder is the folder of change files in the table's folder. VACUUM includes it.
const Folder = "_change_data"

// WriteFile writes changed rows to a new file and returns the action for it. The records have the columns of sc, which
// are the table's columns without partition columns, followed by _change_type with the constants of this package. name
// is relative to Folder.
//
// If a commit has such an action, its change files must contain all of its changes, inserts included: readers ignore
// everything else.
func WriteFile(ctx context.Context, s *delta.Snapshot, name string, sc schema.Schema, recs iter.Seq2[arrow.Record, error],
	o rows.WriteOptions) (delta.AddCDC, error) {
	fields, err := rows.FileSchema(s, sc)
	if err != nil {
		return delta.AddCDC{}, err
	}

	// Old values may violate the table's current rules, so nullability is not checked.
	for i := range fields.Fields {
		fields.Fields[i].Nullable = true
	}

	fields.Fields = append(fields.Fields, typeField)
	path := Folder + "/" + name
	size, _, err := rows.WriteRaw(ctx, s, path, fields, recs, o)
	if err != nil {
		return delta.AddCDC{}, fmt.Errorf("write change file %s of table %s: %w", path, s.Table().URL(), err)
	}
	return delta.AddCDC{Path: rows.EncodePath(path), PartitionValues: o.Partition, Size: size, Tags: o.Tags}, nil
}
