package main

import (
	"os"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"sluice.io/sluice/internal/testkit/expect"
)

const top = "../../../"

func TestEveryTestRunsSomewhereAndEveryEntryHasATest(t *testing.T) {
	if _, err := load(os.DirFS(top)); err != nil {
		t.Error(err)
	}
}

func TestEveryPlaceIsRun(t *testing.T) {
	read := func(file string) string { return string(expect.Must(os.ReadFile(top + file))) }
	_, afterName, _ := strings.Cut(read(".ci/run"), "\nparts=(")
	parts, _, _ := strings.Cut(afterName, ")")
	workflow := strings.Join(strings.Fields(read(".github/workflows/full.yml")), " ")
	expect.Contains(t, workflow, "["+strings.Join(strings.Fields(parts), ", ")+"]")

	started := strings.Fields(parts)
	for line := range strings.Lines(read("Makefile") + read(".ci/real") + read(".ci/deploy")) {
		if strings.Contains(line, "$(TEST)") || strings.Contains(line, ".ci/tests/run ") || strings.Contains(line, "start_jobs ") {
			started = append(started, strings.Fields(line)...)
		}
	}

	for _, place := range slices.Concat(otherPlaces, realPlaces) {
		if place != "manual" && !slices.Contains(started, place) {
			t.Errorf("no target, step or part runs the tests of %s", place)
		}
	}
}

func repositoryWith(entries string) fstest.MapFS {
	file := func(header string, names ...string) *fstest.MapFile {
		return &fstest.MapFile{Data: []byte(header + "\nfunc " + strings.Join(names, "()\nfunc ") + "()\n")}
	}
	return fstest.MapFS{
		listPath:                {Data: []byte("# a comment\n\n... quick\n" + strings.ReplaceAll(entries, ";", "\n"))},
		"a/a_test.go":           file("", "TestMain", "TestOne", "TestTwo"),
		"a/b/b_test.go":         file("", "TestOne", "FuzzThree"),
		"a/testdata/x_test.go":  file("", "TestIgnored"),
		endToEnd + "/e_test.go": file("//go:build real", "TestFour", "TestFive"),
	}
}

func TestTheMostSpecificEntryDecides(t *testing.T) {
	for _, c := range []struct{ entries, command, want string }{
		{"", "tests quick", "a.TestOne;a.TestTwo;a/b.FuzzThree;a/b.TestOne"},
		{"a/b/... slow;a/b.TestOne race", "tests slow", "a/b.FuzzThree"},
		{"", "args quick", "-run . -skip ^$ ./a ./a/b"},
		{"a.TestTwo slow", "args quick", "-run . -skip ^TestTwo$ ./a ./a/b"},
		{"a.TestTwo slow", "args slow", "-run ^TestTwo$ -skip ^$ ./a"},
		{"a.TestTwo slow", "args quick slow", "-run . -skip ^$ ./a ./a/b"},
		{"a.TestOne slow", "args quick", "-run . -skip ^TestOne$ ./a;-run . -skip ^$ ./a/b"},
		{"a.TestTwo/[2-4] seeds", "args quick", "-run . -skip ^TestTwo$/[2-4]$ ./a ./a/b"},
		{"a.TestTwo/[2-4] seeds", "args seeds", "-run ^TestTwo$/[2-4]$ -skip ^$ ./a"},
		{"a slow;a.TestTwo seeds;a.TestTwo/1 slow", "args slow", "-run ^TestOne$|^TestTwo$/1$ -skip ^$ ./a"},
		{endToEnd + ".TestFive stores;a/b real", "jobs real", "a-b -run . -skip ^$ ./a/b;TestFour -run ^TestFour$ -skip ^$ ./" + endToEnd},
	} {
		lines := expect.Must(run(repositoryWith(endToEnd+" quick real;"+c.entries), strings.Fields(c.command)))
		expect.Equal(t, strings.Join(lines, ";"), c.want, c.entries)
	}
}

func TestMistakesInTheListAreRefused(t *testing.T) {
	for entries, want := range map[string]string{
		"":                  endToEnd + ".TestFive runs nowhere",
		"a.TestGone slow":   "names a.TestGone, but there is no such test",
		"a.TestGone/1 slow": "names a.TestGone/1, but there is no such test",
		"c slow":            "names c, but there is no such test",
		"a solw":            `no place "solw"`,
		"a":                 "at least one place",
		"a slow;a race":     "exactly one line for a",
	} {
		_, err := load(repositoryWith(entries))
		expect.Error(t, err, want)
	}
}
