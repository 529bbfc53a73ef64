// Package decide determines which rows a merge adds to a table and which it removes.
//
// Nearly all keys follow the rule that the newest change wins (rule.go). The others are replayed event by event, together with the stored
// row and the pending events (current.go). Histories are handled in history.go, and keyless tables by package keyless.
//
// The main types are Work (one merge), Winner (a row to write) and Deletion (a key to delete).
package decide
