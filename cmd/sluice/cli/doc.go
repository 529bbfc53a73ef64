// Package cli implements the command line. It parses arguments and settings, calls the other packages, and prints the
// result as text or, with --output json, as JSON. Errors are printed once, here, and determine the exit code.
//
// The files of a command begin with its noun: `sluice table diff` is in table_diff.go. The node itself is in cmd/sluice/node, the sample
// pipeline in cmd/sluice/dev, and the mirror in cmd/sluice/mirror. The algorithms of larger commands are in subpackages.
package cli
