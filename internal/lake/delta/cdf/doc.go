// Package cdf reads and writes the change data feed of Delta tables (PROTOCOL.md, "Change Data Files"): the rows that
// each version inserted, updated and deleted.
//
// If a version has change files, only they are read. Otherwise the changes are derived: the rows of an added file are
// inserts and those of a removed one deletes. If a file is removed and added again with another deletion vector, the
// changes are the rows in which the vectors differ.
//
// Other engines derive some commits wrongly, so writers call Complete, which gives those commits change files.
//
// The rows have the columns of the newest version (Shape). The package starts no goroutines.
package cdf
