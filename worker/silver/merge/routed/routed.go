// Package routed answers questions about changes that the Iceberg sink's class has sent to a table by one of their fields.
package routed

import (
	"fmt"
	"regexp"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
)

// Field returns the field of each row that chooses its tables, or "" if there is none.
func Field(cfg *config.Sink) string { return cfg.Raw["iceberg.tables.route-field"] }

// InDatabase returns the table in whose log a source has its positions. A routed source itself is named after its silver table.
func InDatabase(s *connectors.Source) *connectors.Source {
	if s != nil && s.Origin != nil {
		return s.Origin
	}
	return s
}

// tableField matches the fields in which the transforms name the source table of an event.
var tableField = regexp.MustCompile(`^(_cdc.(source|target)|__(source_)?(table|schema|db))$`)

// GetsSomeRows reports whether a route may give a table only some changes of a source table. A row can then arrive with an update, and
// a snapshot without its ends.
func GetsSomeRows(cfg *config.Sink) bool {
	return cfg.Upserts() && Field(cfg) != "" && !tableField.MatchString(Field(cfg))
}

// SeveralSources is an obstacle for RefusedDelete.
const SeveralSources = "its topic has several source tables"

// RefusedDelete returns the reason for the dead letter of a delete without a route, which an obstacle keeps from counting as a tombstone.
func RefusedDelete(cfg *config.Sink, obstacle string) string {
	return fmt.Sprintf("the delete has no value in the route field %s, and %s, so no row was deleted: send that field with each delete "+
		"(REPLICA IDENTITY FULL in PostgreSQL, where docs/databases.md allows it)", Field(cfg), obstacle)
}
