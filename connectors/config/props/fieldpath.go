package props

import (
	"cmp"
	"slices"
	"strings"

	"sluice.io/sluice/internal/text/spelling"
)

// This file follows the dotted path of a column or member through a sink's transforms. Behind ExtractField with the field data,
// the member data.ssn of a record is the column ssn of its row.

// PathStep is a transform.
type PathStep struct {
	Class   string
	Options map[string]string
}

// move says that a step puts what was at one path at another. The empty path is the whole value.
type move struct{ from, to string }

func (s PathStep) is(class string) bool { return strings.HasSuffix(s.Class, class+"$Value") }

func (s PathStep) delimiter() string { return cmp.Or(s.Options["delimiter"], ".") }

func (s PathStep) moves() (moves []move) {
	field := strings.TrimSpace(s.Options["field"])
	switch {
	case s.is("ExtractField") && field == "after": // The envelope of a change event has the same columns in its other image.
		return []move{{from: field}, {from: "before"}}
	case s.is("ExtractField"):
		return []move{{from: strings.ReplaceAll(field, "`", "")}}
	case s.is("HoistField"):
		return []move{{to: field}}
	}

	for pair := range strings.SplitSeq(s.Options["renames"], ",") {
		if from, to, ok := strings.Cut(pair, ":"); ok {
			moves = append(moves, move{strings.TrimSpace(from), strings.TrimSpace(to)})
		}
	}
	return moves
}

// rebase replaces the beginning of a path, and reports whether it has that beginning. A dot or a delimiter may follow it.
func rebase(path, from, to, delimiter string) (string, bool) {
	if from == "" {
		return to + "." + path, true
	}
	if strings.EqualFold(path, from) {
		return to, to != ""
	}

	rest, ok := spelling.CutPrefix(path, from+".")
	if !ok {
		rest, ok = spelling.CutPrefix(path, from+delimiter)
	}
	return strings.TrimPrefix(to+"."+rest, "."), ok
}

// PathsBefore returns some paths, and all that they may have been before one of the steps.
func PathsBefore(steps []PathStep, paths []string) []string {
	delimiter := "."
	for _, s := range slices.Backward(steps) {
		if s.is("Flatten") {
			delimiter = s.delimiter()
		}

		later := paths
		for _, m := range s.moves() {
			for _, path := range later {
				if earlier, ok := rebase(path, m.to, m.from, delimiter); ok && !slices.Contains(paths, earlier) {
					paths = append(slices.Clip(paths), earlier)
				}
			}
		}
	}

	return paths
}

// PathsAfter returns some paths in a record, and what they are after all the steps.
func PathsAfter(steps []PathStep, paths []string) []string {
	for _, path := range paths {
		for i := 0; i < len(steps) && path != ""; i++ {
			path = steps[i].apply(path)
		}
		if path != "" && !slices.Contains(paths, path) {
			paths = append(slices.Clip(paths), path)
		}
	}
	return paths
}

// apply returns what a path is after the step, or "" if the step leaves it behind.
func (s PathStep) apply(path string) string {
	switch {
	case s.is("Flatten"):
		return strings.ReplaceAll(path, ".", s.delimiter())
	case s.is("ExtractField"):
		if inner, ok := rebase(path, s.moves()[0].from, "", "."); ok {
			return inner
		}
		return ""
	case s.is("HoistField"), s.is("ReplaceField"):
		for _, m := range s.moves() {
			if moved, ok := rebase(path, m.from, m.to, "."); ok {
				return moved
			}
		}
	}

	return path
}

// OriginalPath returns where a source's column goes if a partition column, such as that of day(at), takes its name.
func OriginalPath(column string) string { return column + "_original" }
