package checks

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/text/spelling"
	"sluice.io/sluice/worker/privacy/hiding"
	"sluice.io/sluice/worker/silver/checks/advice"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/table/known"
	"sluice.io/sluice/worker/silver/table/memo"
	"sluice.io/sluice/worker/silver/table/mergestate"
)

// A mask or an exclusion applies to later merges only. When a run begins with a new one, all rows are older than it, so a sample shows
// whether the table has the values that it should hide.

const (
	kindReadable = "values-readable"
	// subjectKey is the subject of the finding about excluded columns of the key.
	subjectKey = "key"
)

// hidden holds what this run has found in the columns that the configuration hides.
type hidden struct {
	read     bool
	readable []string
	// onlyHashes has those of them that a mask would cover.
	onlyHashes []string
	// nextVacuumCheck is when recheckOldVersions looks into the lake again.
	nextVacuumCheck time.Time
}

// cover reports whether a value that is not NULL is what a setting leaves of a column.
type cover func(*connectors.Value) bool

var digest = regexp.MustCompile(`^[0-9a-f]{64}$`)

func hashed(v *connectors.Value) bool { return digest.MatchString(v.Str) }
func dropped(*connectors.Value) bool  { return false }

// blanked returns the cover of MaskField. It judges only texts and integers.
func blanked(replacement string) cover {
	return func(v *connectors.Value) bool {
		switch v.Kind {
		case schema.String:
			return v.Str == replacement
		case schema.Integer, schema.Long:
			return v.Int == 0 || strconv.FormatInt(v.Int, 10) == replacement
		}
		return true
	}
}

// Hides reports whether a configuration may mask or exclude columns. An event store decides that itself.
func Hides(c *config.Sink) bool {
	return c.EventKeys == nil && len(c.Views) == 0 && (hiding.Any(c) || hiding.Reviews(c))
}

// coverOfTransforms returns how the transforms that apply to all rows of a table hide a column, or nil. since has the last
// one that does, and those after it.
func coverOfTransforms(m *known.Table, column string) (found cover, since []config.Transform) {
	c := m.Config
	addsColumns := func(t config.Transform) bool {
		return !strings.HasSuffix(t.Class, "MaskField$Value") && !strings.HasSuffix(t.Class, "ReplaceField$Value")
	}

	for i, t := range c.Transforms {
		isSkipped := func(topic mergestate.Topic) bool { return !hiding.AppliesToAll(c, i, topic.Name) }
		if t.Predicate != "" && (len(m.State.Topics) == 0 || slices.ContainsFunc(m.State.Topics, isSkipped)) {
			continue
		}

		kept := hiding.KeptBy(t)
		switch {
		case len(kept) > 0 && !slices.ContainsFunc(c.Transforms[i+1:], addsColumns) && omits(m, kept, column):
			found = dropped
		case !m.Columns.Lists(hiding.ByTransform(t), column, nil):
			continue
		case strings.HasSuffix(t.Class, "MaskField$Value"):
			found = blanked(t.Options["replacement"])
		default:
			found = dropped
		}

		since = c.Transforms[i:]
	}

	return found, since
}

// Reveals reports whether storing v in a column would show a value that the configuration hides.
func Reveals(m *known.Table, column string, v connectors.Value) bool {
	if !Hides(m.Config) || v.State != connectors.Present {
		return false
	}
	covered := coverOf(m, column)
	return covered != nil && !covered(&v)
}

// coverOf returns how the configuration hides a column, or nil.
func coverOf(m *known.Table, column string) cover {
	c := m.Config
	identifies := m.IsKeyless() || slices.Contains(m.Keys, column)
	namesColumn := func(t config.Transform) bool { return m.Columns.Lists(hiding.ByTransform(t), column, nil) }
	hasOwnValues := m.State != nil && memo.Has(m.State.Findings, memo.OwnValues, column)
	switch {
	case !identifies && unlisted(m, column):
		return dropped
	case m.Columns.Lists(m.Lists().Masked, column, nil):
		return hashed
	// The record's key may supply it.
	case slices.Contains(m.Keys, column) && !hasOwnValues && !slices.ContainsFunc(c.Transforms, namesColumn):
		return nil
	}

	if found, since := coverOfTransforms(m, column); found != nil && !isMade(c, since, column) {
		return found
	}
	return coverOfMembers(m, column) // Members are hidden last, whichever step has made their column.
}

// isMade reports whether some transforms of a configuration, or its computed columns, may put other values into a column.
func isMade(c *config.Sink, transforms []config.Transform, column string) bool {
	isColumn := func(name string) bool { return strings.EqualFold(strings.Trim(name, " !?"), column) }
	isTarget := func(r hiding.Rename) bool { return isColumn(r.To) }
	computed := regexp.MustCompile(`(?i)['"]` + regexp.QuoteMeta(strings.ToValidUTF8(column, "")) + `['"]\s*:`)
	if slices.ContainsFunc(hiding.Renames(&config.Sink{Transforms: transforms}), isTarget) || computed.MatchString(c.SilverColumnsComputed) {
		return true
	}

	for _, t := range transforms {
		for option, value := range t.Options {
			namesColumn := option == "field" || strings.HasSuffix(option, ".field") || option == "spec"
			names := strings.FieldsFunc(value, func(r rune) bool { return r == ',' || r == ':' })
			if namesColumn && slices.ContainsFunc(names, isColumn) {
				return true
			}
		}
	}

	return false
}

// unlisted reports whether an exclude list has a column, the include list omits it, or it has not passed the review.
func unlisted(m *known.Table, column string) bool {
	c, lists := m.Config, m.Lists()
	if m.Columns.Calls(lists.Excluded, column, nil) || m.AwaitsReview(column) {
		return true
	}
	return len(lists.Included) > 0 && omits(m, slices.Concat(lists.Included, c.SilverPartitionBy, []string{c.SilverRetentionColumn}), column)
}

// omits reports whether an include list lacks a column under all its names.
func omits(m *known.Table, list []string, column string) bool {
	included := slices.Concat(list, evolve.Parents(list))
	renames := hiding.Renames(m.Config)
	for _, r := range renames {
		if r.KeepsAlias && spelling.Index(included, r.From) >= 0 {
			included = append(included, r.To)
		}
	}

	for _, r := range slices.Backward(renames) { // the values in the column with the old name are still wanted
		if spelling.Index(included, r.To) >= 0 {
			included = append(included, r.From)
		}
	}
	return !m.Columns.Calls(included, column, nil)
}

// keptAsIdentity returns the columns that a table without a key goes on storing although a list leaves them out, because they identify
// its rows. They need no sample, since the next row may bring a value.
func keptAsIdentity(m *known.Table) (columns []string) {
	if !m.IsKeyless() || !Hides(m.Config) {
		return nil
	}
	for _, col := range m.Columns.Source {
		if unlisted(m, col.Source) && coverOf(m, col.Source) == nil {
			columns = append(columns, col.Source)
		}
	}
	return columns
}

// inspectHidden looks for readable values of hidden columns in the key, in the current rows and in old versions.
func (wt *Watcher) inspectHidden(ctx context.Context) error {
	wt.findExcludedKey()
	wt.findUnsaltedKey()
	return errors.Join(wt.findReadable(ctx), wt.recheckOldVersions(ctx))
}

func (wt *Watcher) describeReadable(f mergestate.Finding) (text, repair string) {
	switch f.Subject {
	case subjectOldVersions:
		return wt.describeOldVersions(f)
	case subjectKey:
		masking := hiding.SaltedRebuild(wt.table.Config, wt.setAndRebuild(config.MaskKey, wt.table.Lists().Masked, f.Values))
		return f.Text, notice.Advise(masking, "You can also rebuild the table with other silver.keys.")
	case subjectUnsalted:
		return f.Text, wt.rebuildHidden()
	}

	return wt.withErasureAdvice(f.Text, notice.Advise(wt.rebuildHidden(),
		"A rebuild applies the configuration to those rows. Old versions of the table keep the values until they are vacuumed."), f.Values)
}

// findExcludedKey notes the columns of the key that the configuration excludes. The table has them nevertheless.
func (wt *Watcher) findExcludedKey() {
	m := wt.table
	stored := slices.DeleteFunc(slices.Clone(m.Keys), func(name string) bool {
		return !m.Columns.Calls(m.Lists().Excluded, name, nil) || m.Columns.Calls(m.Lists().Masked, name, nil)
	})
	if len(stored) == 0 || !Hides(m.Config) {
		m.Unsaved = m.State.Findings.Remove(kindReadable, subjectKey) || m.Unsaved
		return
	}

	m.Unsaved = m.State.Findings.Put(mergestate.Finding{
		Kind:    kindReadable,
		Subject: subjectKey,
		Values:  stored,
		Text: fmt.Sprintf("silver.columns.exclude lists %s, but the table stores the values, because they are part of its key. The suggested "+
			"fix masks them, which requires silver.columns.mask.salt.",
			strings.Join(stored, ", ")),
	}) || m.Unsaved
}

// findReadable notes the hidden columns that have readable values. A column stays noted until it is not hidden any more.
func (wt *Watcher) findReadable(ctx context.Context) error {
	m, h := wt.table, &wt.hidden
	if !h.read {
		covers := map[string]cover{}
		for _, col := range m.Columns.Source {
			if how := coverOf(m, col.Source); how != nil && Hides(m.Config) {
				covers[col.Source] = how
			}
		}

		noted := slices.DeleteFunc(notedInClear(m.State.Findings), func(name string) bool {
			i := m.Columns.BySource(name)
			return i < 0 || covers[m.Columns.Source[i].Source] == nil
		})

		maps.DeleteFunc(covers, func(name string, _ cover) bool { return slices.Contains(noted, name) })
		sampled, err := sampleReadable(ctx, m.Snap, covers)
		if err != nil {
			return err
		}

		h.onlyHashes, err = sampleHashes(ctx, m, sampled)
		if err != nil {
			return err
		}

		h.read = true
		h.readable = slices.Concat(noted, sampled, keptAsIdentity(m))
		slices.Sort(h.readable)
	}

	if !slices.Equal(h.onlyHashes, memo.OnlyHashes.Get(m.State.Findings, "")) {
		m.Unsaved = memo.OnlyHashes.Put(&m.State.Findings, "", h.onlyHashes) || m.Unsaved
	}

	if len(h.readable) == 0 {
		m.Unsaved = m.State.Findings.Remove(kindReadable, "") || m.Unsaved
		return nil
	}
	rows := "rows that were merged earlier"
	if len(keptAsIdentity(m)) > 0 {
		rows = "both old and new rows, because a table without a key identifies its rows by all columns"
	}

	if slices.ContainsFunc(h.readable, func(column string) bool { return unlisted(m, column) }) {
		rows += " (as hashes, where a mask applied)"
	}

	m.Unsaved = m.State.Findings.Put(mergestate.Finding{
		Kind:   kindReadable,
		Values: h.readable,
		Text:   fmt.Sprintf("The configuration %s, but the values are still readable in %s.", describeHiding(m, h.readable), rows),
	}) || m.Unsaved
	return nil
}

// notedInClear returns the columns that are noted as readable, except those with only hashes, which each configuration judges anew.
func notedInClear(findings mergestate.Findings) []string {
	f, _ := findings.Get(kindReadable, "")
	hashes := memo.OnlyHashes.Get(findings, "")
	return slices.DeleteFunc(slices.Clone(f.Values), func(name string) bool { return slices.Contains(hashes, name) })
}

// sampleHashes returns those of some columns that the configuration leaves out, and in which a sample has only hashes.
func sampleHashes(ctx context.Context, m *known.Table, columns []string) ([]string, error) {
	covers := map[string]cover{}
	for _, name := range columns {
		if unlisted(m, name) {
			covers[name] = hashed
		}
	}

	inClear, err := sampleReadable(ctx, m.Snap, covers)
	return slices.DeleteFunc(slices.Sorted(maps.Keys(covers)), func(name string) bool { return slices.Contains(inClear, name) }), err
}

// describeHiding returns a clause that says what the configuration does with some columns that it does not show.
func describeHiding(m *known.Table, columns []string) string {
	var listed, held, clauses []string
	for _, column := range columns {
		if m.AwaitsReview(column) {
			held = append(held, column)
		} else {
			listed = append(listed, column)
		}
	}

	if len(listed) > 0 {
		clauses = append(clauses, "masks or excludes "+describeParts(m, listed))
	}
	if len(held) > 0 {
		clauses = append(clauses, "holds "+strings.Join(held, ", ")+" for review")
	}
	return strings.Join(clauses, " and ")
}

// withErasureAdvice extends a notice about readable columns by how to remove their values from the whole lake.
func (wt *Watcher) withErasureAdvice(problem, fix string, columns []string) (text, repair string) {
	m := wt.table
	needed := slices.Concat(m.Keys, m.Config.SilverPartitionBy, m.Config.SilverSequenceBy) // an erasure refuses these
	paths, narrowed := hiddenParts(m, slices.DeleteFunc(slices.Clone(columns), m.AwaitsReview))

	var commands, kept []string
	for _, column := range paths {
		if spelling.Index(needed, column) >= 0 {
			kept = append(kept, column)
		} else {
			commands = append(commands, "`"+notice.Command("sluice", "table", "erase", wt.path, "--column", column)+"`")
		}
	}

	text, repair = problem, fix
	expiry := ""
	if !advice.IsOnlyCopy(m.Snap) {
		text += " Bronze keeps them too."
		expiry = ", and only bronze.retention.ms removes it from bronze"
	}

	if len(commands) > 0 {
		repair = notice.Advise(repair, "To remove them from the whole lake instead, which makes the column or its mask NULL, run "+
			strings.Join(commands, " and ")+". That also ends time travel to earlier versions.")
	}

	if len(narrowed) > 0 {
		repair = notice.Advise(repair, fmt.Sprintf("To remove a field that %s omits from the whole lake, erase it by its path, as in --column "+
			"%s.FIELD.", config.IncludeKey, narrowed[0]))
	}

	if len(kept) > 0 {
		repair = notice.Advise(repair,
			fmt.Sprintf("The table needs %s for its key, partitions or order, so it cannot be erased%s.", strings.Join(kept, ", "), expiry))
	}

	if slices.ContainsFunc(columns, m.AwaitsReview) {
		repair = notice.Advise(repair, hiding.StartAdvice(m.Config))
	}
	return text, repair
}
