// Package follow pairs a version of a silver table with its key index, and compares the two (D8).
//
// The index itself is in package index.
//
// Key types: Keys (a table version with its index), Newest (how far each partition was merged, according to the rows).
package follow
