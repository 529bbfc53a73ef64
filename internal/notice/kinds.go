package notice

import (
	"maps"
	"slices"
)

// effect says what an open notice of some kind means for the tables that it is about.
type effect bool

const (
	// rows means that rows may be wrong, missing or old. The tables need attention, and so does everything that is made of them.
	rows effect = true
	// connectorOnly means that the notice says nothing about rows. Only its connector needs attention.
	connectorOnly effect = false
)

// kinds lists every kind of notice. To add one:
//
//  1. Declare a constant such as kindBronzeGap = "bronze-gap" in the package that raises it.
//  2. Add it here, with rows unless the tables are certainly right in spite of it.
//  3. Add it to docs/health.md.
//
// A test in internal/arch fails if a step is missing. Key.Table describes how a notice names its table.
var kinds = map[string]effect{
	"bronze-expired":             rows,
	"bronze-gap":                 rows,
	"catalog-incomplete":         connectorOnly,
	"column-lost":                rows,
	"column-renamed":             rows,
	"column-unknown":             rows,
	"credentials-sent-elsewhere": connectorOnly,
	"dead-letters":               rows,
	"dead-letters-retry":         rows,
	"disk-nearly-full":           connectorOnly,
	"encrypted-fields":           rows,
	"erasure-waits":              rows,
	"event-type-unknown":         rows,
	"events-lost":                rows,
	"events-overwritten":         rows,
	"file-missing":               rows,
	"input-abandoned":            rows,
	"keys-collide":               rows,
	"large-values-lost":          rows,
	"mask-lost":                  rows,
	"old-versions":               connectorOnly,
	"outbox-envelope-unclear":    rows,
	"outbox-row-skipped":         rows,
	"outbox-rows-lost":           rows,
	"override-unused":            connectorOnly,
	"personal-data-unprotected":  connectorOnly,
	"query-fails":                rows,
	"rebuild-abandoned":          rows,
	"rebuild-needed":             rows,
	"rebuild-running":            rows,
	"rows-lost":                  rows,
	"schema-changed":             rows,
	"schemas-missing":            rows,
	"source-copy-blocked":        rows,
	"source-deleted":             rows,
	"source-log-lost":            rows,
	"source-held-up":             rows,
	"source-log-retained":        connectorOnly,
	"source-no-tables":           rows,
	"source-table-differs":       rows,
	"source-table-gone":          rows,
	"source-table-incomplete":    rows,
	"source-table-skipped":       rows,
	"source-table-stale":         rows,
	"source-value-changed":       rows,
	"standby-missing":            connectorOnly,
	"state-lost":                 rows,
	"sweep-waits":                rows,
	"table-has-two-clusters":     rows,
	"table-has-two-writers":      rows,
	"table-renamed":              rows,
	"topic-gone":                 rows,
	"transaction-open":           rows,
	"transactions-behind":        rows,
	"type-not-applied":           rows,
	"value-rescued":              rows,
	"values-readable":            rows,
	"versions-expired":           connectorOnly,
}

// Kinds returns all kinds of notices, sorted.
func Kinds() []string { return slices.Sorted(maps.Keys(kinds)) }

// AffectsRows reports whether an open notice of a kind means that rows may be wrong, missing or old. That is assumed for an unknown
// kind, which a node of a newer release may have raised.
func AffectsRows(kind string) bool {
	e, known := kinds[kind]
	return !known || e == rows
}
