package scenarios

import (
	"cmp"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

// This file reads the files of stories.

// layout is one of the four ways in which a sink stores a topic.
type layout struct{ hasSiblings, hasBronze bool }

var layouts = []layout{{false, true}, {false, false}, {true, true}, {true, false}}

// traits returns the words by which a story selects layouts, and whether each applies.
func (l layout) traits() map[string]bool {
	return map[string]bool{"single": !l.hasSiblings, "siblings": l.hasSiblings, "bronze": l.hasBronze, "no-bronze": !l.hasBronze}
}

func (l layout) String() string {
	return strings.Join(slices.DeleteFunc([]string{"single", "siblings", "bronze", "no-bronze"}, l.lacks), ",")
}

func (l layout) lacks(trait string) bool {
	has, isKnown := l.traits()[trait]
	if !isKnown {
		panic("no layout has the trait " + trait)
	}
	return !has
}

func (l layout) meets(traits string) bool {
	return !slices.ContainsFunc(strings.Fields(traits), l.lacks)
}

// story is the text under one title.
type story struct {
	title string
	// only has the traits of the layouts in which it runs.
	only string
	// cases has the values of $1, $2 and so on for each run.
	cases [][]string
	lines []line
}

type line struct{ place, text string }

// step is a command with the output that it must have.
type step struct {
	line
	want []string
}

func readStories(t *testing.T, path string) (stories []*story) {
	current := &story{}
	for i, text := range strings.Split(string(expect.Must(os.ReadFile(path))), "\n") {
		place := fmt.Sprintf("%s:%d", path, i+1)
		keyword, rest, _ := strings.Cut(strings.TrimSpace(text), " ")
		switch keyword {
		case "", "#":
		case "==":
			current = &story{title: rest}
			stories = append(stories, current)
		case "only":
			traits, _, hasReason := strings.Cut(rest, ", because ")
			if !hasReason {
				t.Fatalf("%s: say why the story does not run in all layouts: only %s, because ...", place, rest)
			}
			current.only = traits
		case "case":
			current.cases = append(current.cases, strings.Split(rest, "|"))
		default:
			current.lines = append(current.lines, line{place, text})
		}
	}

	return stories
}

var conditionalLine = regexp.MustCompile(`^(?:\[([a-z -]+)\] +)?(.*)$`)

// steps returns the steps of a case in a layout. The output of a command that is left out is left out too.
func (s *story) steps(l layout, values []string) (steps []*step) {
	var current *step
	for _, next := range s.lines {
		for i, value := range values {
			next.text = strings.ReplaceAll(next.text, fmt.Sprint("$", i+1), strings.TrimSpace(value))
		}

		parts := conditionalLine.FindStringSubmatch(next.text)
		applies := l.meets(parts[1])
		text, isCommand := strings.CutPrefix(parts[2], "$ ")
		if isCommand {
			current = &step{line: line{next.place, text}}
		}

		switch {
		case !applies || text == "":
		case isCommand:
			steps = append(steps, current)
		default:
			current.want = append(current.want, text)
		}
	}

	return steps
}

var (
	shellWord  = regexp.MustCompile(`(?:'[^']*'|"[^"]*"|\\'|[^\s'"])+`)
	shellQuote = regexp.MustCompile(`'([^']*)'|"([^"]*)"|\\(')`)
)

// splitWords splits a command as a shell would.
func splitWords(command string) (words []string) {
	for _, word := range shellWord.FindAllString(command, -1) {
		words = append(words, shellQuote.ReplaceAllString(word, "$1$2$3"))
	}
	return words
}

// hasPhrases reports whether a message contains each phrase, but none of those after "not: ". In a phrase, … stands for any text.
func hasPhrases(message string, phrases []string) bool {
	message = strings.Join(strings.Fields(message), " ")
	for _, phrase := range phrases {
		phrase, isUnwanted := strings.CutPrefix(phrase, "not: ")
		pattern := strings.ReplaceAll(regexp.QuoteMeta(phrase), " … ", ".*")
		if regexp.MustCompile(pattern).MatchString(message) == isUnwanted {
			return false
		}
	}

	return true
}

// numberIn returns the value of a numeric option, or 0 without it.
func numberIn(options map[string]string, name string) int {
	return expect.Must(strconv.Atoi(cmp.Or(options[name], "0")))
}
