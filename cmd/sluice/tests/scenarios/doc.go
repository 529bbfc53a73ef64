// Package scenarios tests rebuilds, undos and resets as an operator sees them. Each story in testdata gives commands to a whole node in
// simulated time, and then reads the tables. testdata/README.md describes the fixture and the commands.
package scenarios
