package config

import (
	"cmp"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/internal/destination"
	"sluice.io/sluice/internal/lakeformat/sinkcatalog"
)

// Advice to a user of the Iceberg sink names that sink's properties, because those of LakehouseSink would override them.

// layoutSettings has the setting of the Iceberg sink for each property of LakehouseSink that its tables can have separately.
var layoutSettings = map[string]string{"silver.keys": idColumns, "silver.partition.by": partitionBy}

// WrittenKey returns the Iceberg sink's property that sets a key for the table of At, or else for the connector. It returns the key itself
// if there is no such property, or if the configuration already overrides it.
func (s *Sink) WrittenKey(key string) string {
	setting := layoutSettings[key]
	switch {
	case s.translation == nil, setting == "", s.translation.given[key] != "", s.KeyName(key) != key:
		return key
	case setting == idColumns && !s.Upserts(): // silver.keys drops repeated events, which ID columns do not
		return key
	case s.RoutesRows() && s.table != "":
		return tableKey(s.table, setting)
	}

	return cmp.Or(s.translation.origins[key], defaultKey(setting))
}

// ShapesIcebergTables reports whether a property of the Iceberg sink decides the rows, the key or the partitions of tables.
func ShapesIcebergTables(name string) bool {
	return isTableSetting(name) || name == defaultKey(idColumns) || name == defaultKey(partitionBy)
}

// IsOwnProperty reports whether a property of the Iceberg sink shapes the table of At, and no other.
func (s *Sink) IsOwnProperty(name string) bool {
	if s.table == "" || !ShapesIcebergTables(name) {
		return false
	}
	return !s.RoutesRows() || name == tableKey(s.table, name[strings.LastIndexByte(name, '.')+1:])
}

// Reword replaces the names of translated properties in a message with words that the Iceberg sink's user knows.
func (s *Sink) Reword(message string) string {
	if s.translation == nil {
		return message
	}
	t := s.translation
	return strings.NewReplacer(slices.Concat(t.concealed, t.layoutTerms(), t.catalogTerms())...).Replace(message)
}

// layoutTerms returns the pairs of old and new words for the layout of a table.
func (t *translation) layoutTerms() []string {
	pairs := []string{
		"cdc.format=" + AppendFormat, "upserts turned off",
		"cdc.format=" + destination.UpsertFormat, "upserts turned on",
		"cdc.format", "the " + idColumns + " or upsert mode",
	}

	for key, setting := range layoutSettings {
		if t.given[key] == "" {
			pairs = append(pairs, key, "the "+setting+" property")
		}
	}

	return pairs
}

// catalogTerms is like layoutTerms, for the errors of a catalog's client. The parameters of catalog.url are properties of their own.
func (t *translation) catalogTerms() (pairs []string) {
	const serverKey = catalogPrefix + "oauth2-server-uri"
	if t.given[sinkcatalog.URLKey] == "" {
		pairs = []string{
			"the path and the warehouse in catalog.url", warehouseKey + " and the path in " + uriKey,
			"the scope in catalog.url", catalogPrefix + "scope",
			"oauth2-server-uri in catalog.url", serverKey,
			"oauth2-server-uri of catalog.url", serverKey,
			"sigv4 and region in catalog.url", catalogPrefix + "rest.signing-name and .signing-region",
			"sigv4 in catalog.url must name the AWS service: write sigv4=glue or sigv4=execute-api",
			catalogPrefix + "rest.signing-name must name the AWS service, such as glue or execute-api",
			"add region=REGION to catalog.url", "set " + regionKey,
			"name it in catalog.url, as in glue://?region=eu-central-1", "set " + regionKey,
			"the endpoint in catalog.url", catalogPrefix + "glue.endpoint",
			sinkcatalog.URLKey, uriKey,
		}
	}

	for _, key := range []string{sinkcatalog.CredentialKey, sinkcatalog.TokenKey} {
		if t.given[key] == "" {
			pairs = append(pairs, key, cmp.Or(t.origins[key], icebergPrefix+key))
		}
	}

	for _, key := range []string{sinkcatalog.HeadersKey, sinkcatalog.AWSKeysKey} {
		if t.origins[key] != "" {
			pairs = append(pairs, key, t.origins[key])
		}
	}

	if t.given[sinkcatalog.TablesKey] == "" {
		pairs = append(pairs, "the nodes' catalog.prefix or the sink's catalog.tables", tablesKey+" or "+routeFieldKey)
	}
	return pairs
}
