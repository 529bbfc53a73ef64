// Package cdc turns the records of change topics into changes. It holds the registry of formats, the options that all
// decoders share, and the detection of a topic's format. Each format has its own package below this one, and package
// formats registers them all.
//
// The package does not read from brokers and applies nothing. It keeps no state that affects the result: a new decoder
// returns the same changes as the one it replaces (D7).
//
// A decoder is a pure function of the record, with caches. It is owned by one goroutine. The changes that it returns
// point into the record and into slabs that are never reused, so they may be kept. But a short string keeps alive
// everything that it points into: clone what outlives a batch.
//
// A record that cannot be decoded results in a *connectors.DecodeError, which makes it a dead letter. Decoders do not
// panic, whatever the bytes are. Memory is bounded by a multiple of the record's size, and nesting by jsontext.MaxDepth.
package cdc
