package sink

import (
	"maps"
	"strings"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/lakeformat/period"
	"sluice.io/sluice/internal/lakeformat/sortorder"
	"sluice.io/sluice/internal/text/spelling"
	"sluice.io/sluice/worker/privacy/hiding"
	"sluice.io/sluice/worker/silver/evolve"
)

// This file lists the columns that properties refer to. Tasks look for them in records and raise column-unknown, and requests look for them
// in the existing tables (unknowncolumns.go).

// ColumnSettings returns the columns that the keys of silver name.
func ColumnSettings(c *config.Sink) map[string][]string {
	settings := map[string][]string{
		"silver.keys":                 c.SilverKeys,
		"silver.sequence.by":          c.SilverSequenceBy,
		"silver.columns.keep.on.null": c.SilverColumnsKeepOnNull,
		config.HistoryColumnsKey:      c.HistoryColumns(),
		config.RetentionColumnKey:     {c.SilverRetentionColumn},
		"silver.partition.by":         optionalPartitionColumns(c),
		sortorder.Key:                 sortColumns(c),
	}

	if split := strings.TrimSpace(c.Raw[config.AppendSplitKey]); config.SplitMember(split) != nil {
		settings[config.AppendSplitKey] = []string{split}
	}

	maps.Copy(settings, hiding.ByProperty(c))
	return settings
}

// optionalPartitionColumns returns the columns that silver.partition.by needs if the table is created even without them.
func optionalPartitionColumns(c *config.Sink) (columns []string) {
	if !c.Appends() {
		return nil
	}
	for _, entry := range c.PartitionEntries() {
		column, _ := period.Source(entry)
		columns = append(columns, column)
	}
	return columns
}

// sortColumns returns the names in silver.sort.by that records should have as columns. Only the table can tell about the others.
func sortColumns(c *config.Sink) (names []string) {
	for _, entry := range sortorder.Parse(c.Raw[sortorder.Key]) {
		if !isOwnColumn(c, entry.Name) && !strings.Contains(entry.Name, ".") {
			names = append(names, entry.Name)
		}
	}
	return names
}

// isOwnColumn reports whether a name is that of a column that Sluice adds.
func isOwnColumn(c *config.Sink, name string) bool {
	return evolve.Reserved(name) || (c.SilverLoadTime && strings.EqualFold(name, lakeformat.ColLoadedAt))
}

// lettersPerEdit is how many letters a name needs for each edit that a guess may make. Short names all resemble each other.
const lettersPerEdit = 4

// SimilarColumn returns the column that a misspelt name probably means, or "".
func SimilarColumn(name string, columns []string) string {
	return spelling.Nearest(name, columns, min(2, len(name)/lettersPerEdit))
}
