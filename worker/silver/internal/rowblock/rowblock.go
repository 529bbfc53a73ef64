// Package rowblock has the size of the blocks in which a merge unpacks its rows and converts them to columns.
package rowblock

// Rows is so small that even rows with hundreds of values stay in the processor's cache from one column to the next.
const Rows = 32
