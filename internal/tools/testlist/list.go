package main

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
)

const listPath = ".ci/tests/list"

// test is a function that go test runs.
type test struct {
	pkg, name string
	hasTag    bool // it needs the build tag "real"
	places    places
	// packagePlaces are those of the package's tests that have no entry of their own.
	packagePlaces places
	subtests      []subtests
}

// subtests are some subtests with other places than their test.
type subtests struct {
	pattern string
	places  places
}

func (t test) String() string { return t.pkg + "." + t.name }

// list has the places of each entry. unused has the entries that no test has matched yet.
type list struct {
	entries, unused map[string]places
}

// load returns all tests of a repository with their places, sorted by package and name.
func load(repository fs.FS) ([]test, error) {
	l, err := readList(repository)
	if err != nil {
		return nil, err
	}
	tests, err := findTests(repository)
	if err != nil {
		return nil, err
	}

	var problems []error
	for i := range tests {
		l.place(&tests[i])
		if len(tests[i].places) == 0 {
			problems = append(problems, fmt.Errorf("%s runs nowhere: add it to %s", tests[i], listPath))
		}
	}

	for _, entry := range slices.Sorted(maps.Keys(l.unused)) {
		problems = append(problems, fmt.Errorf("%s names %s, but there is no such test: correct or remove the line", listPath, entry))
	}
	return tests, errors.Join(problems...)
}

func readList(repository fs.FS) (list, error) {
	text, err := fs.ReadFile(repository, listPath)
	if err != nil {
		return list{}, err
	}

	entries := map[string]places{}
	for line := range strings.Lines(string(text)) {
		fields := strings.Fields(line)
		if len(fields) == 0 || strings.HasPrefix(fields[0], "#") {
			continue
		}

		entry, where := fields[0], places(fields[1:])
		if len(where) == 0 || entries[entry] != nil {
			return list{}, fmt.Errorf("%s must have exactly one line for %s, with at least one place", listPath, entry)
		}
		if err := where.check(); err != nil {
			return list{}, fmt.Errorf("%s, %s: %w", listPath, entry, err)
		}
		entries[entry] = where
	}

	return list{entries: entries, unused: maps.Clone(entries)}, nil
}

// place gives a test the places of its most specific entry.
func (l list) place(t *test) {
	enclosing := []string{t.pkg}
	for dir := t.pkg; dir != "."; dir = path.Dir(dir) {
		enclosing = append(enclosing, dir+"/...")
	}
	enclosing = append(enclosing, "...")

	t.packagePlaces = l.first(enclosing)
	t.places = l.first(slices.Insert(enclosing, 0, t.String()))
	if t.hasTag {
		t.places = slices.DeleteFunc(slices.Clone(t.places), func(place string) bool { return !realPlaces.has(place) })
	}

	prefix := t.String() + "/"
	for entry, where := range l.unused {
		if pattern, ok := strings.CutPrefix(entry, prefix); ok {
			t.subtests = append(t.subtests, subtests{pattern, where})
			delete(l.unused, entry)
		}
	}
	slices.SortFunc(t.subtests, func(a, b subtests) int { return cmp.Compare(a.pattern, b.pattern) })
}

// first returns the places of the first of some entries that the list has.
func (l list) first(entries []string) places {
	for _, entry := range entries {
		if where, ok := l.entries[entry]; ok {
			delete(l.unused, entry)
			return where
		}
	}
	return nil
}

var (
	testFunction = regexp.MustCompile(`\nfunc ((?:Test|Fuzz|Example)\w*)\(`)
	realTag      = regexp.MustCompile(`^//go:build real\b`)
)

func findTests(repository fs.FS) (tests []test, err error) {
	err = fs.WalkDir(repository, ".", func(file string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if entry.IsDir() && isIgnored(file) {
			return fs.SkipDir
		}
		if !strings.HasSuffix(file, "_test.go") {
			return nil
		}

		source, err := fs.ReadFile(repository, file)
		for _, match := range testFunction.FindAllSubmatch(source, -1) {
			if name := string(match[1]); name != "TestMain" {
				tests = append(tests, test{pkg: path.Dir(file), name: name, hasTag: realTag.Match(source)})
			}
		}
		return err
	})

	slices.SortFunc(tests, func(a, b test) int { return cmp.Or(cmp.Compare(a.pkg, b.pkg), cmp.Compare(a.name, b.name)) })
	return tests, err
}

// isIgnored reports whether a directory cannot contain packages. That includes what make builds, and the lake of make run.
func isIgnored(dir string) bool {
	name := path.Base(dir)
	isHidden := name != "." && strings.HasPrefix(name, ".")
	return isHidden || name == "testdata" || dir == "data" || dir == "dist"
}
