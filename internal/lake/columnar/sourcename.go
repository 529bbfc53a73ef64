package columnar

import (
	"encoding/json"
	"strings"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lakeformat"
)

// PhysicalPrefix starts generated physical column names, as it does in Spark and the Delta kernels.
const PhysicalPrefix = "col-"

// SourceName returns the source name of a column or struct member. Renaming the column in the table does not change it: it is
// the name under lakeformat.ColumnName, or else the physical name of a column that predates column mapping.
func SourceName(f *schema.Field) string {
	if name, ok := MetadataText(f.Metadata[lakeformat.ColumnName]); ok {
		return name
	}

	physical, ok := MetadataText(f.Metadata[KeyPhysicalName])
	switch {
	case !ok:
		return lakeformat.UnescapeColumn(f.Name)
	case strings.HasPrefix(physical, PhysicalPrefix) && len(physical) == len(PhysicalPrefix)+36:
		return f.Name // added by another writer
	}

	return lakeformat.UnescapeColumn(physical)
}

// MetadataText decodes a string value of field metadata.
func MetadataText(raw json.RawMessage) (string, bool) {
	if n := len(raw); n >= 2 && raw[0] == '"' && raw[n-1] == '"' && !strings.Contains(string(raw), `\`) {
		return string(raw[1 : n-1]), true
	}
	var s string
	ok := raw != nil && json.Unmarshal(raw, &s) == nil
	return s, ok
}
