package config

import "sluice.io/sluice/connectors/config/props"

// TablePropertiesKey sets properties of the silver tables of a sink, or of the table of a gold connector.
const TablePropertiesKey = "table.properties"

// tablePropertiesDoc returns the description of TablePropertiesKey for a connector's tables.
func tablePropertiesDoc(tables string) string {
	return "Delta table properties of " + tables + ", as name=value pairs separated by commas, such as " +
		"delta.parquet.compression.codec=zstd. Sluice also honors delta.dataSkippingNumIndexedCols, delta.dataSkippingStatsColumns, " +
		"delta.parquet.format.version and delta.checkpoint.writeStatsAsStruct. Names of your own, such as owner, are stored as they are. " +
		"Existing files are not rewritten (docs/reading-tables.md)."
}

func tableProperties(v value) string {
	if _, err := props.ParseTableProperties(v.text); err != nil {
		return err.Error()
	}
	return ""
}

// TableProperties returns the entries of table.properties.
func (g *Gold) TableProperties() map[string]string {
	props, _ := props.ParseTableProperties(g.tableProperties) // it has been checked
	return props
}
