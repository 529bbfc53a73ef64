// Package correction decides on the rebuilds that the task of a silver table requests itself. ../DESIGN.md has the rules.
package correction

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/text/spelling"
	"sluice.io/sluice/worker/privacy/hiding"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/evolve/drift"
	"sluice.io/sluice/worker/silver/lifecycle/rebuildlog"
	"sluice.io/sluice/worker/silver/table/memo"
	"sluice.io/sluice/worker/silver/table/mergestate"
)

// Table is a version of a silver table that is not appended, with the configuration that is to apply to it.
type Table struct {
	Snapshot *delta.Snapshot
	State    *mergestate.State
	Config   *config.Sink
	Topics   []string
	// HasReleased reports whether the table awaits a rebuild for columns that an operator has released.
	HasReleased bool
}

type step = rebuildlog.Step

const filterKey, computedKey, transformsKey = "silver.filter", "silver.columns.computed", "transforms"

func newStep(property string, columns []string, text ...any) step {
	digest := sha256.Sum256(fmt.Appendln([]byte(property), text...))
	return step{Property: property, Digest: fmt.Sprintf("%.6x", digest), Columns: columns}
}

func hidingStep(property string, columns []string, text ...any) step {
	s := newStep(property, columns, append(text, columns)...)
	s.Hides = true
	return s
}

func has(steps []step, s step) bool {
	return slices.ContainsFunc(steps, func(other step) bool { return other.Digest == s.Digest })
}

// Same reports whether two lists have the same steps in the same order.
func Same(a, b []step) bool {
	return slices.EqualFunc(a, b, func(x, y step) bool { return x.Digest == y.Digest })
}

// Steps returns what a configuration does to the rows of some topics.
func Steps(cfg *config.Sink, topics []string) []step {
	steps, made := transformSteps(cfg, topics), cfg.TransformConfig()
	for pair := range strings.SplitSeq(made.Renames, ",") {
		if from, to, isPair := strings.Cut(strings.ReplaceAll(pair, " ", ""), ":"); isPair {
			steps = append(steps, newStep(smt.RenamesKey, []string{from, to}, from, to))
		}
	}

	for _, t := range slices.Concat(cfg.ColumnTypes(), smt.UnionEntries(made.Types)) {
		steps = append(steps, newStep(smt.TypesKey, []string{t.Column}, t.Text))
	}
	if types := cfg.TypeMap(); len(types) > 0 {
		steps = append(steps, newStep(smt.TypesKey, nil, types.String()))
	}

	for _, c := range smt.ComputedColumns(made.Computed) {
		steps = append(steps, newStep(computedKey, []string{c.Name}, c.Name, c.Text))
	}
	if made.Filter != "" {
		steps = append(steps, newStep(filterKey, nil, made.Filter))
	}

	lists := hiding.ListsOf(cfg)
	for _, name := range lists.Masked {
		steps = append(steps, hidingStep(config.MaskKey, []string{name}))
	}

	for _, name := range lists.Excluded {
		steps = append(steps, hidingStep(config.ExcludeKey, []string{name}))
	}
	if len(lists.Included) > 0 {
		steps = append(steps, hidingStep(config.IncludeKey, slices.Sorted(slices.Values(lists.Included))))
	}
	return steps
}

// transformSteps has a step for each column that a transform hides, and one for whatever else it does.
func transformSteps(cfg *config.Sink, topics []string) (steps []step) {
	for i, t := range cfg.Transforms {
		condition, applies := hiding.Condition(cfg, i, topics)
		if !applies {
			continue
		}

		hidden, kept := hiding.ByTransform(t), hiding.KeptBy(t)
		for _, name := range hidden {
			steps = append(steps, hidingStep(transformsKey, []string{name}, t.Class, condition, t.Options["replacement"]))
		}
		if len(kept) > 0 {
			steps = append(steps, hidingStep(transformsKey, nil, condition, kept))
		}

		options := t.Options
		if len(hidden)+len(kept) > 0 {
			options = map[string]string{"renames": t.Options["renames"]}
		}
		if len(hidden)+len(kept) == 0 || t.Options["renames"] != "" {
			steps = append(steps, newStep(transformsKey, nil, t.Class, condition, options))
		}
	}

	return steps
}

// reshapes reports whether a step is a transform that may do anything to a row.
func reshapes(s step) bool { return s.Property == transformsKey && !s.Hides }

// maxChanged limits Recipe.Changed, apart from the steps that hide (D9).
const maxChanged = 64

// Recipe returns the recipe that the table must have before it gets rows with its configuration, and reports whether that is a change.
func (t Table) Recipe() (next rebuildlog.Recipe, isNew bool) {
	stored, isRecorded := rebuildlog.Of(t.Snapshot).Recipe()
	steps := Steps(t.Config, t.Topics)
	if !isRecorded { // What an earlier release has found or allowed is left to the operator.
		return rebuildlog.Recipe{Steps: steps, Tried: t.earlierDecisions()}, true
	}
	if Same(stored.Steps, steps) {
		return stored, false
	}

	next = stored
	next.Steps = steps
	for _, s := range differing(stored.Steps, steps) {
		if !t.isConcerned(s, steps) {
			continue
		}

		next.Tried = slices.DeleteFunc(next.Tried, concernsProperties)
		if len(next.Changed) >= maxChanged && !s.Hides {
			s = newStep(transformsKey, nil) // This one stands for any change.
		}
		if !has(next.Changed, s) {
			next.Changed = append(next.Changed, s)
		}
	}

	return next, true
}

// differing returns the steps that only one list has, and the transforms and renames that have changed their order.
func differing(before, after []step) (steps []step) {
	var common [2][]step
	for i, lists := range [][2][]step{{before, after}, {after, before}} {
		for _, s := range lists[0] {
			if !has(lists[1], s) {
				steps = append(steps, s)
			} else if s.Property == transformsKey || s.Property == smt.RenamesKey {
				common[i] = append(common[i], s)
			}
		}
	}

	for i := range min(len(common[0]), len(common[1])) {
		a, b := common[0][i], common[1][i]
		if a.Digest != b.Digest && (!a.Hides || !b.Hides) {
			steps = append(steps, a, b)
		}
	}
	return steps
}

// isConcerned reports whether the table's rows can differ with and without a step. present are the steps of its configuration.
func (t Table) isConcerned(s step, present []step) bool {
	isAdded := has(present, s)
	switch {
	case len(s.Columns) == 0, s.Property == computedKey, s.Property == config.IncludeKey:
		return true
	case s.Property == transformsKey && (!isAdded || slices.ContainsFunc(present, reshapes)):
		return true // The table has no trace of what a transform removes, or may know it by another name.
	case s.Property == config.ExcludeKey && !isAdded:
		return t.sourceMayHave(s.Columns)
	}

	var stored []string
	for _, column := range t.columns().Source {
		stored = append(stored, column.Source)
	}
	return t.names(s.Columns, stored)
}

// sourceMayHave reports whether an event may have had one of some columns, which the table leaves out.
func (t Table) sourceMayHave(paths []string) bool {
	present, gone := drift.Names(t.State.Findings)
	return len(present) == 0 || t.names(paths, slices.Concat(present, gone, memo.SparseColumns.Get(t.State.Findings, "")))
}

// names reports whether the entries of a property name one of some columns, a member of it, or one that was flattened into it.
func (t Table) names(entries, columns []string) bool {
	paths := t.pathsOf(entries)
	separator := hiding.Separator(t.Config)
	for _, column := range columns {
		for _, path := range paths {
			root, _, _ := strings.Cut(path, ".")
			_, isFlattened := spelling.CutPrefix(column, root+separator)
			if spelling.Touches([]string{path}, column) || spelling.Covers([]string{path}, column) || (isFlattened && separator != "") {
				return true
			}
		}
	}

	return false
}

// pathsOf returns the entries of a property under all their names, without those of the form TABLE/COLUMN that are for other tables.
func (t Table) pathsOf(entries []string) (paths []string) {
	for _, entry := range entries {
		table, column, isConfined := strings.Cut(entry, "/")
		mayBeOwn := func(topic mergestate.Topic) bool {
			return topic.Mixed || topic.Table == "" || strings.HasSuffix(topic.Table, "\x00"+table)
		}

		paths = append(paths, entry)
		if isConfined && slices.ContainsFunc(t.State.Topics, mayBeOwn) {
			paths = append(paths, column)
		}
	}

	for _, r := range hiding.Renames(t.Config) {
		if spelling.Touches(paths, r.From) {
			paths = append(paths, r.To)
		}
	}
	return paths
}

func (t Table) columns() *evolve.Columns { return evolve.New(t.Snapshot.Schema(), evolve.Policy{}) }
