// Package tableio has what all tasks of a node share to write and read Delta tables: appends, updates that retry after a conflict,
// downloads of whole files, and probes that need no listing.
//
// A Tables opens each table once and makes one commit at a time to it.
// It implements D2 and D3 for appends. An append consists of files and the steps of progress that they make. Either the
// table gets it exactly once, or the caller learns that another writer has moved the progress. If the outcome is
// unknown, the package reads the table to find out, and never deletes files.
//
// The caller decides what is appended and when. Transient distinguishes temporary errors (a store that does not answer,
// a full disk) from permanent ones (a missing permission, a table that cannot be written).
package tableio
