// Package gather turns the changes of a merge into events, each with the hash of its key and a stamp that orders it. Changes that cannot
// be merged become dead letters.
//
// Gathering does not depend on stored rows; package decide determines which event wins. ReadEach reads stored rows
// for it and for package keyless.
//
// The main types are Gatherer and Event.
package gather
