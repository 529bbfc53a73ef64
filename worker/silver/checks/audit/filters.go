package audit

import (
	"crypto/sha256"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/silver/checks/advice"
	"sluice.io/sluice/worker/silver/merge/decide"
	"sluice.io/sluice/worker/silver/table/known"
	"sluice.io/sluice/worker/silver/table/mergestate"
	"sluice.io/sluice/worker/silver/table/progress"
)

// maxDrops limits the conditions that the audit state remembers (D9).
const maxDrops = 64

// filter describes the filters of a configuration.
type filter struct {
	// conditions has a digest of each condition that a change must meet. The conditions themselves may contain values of rows.
	conditions []string
	// transforms reports whether some are Filter transforms, which drop a change without deleting its row.
	transforms bool
}

// drop is a condition that was in force when a change was dropped. The table may lack rows once the configuration no longer has it.
type drop struct {
	Condition string `json:"condition"`
	// Began and Ended report whether the first and the last row of a snapshot have arrived without the condition.
	Began bool `json:"began,omitempty"`
	Ended bool `json:"ended,omitempty"`
}

func filterOf(c *config.Sink) (f filter) {
	get := func(key string) string { return strings.TrimSpace(c.Raw[key]) }
	conditions := conjuncts(c.SilverFilter)
	for alias := range strings.SplitSeq(get("transforms"), ",") {
		transform := "transforms." + strings.TrimSpace(alias)
		predicate := "predicates." + get(transform+".predicate")
		negated := strings.EqualFold(get(transform+".negate"), "true")
		onlyTombstones := strings.HasSuffix(get(predicate+".type"), "RecordIsTombstone") && !negated
		if strings.HasSuffix(get(transform+".type"), "Filter") && !onlyTombstones {
			conditions = append(conditions, fmt.Sprintln(negated, get(predicate+".type"), get(predicate+".pattern"), get(predicate+".name")))
			f.transforms = true
		}
	}

	for _, text := range conditions {
		f.conditions = append(f.conditions, conditionDigest(text))
	}
	return f
}

func conditionDigest(text string) string { return fmt.Sprintf("%.6x", sha256.Sum256([]byte(text))) }

// InheritDrops gives a replacement what the findings of the old table say about the changes that a silver.filter has dropped.
func InheritDrops(t *known.Table, old mergestate.Findings, expression string) {
	var cache, oldCache stateCache
	l, dropped := cache.load(t.State.Findings), oldCache.load(old).Drops
	for _, text := range conjuncts(expression) {
		d := drop{Condition: conditionDigest(text)}
		if slices.Contains(dropped, d) && !slices.Contains(l.Drops, d) && len(l.Drops) < maxDrops {
			l.Drops = append(l.Drops, d)
		}
	}

	t.Unsaved = cache.store(&t.State.Findings, l) || t.Unsaved
}

// token matches a string of CEL, a logical operator, or any other character that is not a space.
var token = regexp.MustCompile(`"(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*'|&&|\|\||\S`)

// conjuncts splits an expression into the conditions that must all hold, without their spaces. Adding one makes no dropped row missing.
func conjuncts(expression string) []string {
	tokens := token.FindAllString(expression, -1)
	if len(tokens) == 0 {
		return nil
	}

	var parts []string
	depth, start := 0, 0
	for i, t := range tokens {
		switch {
		case t == "(" || t == "[" || t == "{":
			depth++
		case t == ")" || t == "]" || t == "}":
			depth--
		case depth > 0:
		case t == "||" || t == "?":
			return []string{strings.Join(tokens, "")}
		case t == "&&":
			parts = append(parts, strings.Join(tokens[start:i], ""))
			start = i + 1
		}
	}

	return append(parts, strings.Join(tokens[start:], ""))
}

// lacks reports whether the condition of a drop was taken back.
func (f filter) lacks(d drop) bool { return !slices.Contains(f.conditions, d.Condition) }

// trackFilters records the conditions under which the merge has dropped changes, and forgets those whose rows a snapshot or a reset
// has brought back.
func (x *check) trackFilters() {
	l := &x.auditState
	for i := range l.Drops {
		d := &l.Drops[i]
		if !x.filter.lacks(*d) {
			*d = drop{Condition: d.Condition}
			continue
		}
		for _, m := range x.w.Marks {
			d.Began = d.Began || beginsSnapshot(m.Change)
			d.Ended = d.Ended || endsSnapshot(m.Change)
		}
	}

	l.Drops = slices.DeleteFunc(l.Drops, func(d drop) bool { return d.Began && d.Ended && !x.table.History() && !x.w.SeveralSources() })
	if len(x.w.Winners) > 0 && Refetches(x.w) {
		l.Drops = slices.DeleteFunc(l.Drops, x.filter.lacks)
	}

	for _, condition := range x.filter.conditions {
		if d := (drop{Condition: condition}); x.w.Filtered && len(l.Drops) < maxDrops && !slices.Contains(l.Drops, d) {
			l.Drops = append(l.Drops, d)
		}
	}
}

// filterExplains reports whether a present or former filter can cause a symptom.
func (x *check) filterExplains(s symptom) bool {
	if x.filter.transforms || slices.ContainsFunc(x.auditState.Drops, x.filter.lacks) {
		return true
	}
	return s == unknownRow && len(x.filter.conditions) > 0 // the tombstone of a filtered row expires
}

// Refetches reports whether a merge has the records that a reset has read again for a table without bronze.
func Refetches(w *decide.Work) bool {
	for progressKey := range w.Progress {
		if strings.HasPrefix(progressKey, progress.RefetchedKey("")) {
			return true
		}
	}
	return false
}

// describeDrops returns the notice about rows that a former filter has left out.
func describeDrops(m *known.Table) (text, repair string) {
	text = "A filter dropped changes of this table, and has since been changed or removed. Rows that the current configuration accepts " +
		"may be missing or outdated."
	if advice.IsOnlyCopy(m.Snap) {
		return text, notice.Advise(advice.Refetch(m.Connector, m.Snap), advice.Fetches, "If it finds none, dismiss this notice.")
	}
	return text, notice.Advise(notice.Rebuild(m.Lake, m.Path, m.Connector), "A rebuild restores them from bronze.")
}
