// Package trace sends traces of commits and requests to an OpenTelemetry collector. It is off until Use is called, and
// then costs a few small values for each commit.
//
// The steps of a batch run in many goroutines and on many nodes, so the trace is not passed along. Instead its id is
// derived from the table and the version of the commit (Of), and whoever knows these can add to it. Spans are recorded
// when they have ended, from times that are measured anyway.
//
// The package implements OTLP over HTTP with JSON, which all collectors accept, since the OpenTelemetry libraries would
// add megabytes for it.
package trace
