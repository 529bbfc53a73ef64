// Command testlist reads .ci/tests/list, which says where each test runs. Run it in the top directory:
//
//	testlist tests PLACE...    prints the tests of these places
//	testlist args PLACE...     prints the arguments of go test that run them, with one line for each call
//	testlist jobs PLACE...     prints the same as jobs that can run side by side, each with its name first
//
// It fails if a test runs nowhere, or if an entry has no test.
package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
)

var errUsage = errors.New("usage: testlist tests|args|jobs PLACE")

func main() {
	lines, err := run(os.DirFS("."), os.Args[1:])
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}

	for _, line := range lines {
		fmt.Println(line)
	}
}

func run(repository fs.FS, args []string) ([]string, error) {
	if len(args) < 2 {
		return nil, errUsage
	}
	wanted := places(args[1:])
	if err := wanted.check(); err != nil {
		return nil, err
	}

	tests, err := load(repository)
	if err != nil {
		return nil, err
	}

	switch args[0] {
	case "tests":
		return names(tests, wanted), nil
	case "args":
		return calls(tests, wanted), nil
	case "jobs":
		return jobs(tests, wanted), nil
	}
	return nil, errUsage
}

// places are targets of make, steps of the gate, or parts of .ci/run full.
type places []string

var (
	// realPlaces have real systems, and compile the tests with the build tag "real".
	realPlaces  = places{"real", "failover", "releases", "engines", "catalogs", "debezium", "stores", "clusters"}
	otherPlaces = places{"test", "test-cluster", "quick", "slow", "histories", "e2e", "external", "deploy", "race", "race-stories", "seeds",
		"race-cmd", "race-connectors", "race-silver", "race-worker", "race-others", "manual"}
)

func (p places) has(place string) bool { return slices.Contains(p, place) }

func (p places) overlaps(other places) bool { return slices.ContainsFunc(p, other.has) }

func (p places) check() error {
	known := slices.Concat(otherPlaces, realPlaces)
	for _, place := range p {
		if !known.has(place) {
			return fmt.Errorf("there is no place %q: choose one of %v", place, known)
		}
	}
	return nil
}
