package source

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/notice/phrase"
	"sluice.io/sluice/internal/text/spelling"
	"sluice.io/sluice/worker/privacy/hiding"
)

// checkHiding returns a warning for each mask and each entry of a list that matches nothing in the database, and for tables with children.
func (r *session) checkHiding(ctx context.Context) (findings []capture.Finding) {
	entries, err := timed(ctx, r.db.Tables)
	if err != nil {
		return []capture.Finding{{Warning: true, Text: "exclusions and masks were not checked: " + err.Error()}}
	}

	r.reviewExclusions(entries) // without the progress, former names are reported too
	texts := slices.Sorted(maps.Values(r.unmatched))
	texts = append(texts, unmatchedFields(r.Options, entries)...)
	r.reviewLists()
	for _, entry := range r.unmatchedNames {
		texts = append(texts, entry.text)
	}

	for _, sink := range r.currentSinks() {
		texts = append(texts, unmatchedMasks(r.Options, withAncestors(entries), sink)...)
	}

	for _, text := range texts {
		findings = append(findings, capture.Finding{Warning: true, Text: text})
	}
	return slices.Concat(findings, r.warnOfChildren(entries), r.checkGenerated(ctx, entries))
}

// matchedExclusions returns the entries of column.exclude.list that match a column of the catalog or of a stored table, which may be gone,
// and those that have matched before.
func matchedExclusions(o *capture.Options, entries []capture.Entry, stored map[capture.TableID]ancestry, before []string) (all []string) {
	if len(o.Columns.Exclude) == 0 {
		return nil
	}

	names := fullNames(entries)
	for id, a := range stored {
		for _, c := range a.Columns {
			names = append(names, fullName(id, c.Name))
			if c.excluded() {
				names = append(names, c.ExcludedAs)
			}
		}
	}

	for _, p := range o.Columns.Exclude {
		if expr := capture.Expression(p); slices.Contains(before, expr) || slices.ContainsFunc(names, p.MatchString) {
			all = append(all, expr)
		}
	}
	return all
}

func fullNames(entries []capture.Entry) (names []string) {
	for _, e := range entries {
		for _, c := range e.Columns {
			names = append(names, fullName(e.ID, c.Name))
		}
	}
	return names
}

// reviewExclusions finds the entries of column.exclude.list that have never matched a column. It runs before entries are applied.
func (r *session) reviewExclusions(entries []capture.Entry) {
	stored := map[capture.TableID]ancestry{}
	for id, t := range r.tables {
		stored[id] = t.ancestry
	}
	r.head.Matched = matchedExclusions(r.Options, withAncestors(entries), stored, r.head.Matched)
	r.unmatched = unmatchedExclusions(r.Options, entries, r.head.Matched)
}

// unmatchedExclusions returns a message for each entry of column.exclude.list that is not among the matched ones.
func unmatchedExclusions(o *capture.Options, entries []capture.Entry, matched []string) map[string]string {
	texts := map[string]string{}
	for _, expr := range without(expressions(o.Columns.Exclude), matched) {
		texts[expr] = fmt.Sprintf("%s in column.exclude.list "+phrase.MatchesNo+" column of the selected tables%s. "+
			"Write the column's present name as "+
			"SCHEMA.TABLE.COLUMN", expr, suggest(withoutSyntax(expr), fullNames(entries)))
	}
	return texts
}

// withoutSyntax returns the name that an entry of a list probably stands for.
func withoutSyntax(expr string) string { return strings.NewReplacer(`.*\.`, "", `\`, "").Replace(expr) }

// unmatchedFields returns a message for each entry of field.exclude.list that applies to no collection.
func unmatchedFields(o *capture.Options, entries []capture.Entry) (texts []string) {
	for _, field := range o.ExcludedFields {
		applies := func(e capture.Entry) bool {
			_, ok := capture.FieldIn(e.ID, field)
			return ok
		}
		if !slices.ContainsFunc(entries, applies) {
			texts = append(texts, field+" in field.exclude.list "+phrase.MatchesNo+" selected collection. Write it as DATABASE.COLLECTION.FIELD")
		}
	}

	return texts
}

// unmatchedMasks returns a message for each column that a sink hides, and that the tables to which the setting applies do not have.
func unmatchedMasks(o *capture.Options, entries []capture.Entry, sink *config.Sink) (texts []string) {
	columns := map[string][]string{} // by topic, and those of all topics under ""
	var topics []string
	for _, e := range entries {
		topic := o.Topic(e.ID)
		if !sink.Reads(topic) {
			continue
		}
		topics = append(topics, topic)
		for _, c := range e.Columns {
			columns[topic] = append(columns[topic], c.Name)
			columns[""] = append(columns[""], c.Name)
		}
	}

	for _, key := range slices.Sorted(maps.Keys(sink.Raw)) {
		topic, _, _ := config.SplitOverride(key)
		s := sink.For(topic)
		names := hiding.ByProperty(s)[config.PlainKey(key)]
		switch {
		case len(names) == 0 || len(topics) == 0 || config.HidingOf(key) != config.HidesListed:
		case topic != "" && !slices.Contains(topics, topic):
			if strings.HasPrefix(topic, o.TopicPrefix+".") || !sink.Reads(topic) { // otherwise it is for another source
				texts = append(texts, fmt.Sprintf("%s matches the topic of no selected table%s", key, suggest(topic, topics)))
			}
		case len(columns[topic]) == 0 || len(s.Transforms) > 0 || s.SilverColumnsComputed != "": // only events show the columns
		default:
			for _, name := range names {
				if !slices.ContainsFunc(columns[topic], func(c string) bool { return namesColumnOrMember(name, c) }) {
					texts = append(texts, fmt.Sprintf("%s in %s "+phrase.MatchesNo+" column%s. "+
						"If a column had that name earlier, keep it in the list, "+
						"or a rebuild will show its old values", name, key, suggest(name, columns[topic])))
				}
			}
		}
	}

	return texts
}

// namesColumnOrMember reports whether a name in a setting is that of a column, or the path of a member within it.
func namesColumnOrMember(name, column string) bool {
	return strings.HasPrefix(strings.ToLower(name)+".", strings.ToLower(column)+".")
}

// suggest returns a clause with the known name that is nearest to name, or "" if none is known. Of two names it compares as many of the
// last parts as both have, since a common mistake is a missing schema or an extra database.
func suggest(name string, known []string) string {
	clause, least := "", 1<<16
	ours := strings.Split(name, ".")
	for _, k := range known {
		theirs := strings.Split(k, ".")
		n := min(len(ours), len(theirs))
		tail := func(parts []string) string { return spelling.Fold(strings.Join(parts[len(parts)-n:], ".")) }
		if d := spelling.Distance(tail(ours), tail(theirs)); d < least {
			clause = "; the nearest is " + k
			least = d
		}
	}

	return clause
}
