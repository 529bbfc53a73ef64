// Package expr computes expressions over columns. It determines the types of the nodes of a query, and evaluates them
// on batches of rows.
//
// A literal gets the type of the value that it is compared with, if it can be represented exactly: next to a date,
// '2026-01-31' is a date. Constant expressions are computed once, when they are bound. If a value cannot be computed,
// such as a sum that overflows or a CAST of text that is not a number, the query fails with an error that explains it.
// A division by zero is NULL.
//
// A bound expression caches constants that it has expanded to a batch, so it belongs to one goroutine.
package expr
