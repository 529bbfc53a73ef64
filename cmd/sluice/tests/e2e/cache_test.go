package e2e

// The tests build the binary with another process, which go test does not see. This import makes them depend on all of the binary's
// code, so that go test does not report a cached result after that code has changed.
import _ "sluice.io/sluice/cmd/sluice/cli"
