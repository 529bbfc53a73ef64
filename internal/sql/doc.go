// Package sql runs SELECT statements on Delta tables. It binds a query to versions of its tables, plans it as a tree of
// operators, and reads their files, but skips files whose statistics exclude all requested rows.
//
// It has packages for each step: syntax parses the text, expr computes expressions over columns (vec), and agg computes
// aggregates.
//
// The package is not a server and does not check permissions; a Catalog resolves the names of tables. Joins, groups and
// sorted rows are held in memory, up to Options.Memory. A query that needs more fails with ErrMemory.
//
// A Query belongs to one goroutine. Run starts the goroutines of rows.Scan, and ends them before it returns.
package sql
