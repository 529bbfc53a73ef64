// Package agg computes aggregates of groups of rows: count, sum, average, variance, minimum, maximum and the sorted
// values themselves, of all values or of the different ones. Deleted rows are subtracted with the sign -1. The result
// depends only on the remaining rows, and not on their order or on earlier ones.
//
// Sums are exact: integers and decimals have 192 bits, and floats as many as they need. They are rounded once, when the
// result is read.
package agg
