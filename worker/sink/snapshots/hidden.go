package snapshots

import (
	"context"
	"regexp"
	"regexp/syntax"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/config/debeziumprops"
)

// Debezium excludes and masks columns by their names, so a snapshot reveals a column that was renamed, or whose table was.

// askPatterns finds out whether that can happen to a table. It follows askCatalog.
func (l *Loop) askPatterns(ctx context.Context, t target, f *facts) error {
	patterns := hidingPatterns(l.debezium)
	if len(patterns) == 0 {
		return nil
	}

	names, err := l.possibleNames(ctx, t)
	f.mayHaveHiddenColumns = slices.ContainsFunc(patterns, func(pattern string) bool { return mayMatchColumnOf(pattern, names) })
	return err
}

// possibleNames returns the name of a table, and those that it may have had.
func (l *Loop) possibleNames(ctx context.Context, t target) ([]string, error) {
	names := []string{t.Name}
	if i := l.indexInCatalog(t.Name); i >= 0 {
		names = append(names, l.Database.NamesOf(l.catalog[i])...)
	}

	// No catalog may have shown the rename. A table whose older rows never arrived can then be any that is not known to exist.
	lacksOlderRows := l.lacksOlderRows(t)
	for _, topic := range l.topics() {
		if !lacksOlderRows && l.Sink.SilverTable(topic) != t.Path {
			continue
		}

		others, err := l.targetsIn(ctx, topic)
		if err != nil {
			return nil, err
		}
		for _, other := range others {
			if l.indexInCatalog(other.Name) < 0 {
				names = append(names, other.Name)
			}
		}
	}

	return names, nil
}

func (l *Loop) lacksOlderRows(t target) bool {
	for c, targets := range l.causes {
		if (c.notice.Kind == "table-renamed" || c.notice.Kind == "source-table-incomplete") && slices.Contains(targets, t) {
			return true
		}
	}

	isIncomplete := func(d Due) bool { return d.Table == t.Name && d.MayLackRows }
	return t.Path == "" || (l.Database != nil && slices.ContainsFunc(l.Database.Due(), isIncomplete))
}

// listEntry matches a pattern in one of Debezium's lists, in which a backslash escapes a comma.
var listEntry = regexp.MustCompile(`(?:\\.|[^,])+`)

// hidingPatterns returns the patterns of the columns that Debezium excludes, masks or truncates.
func hidingPatterns(d *debeziumprops.Config) (patterns []string) {
	for key, list := range d.Props {
		if key != "column.exclude.list" && !strings.HasPrefix(key, "column.mask.") && !strings.HasPrefix(key, "column.truncate.") {
			continue
		}
		for _, entry := range listEntry.FindAllString(list, -1) {
			patterns = append(patterns, strings.ReplaceAll(strings.TrimSpace(entry), `\,`, ","))
		}
	}
	return patterns
}

// mayMatchColumnOf reports whether a pattern can match TABLE.COLUMN for one of some tables, and any column without a dot in its name.
// With dots, a pattern that begins with .* would match in every table.
func mayMatchColumnOf(pattern string, tables []string) bool {
	parsed, err := syntax.Parse(pattern, syntax.Perl|syntax.FoldCase)
	if err != nil {
		return true // Java may understand it.
	}
	program, err := syntax.Compile(parsed.Simplify())
	if err != nil {
		return true
	}

	return slices.ContainsFunc(tables, func(table string) bool {
		s := search{program: program, prefix: []rune(table + "."), visited: map[[2]int]bool{}}
		return s.reachesMatch(uint32(program.Start), 0)
	})
}

// search looks for a way through a compiled pattern that reads a prefix, and then anything but dots.
type search struct {
	program *syntax.Prog
	prefix  []rune
	visited map[[2]int]bool
}

// reachesMatch continues at an instruction, after some characters of the prefix have been read.
func (s search) reachesMatch(at uint32, read int) bool {
	state := [2]int{int(at), read}
	if s.visited[state] {
		return false
	}
	s.visited[state] = true

	step := &s.program.Inst[at]
	switch step.Op {
	case syntax.InstFail:
		return false
	case syntax.InstMatch:
		return read == len(s.prefix)
	case syntax.InstAlt, syntax.InstAltMatch:
		return s.reachesMatch(step.Out, read) || s.reachesMatch(step.Arg, read)
	case syntax.InstCapture, syntax.InstNop, syntax.InstEmptyWidth: // An anchor is assumed to hold.
		return s.reachesMatch(step.Out, read)
	default:
		if read < len(s.prefix) {
			return step.MatchRune(s.prefix[read]) && s.reachesMatch(step.Out, read+1)
		}
		return slices.ContainsFunc(step.Rune, func(r rune) bool { return r != '.' }) && s.reachesMatch(step.Out, read)
	}
}
