// Package vec has columns of values in the form that queries compute with: a slice for each class of types, and a slice
// of nulls. It converts them from and to Arrow, selects and sorts rows, and numbers equal values.
//
// Values are compared like in tables: NaN equals itself and is greater than all numbers, -0 equals 0, and texts are
// ordered by their bytes.
package vec
