// Package known holds the in-memory view of a silver table between merges: its version, columns and key, the key index, and the state
// that rows cannot hold. A merge decides from this view and updates it once its commit has succeeded.
//
// The main type is Table, which consists of Rows, Version, Indexes and Memory.
package known
