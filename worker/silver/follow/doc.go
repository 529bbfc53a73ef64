// Package follow pairs a version of a silver table with its key index, and compares the two (D8).
//
// The index itself is in package index. Build and Catchup, which fill one from the table's files alone, remain for programs that use
// them. Sluice does not.
//
// Key types: Keys (a table version with its index), Newest (how far each partition was merged, according to the rows).
package follow
