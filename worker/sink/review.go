package sink

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/sys/guard"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/silver"
)

// review compares a new configuration with the existing tables. It loads each log once, and says what it could not read.
type review struct {
	*connector
	// old is nil for a new connector.
	old  *config.Sink
	node class.Node
	lake objstore.Bucket
	// progress keeps the bronze and offsets tables, which many silver tables may share.
	progress class.RecentTables
	// byPath has the sorted topics of each table task.
	byPath map[string][]string
	groups []*topicGroup
	// unread names what has not been checked.
	unread []string
}

// topicGroup has some topics with the same tables, and with changed properties.
type topicGroup struct {
	*review
	topics []string
	// own and before are their new and old properties. They are the same for a new connector.
	own, before *config.Sink
	tables      []*tableCheck
	hasUnread   bool
}

// tableCheck has the findings about one table of a group.
type tableCheck struct {
	*topicGroup
	path     string
	problems []config.Problem
	// misfit and table are set if the table contradicts the new properties, and obstacle if no rebuild can resolve that.
	misfit   *silver.Misfit
	table    *delta.Snapshot
	obstacle error
	// isRebuilt reports whether the table's task will rebuild it, and expiresVersions whether its earlier versions then expire early.
	isRebuilt, expiresVersions bool
	// columns are those that the table stores or hides. They are read only if a check needs them.
	columns, revealed []string
}

// groupTopics sets byPath and groups.
func (r *review) groupTopics(topics []string) {
	r.byPath = map[string][]string{}
	for _, topic := range topics {
		if path := r.SilverTable(topic); path != "" {
			r.byPath[path] = append(r.byPath[path], topic)
		}
	}

	for _, path := range slices.Sorted(maps.Keys(r.byPath)) {
		size := len(r.byPath[path])
		if layout.Of(r.Sink, r.byPath[path][0]).HasManyTables() {
			size = 1
		}

		for group := range slices.Chunk(r.byPath[path], size) {
			if slices.ContainsFunc(group, func(topic string) bool { return !r.sameFor(r.old, topic) }) {
				r.addGroup(group...)
			}
		}
	}
}

func (r *review) addGroup(topics ...string) *topicGroup {
	g := &topicGroup{review: r, topics: topics, own: r.ForTopics(topics...), before: cmp.Or(r.old, r.Sink).ForTopics(topics...)}
	r.groups = append(r.groups, g)
	return g
}

// isWritten reports whether the connector already writes the group's tables.
func (g *topicGroup) isWritten() bool { return g.hasWritten(g.topics[0]) }

func (g *topicGroup) markUnread(name string) {
	g.hasUnread = true
	g.unread = append(g.unread, name)
}

// readTables passes each table to the checks of all groups that feed it.
func (r *review) readTables(ctx context.Context) {
	checks := map[string][]*tableCheck{}
	errs := guard.Each(r.groups, layout.TablesAtOnce, func(g *topicGroup) error { return g.listTables(ctx) })
	for i, g := range r.groups {
		if errs[i] != nil {
			g.markUnread("the tables of " + g.topics[0])
		}
		for _, c := range g.tables {
			checks[c.path] = append(checks[c.path], c)
		}
	}

	counting, cancel := context.WithTimeout(ctx, countExpiringTimeout)
	defer cancel()

	unread := layout.Read(ctx, r.lake, slices.Sorted(maps.Keys(checks)), func(path string, table *delta.Snapshot) error {
		next, err := nextVersion(ctx, table)
		for _, c := range checks[path] {
			c.checkExcludedKeys(next)
			if next != nil {
				c.checkSortOrder(next)
				c.findContradiction(next)
			}
			if next != nil && next == table {
				err = cmp.Or(err, c.checkCorrection(ctx, table))
			}

			if table != nil {
				c.checkConversions(table)
				c.checkMaskedTypes(table)
				c.checkRetention(counting, table)
				err = cmp.Or(err, c.readColumns(ctx, table))
			}
		}

		return err
	})

	// Obstacles come last, since they take many requests.
	all := slices.Concat(slices.Collect(maps.Values(checks))...)
	errs = guard.Each(all, layout.TablesAtOnce, func(c *tableCheck) error { return c.findObstacle(ctx) })
	for i, c := range all {
		if cmp.Or(unread[c.path], errs[i]) != nil {
			c.markUnread(c.path)
			c.checkExcludedKeys(nil) // The configuration may name the key.
		}
	}
}

func (g *topicGroup) listTables(ctx context.Context) error {
	open := layout.Through(ctx, g.lake, g.progress.Open)
	paths, err := layout.Of(g.Sink, g.topics[0]).Tables(open)
	for _, path := range paths {
		g.tables = append(g.tables, &tableCheck{topicGroup: g, path: path})
	}
	return err
}

// findings returns the refusals, or else all warnings.
func (r *review) findings() []config.Problem {
	var general, problems []config.Problem
	var contradictions []*tableCheck
	for _, g := range r.groups {
		general = append(general, slices.Concat(g.filterWarning(), g.messageWarning(), g.loadTimeWarning(), g.unreadRetentionWarning())...)
		general = append(general, slices.Concat(g.leftoverKeyWarnings(), g.appendedWarning())...)
		for _, c := range g.tables {
			problems = append(problems, c.problems...)
			if c.misfit != nil && !c.isRebuilt {
				contradictions = append(contradictions, c)
			}
		}
	}

	if refusals := slices.DeleteFunc(slices.Clone(problems), func(p config.Problem) bool { return p.Note }); len(refusals) > 0 {
		return shortened(refusals)
	}

	problems = slices.Concat(conflicts(contradictions), r.revealWarning(), r.correctionNotes(), general, problems, r.unknownColumnWarnings())
	return shortened(slices.Concat(problems, r.overriddenNotes(r.old), Unchecked(r.unread)))
}

// Unchecked returns the warning about the things that a validation could not read, if there are any.
func Unchecked(names []string) []config.Problem {
	if len(names) == 0 {
		return nil
	}

	text := "not checked: " + listed(slices.Sorted(slices.Values(names)), ", ") + " could not be read, or not in time, so warnings about " +
		"them may be missing. `sluice connector status` reports a table that is damaged or has stopped."
	return []config.Problem{warning(apitypes.EffectUnchecked, text)}
}

func warning(effect, text string) config.Problem {
	return config.Problem{Note: true, Kind: effect, Reason: text}
}

// shortened keeps up to maxTables different problems of each kind, so that one kind cannot crowd out another.
func shortened(problems []config.Problem) (kept []config.Problem) {
	counts, last := map[string]int{}, map[string]int{}
	for _, p := range distinct(problems) {
		counts[p.Kind]++

		if counts[p.Kind] <= maxTables {
			last[p.Kind] = len(kept)
			kept = append(kept, p)
		}
	}

	for kind, count := range counts {
		if count > maxTables {
			kept[last[kind]].Reason += fmt.Sprintf(" (%d more such messages are not shown.)", count-maxTables)
		}
	}
	return kept
}

// listed joins the first maxTables different phrases, and counts the others.
func listed(all []string, separator string) string {
	phrases := distinct(all)
	if len(phrases) > maxTables {
		phrases = append(phrases[:maxTables], fmt.Sprintf("and %d more", len(phrases)-maxTables))
	}
	return strings.Join(phrases, separator)
}

// distinct returns the first occurrence of each item.
func distinct[T comparable](all []T) []T {
	isSeen := map[T]bool{}
	return slices.DeleteFunc(slices.Clone(all), func(item T) bool {
		isRepeat := isSeen[item]
		isSeen[item] = true
		return isRepeat
	})
}
