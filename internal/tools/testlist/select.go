package main

import (
	"cmp"
	"maps"
	"slices"
	"strings"
)

// endToEnd is the package in which each test is a job. Many of them set environment variables, so they cannot share a process.
const endToEnd = "cmd/sluice/tests/e2e"

// selection is what runs of one test in some places, as patterns for the flags -run and -skip.
type selection struct{ run, skip []string }

func (t test) pattern() string { return "^" + t.name + "$" }

func (t test) in(wanted places) (s selection) {
	isWanted := t.places.overlaps(wanted)
	if isWanted {
		s.run = []string{t.pattern()}
	}

	for _, sub := range t.subtests {
		pattern := t.pattern() + "/" + sub.pattern + "$"
		switch areWanted := sub.places.overlaps(wanted); {
		case isWanted && !areWanted:
			s.skip = append(s.skip, pattern)
		case !isWanted && areWanted:
			s.run = append(s.run, pattern)
		}
	}

	return s
}

func names(tests []test, wanted places) (lines []string) {
	withoutAnchors := strings.NewReplacer("^", "", "$", "")
	for _, t := range tests {
		s := t.in(wanted)
		for _, pattern := range s.run {
			line := strings.Join(append([]string{pattern}, s.skip...), " without ")
			lines = append(lines, t.pkg+"."+withoutAnchors.Replace(line))
		}
	}
	return lines
}

// call is one call of go test. Without patterns for -run, it runs all tests that it does not skip.
type call struct {
	selection
	packages []string
	// byName has what runs of each test in the packages.
	byName map[string]selection
}

// callOf returns the call for the tests of one package, or nil if none of them is wanted. If possible, it names only the exceptions, so
// that a new test changes no flag, and Go's test cache stays valid for other packages.
func callOf(tests []test, wanted places) *call {
	c := &call{packages: []string{"./" + tests[0].pkg}, byName: map[string]selection{}}
	canSkip := len(tests) > 1 && tests[0].packagePlaces.overlaps(wanted)
	var unwanted []string
	for _, t := range tests {
		s := t.in(wanted)
		c.byName[t.name] = s
		c.run = append(c.run, s.run...)
		c.skip = append(c.skip, s.skip...)

		if len(s.run) == 0 {
			unwanted = append(unwanted, t.pattern())
		} else if s.run[0] != t.pattern() {
			canSkip = false
		}
	}

	if len(c.run) == 0 {
		return nil
	}
	if canSkip {
		c.run = nil
		c.skip = append(c.skip, unwanted...)
	}
	return c
}

// canJoin reports whether two calls can be one. The flags match a name in every package, so tests with equal names must be treated alike.
func (c *call) canJoin(other *call) bool {
	for name, theirs := range other.byName {
		ours, ok := c.byName[name]
		if ok && (!slices.Equal(ours.run, theirs.run) || !slices.Equal(ours.skip, theirs.skip)) {
			return false
		}
	}
	return (c.run == nil) == (other.run == nil)
}

func (c *call) join(other *call) {
	c.run = append(c.run, other.run...)
	c.skip = append(c.skip, other.skip...)
	c.packages = append(c.packages, other.packages...)
	maps.Copy(c.byName, other.byName)
}

func (c *call) String() string {
	run := cmp.Or(strings.Join(c.run, "|"), ".")
	skip := cmp.Or(strings.Join(c.skip, "|"), "^$")
	return "-run " + run + " -skip " + skip + " " + strings.Join(c.packages, " ")
}

// calls returns as few calls as possible, since the packages of one call are compiled and tested in parallel.
func calls(tests []test, wanted places) (lines []string) {
	var all []*call
	for _, group := range groupBy(tests, func(t test) string { return t.pkg }) {
		c := callOf(group, wanted)
		if c == nil {
			continue
		}

		if i := slices.IndexFunc(all, c.canJoin); i >= 0 {
			all[i].join(c)
		} else {
			all = append(all, c)
		}
	}

	for _, c := range all {
		lines = append(lines, c.String())
	}
	return lines
}

func jobs(tests []test, wanted places) (lines []string) {
	for _, group := range groupBy(tests, test.job) {
		if c := callOf(group, wanted); c != nil {
			lines = append(lines, group[0].job()+" "+c.String())
		}
	}
	return lines
}

func (t test) job() string {
	if t.pkg == endToEnd {
		return t.name
	}
	return strings.ReplaceAll(t.pkg, "/", "-")
}

// groupBy divides tests into the runs that have the same key.
func groupBy(tests []test, key func(test) string) (groups [][]test) {
	for i, t := range tests {
		if i == 0 || key(t) != key(tests[i-1]) {
			groups = append(groups, nil)
		}
		last := len(groups) - 1
		groups[last] = append(groups[last], t)
	}
	return groups
}
