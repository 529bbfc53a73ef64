package rows

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/parquet"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/lakeformat/sortorder"
)

// FileOptions returns the options that the properties of a table give a file with some columns: compression, encodings and statistics.
// A value that another engine has set and that cannot be honored leaves the default, so that it does not stop the table's writer.
func FileOptions(s *delta.Snapshot, columns schema.Schema) (columnar.WriterOptions, error) {
	mapping, err := MappingOf(s.Metadata)
	if err != nil {
		return columnar.WriterOptions{}, err
	}
	w := columnar.WriterOptions{Mapping: mapping, NoPacking: s.PlainIntegers(), StatsNever: s.Metadata.PartitionColumns}
	codec := strings.ToLower(s.Metadata.Configuration[delta.PropCompressionCodec])
	if _, err := parquet.ParseCodec(codec); err == nil {
		w.Compression = codec
	}

	if n, err := strconv.Atoi(s.Metadata.Configuration[delta.PropStatsColumns]); err == nil {
		w.StatsColumns = n
		if n == 0 {
			w.StatsNames = []string{}
		}
	}

	if v, ok := s.Property(delta.PropStatsColumnNames); ok {
		w.StatsNames = splitNames(v)
	}
	clustering, err := clusteringColumns(s)
	w.StatsAlways = slices.Concat(clustering, keyAndTimeColumns(s, columns, mapping), sortorder.Of(s.Metadata.Configuration).Paths())

	if columns.Index(columnChangeType) < 0 { // Nobody looks up a key in the change data feed.
		w.Keys, _ = keyColumns(s, columns, mapping)
		if isMerged(s) {
			w.SmallPages = smallPages
		}
	}

	return w, err
}

// columnChangeType is the column that only the files of the change data feed have.
const columnChangeType = "_change_type"

// These are the names under which a silver table describes itself. Any writer of such a table needs them, also one that only compacts it.
const (
	propKeys        = lakeformat.PropKeys
	metaSourceName  = lakeformat.ColumnName
	columnEventTime = "_cdc_timestamp"
	columnLoadTime  = "_cdc_loaded_at"
)

// keyAndTimeColumns returns the physical paths of the key and of the times of a row, if the table is a silver table. Queries skip files
// by them, so they always have statistics.
func keyAndTimeColumns(s *delta.Snapshot, columns schema.Schema, mapping columnar.Mapping) (paths [][]string) {
	keys, silver := keyColumns(s, columns, mapping)
	for _, key := range keys {
		paths = append(paths, []string{key})
	}

	for _, name := range []string{columnEventTime, columnLoadTime} {
		if i := columns.Index(name); silver && i >= 0 {
			paths = append(paths, []string{columnar.PhysicalName(&columns.Fields[i], mapping)})
		}
	}
	return paths
}

// keyColumns returns the physical names of the key columns, and reports whether the table is a silver table.
func keyColumns(s *delta.Snapshot, columns schema.Schema, mapping columnar.Mapping) (names []string, silver bool) {
	var keys []string
	if text, ok := s.Property(propKeys); !ok || json.Unmarshal([]byte(text), &keys) != nil {
		return nil, false
	}

	for i := range columns.Fields {
		f := &columns.Fields[i]
		physical := columnar.PhysicalName(f, mapping)
		var source string
		if json.Unmarshal(f.Metadata[metaSourceName], &source) != nil {
			source = lakeformat.UnescapeColumn(physical)
		}
		if slices.Contains(keys, source) {
			names = append(names, physical)
		}
	}

	return names, true
}

// clusteringColumns returns the physical paths of the columns that a table is clustered by, for which files must have
// statistics (PROTOCOL.md, "Clustered Table").
func clusteringColumns(s *delta.Snapshot) ([][]string, error) {
	text, ok := s.Domain("delta.clustering")
	if !ok {
		return nil, nil
	}

	var c struct {
		Columns [][]string `json:"clusteringColumns"`
	}
	if err := json.Unmarshal([]byte(text), &c); err != nil {
		return nil, fmt.Errorf("domain delta.clustering of table %s: %w", s.Table().URL(), err)
	}
	return c.Columns, nil
}

// splitNames splits a comma-separated list of column names, which may be in backticks.
func splitNames(s string) []string {
	out := []string{}
	var b strings.Builder
	quoted := false
	for _, r := range s {
		switch {
		case r == '`':
			quoted = !quoted
		case r == ',' && !quoted:
			out = append(out, strings.TrimSpace(b.String()))
			b.Reset()
		default:
			b.WriteRune(r)
		}
	}

	if b.Len() > 0 {
		out = append(out, strings.TrimSpace(b.String()))
	}
	return out
}
