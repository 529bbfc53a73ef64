// Package keyless merges events into a table without a key.
//
// Such a table has each row as often as its source does. Equal rows share a content, and the events of a content are played
// in order. These are all the rules:
//
//   - An insert adds a row.
//   - A removal removes the newest row. If there is none, it waits for its insert to arrive.
//   - A removal that finds no row removes an older one that has other columns, and is equal in those that both have (shared.go).
//   - A truncate removes the rows of its source table.
//   - A repeated event changes nothing.
//
// A content may have millions of rows, so normally only those that the merge's events can match are examined (near.go). If an event is
// older than a matched removal, that may not be enough, and the whole content is replayed.
//
// Decide takes a Truncated and returns an Outcome. Loader loads stored removals into the index.
package keyless
