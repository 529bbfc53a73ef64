package checks

import (
	"fmt"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/lakeformat/sinkcatalog"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/checks/advice"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/evolve/drift"
	"sluice.io/sluice/worker/silver/lifecycle/rebuildlog"
	"sluice.io/sluice/worker/silver/merge/decide"
	"sluice.io/sluice/worker/silver/table/known"
	"sluice.io/sluice/worker/silver/table/memo"
	"sluice.io/sluice/worker/silver/table/mergestate"
)

const (
	// kindChanged is about a change that the table has followed as far as it can. It is no finding, so a rebuild does not repeat it.
	kindChanged = "schema-changed"
	kindRenamed = "column-renamed"
	kindRescued = "value-rescued"
	kindType    = "type-not-applied"
)

// sourceChanges holds what the checks of columns and of renamed tables remember.
type sourceChanges struct {
	began  memo.Cache[beginning]
	search search
	drift  drift.Tracker

	alterations memo.Cache[[]alteration]
	oldest      oldestRows
}

// Drift is what a merge has found out about the columns of the source.
type Drift struct {
	Changes []drift.Change
	// Fresh reports whether they differ from those recorded so far, or are the first.
	Fresh bool
}

// Changed notes the changes of columns and the first rescued values in a merge that is decided. It returns sentences about them for the
// table's history. shown reports whether readers see the table.
func (wt *Watcher) Changed(w *decide.Work, d Drift, shown bool) (history []string) {
	m := wt.table
	for _, c := range d.Changes {
		if c.Kind == drift.Added && c.From != "" {
			wt.noteUnmasked(w, c)
		}

		switch c.Kind {
		case drift.Returned:
			w.StateChanged = w.State.Findings.Remove(kindRenamed, c.Column) || w.StateChanged
		case drift.Replaced:
			history = append(history, fmt.Sprintf("column %s went and %s came", c.From, c.Column))
			wt.noteUnmasked(w, c)

			if !c.Filled || wt.needsJoin(c.From, c.Column) {
				note(w, mergestate.Finding{Kind: kindRenamed, Subject: c.From, Values: []string{c.Column, tableOf(w)}})
				wt.noteAlteration(w, c, notice.Notice{Key: wt.changeKey(subjectReplaced + c.From)})
			} else if shown {
				wt.reporter.Raise(notice.Notice{
					Key:         wt.changeKey(c.From),
					Reopens:     true,
					Information: true,
					Text: fmt.Sprintf("The source column %s went away when %s appeared, and a snapshot fills %[2]s. The table keeps %[1]s, but does "+
						"not update it, so queries must read %[2]s.", c.From, c.Column),
				})
			}
		default:
			e := wt.explain(c)
			history = append(history, "column "+e.what+e.kept)
			if shown && !c.Filled {
				wt.raiseChanged(w, c, e)
			}
		}
	}

	wt.followAlterations(w, shown)
	for _, end := range slices.Concat(w.Ends, w.Truncates) {
		if end.Change.Kind == connectors.RowChange && !end.Change.After.IsZero() && !w.SeveralSources() {
			wt.endFilled(w, end.Change.After.Shape, shown)
		}
	}

	for _, col := range m.Columns.Source { // those of events that omit columns, or whose values were NULL so far
		if m.Snap != nil && col.At >= len(m.Snap.Schema().Fields) &&
			!slices.ContainsFunc(d.Changes, func(c drift.Change) bool { return c.Column == col.Source || c.From == col.Source }) {
			history = append(history, fmt.Sprintf("column %s was added as %s", col.Source, col.Type))
		}
	}

	for i := range w.Winners {
		img := w.Winners[i].Image
		if img == nil {
			continue
		}

		for k := range img.Rescue {
			name := m.Columns.Source[k].Source
			leavesNull := img.At(k).State != connectors.Present || m.Columns.Source[k].JSON != nil
			if m.Columns.Source[k].IsRescuedPlaceholder(img.Rescue[k]) {
				continue
			}

			if f, noted := w.State.Findings.Get(kindRescued, name); leavesNull && (!noted || f.Text == emptyHint) {
				wt.reporter.Clear(wt.changeKey(name)) // the finding says more about a new type, and ends with the rebuild that applies it
				note(w, mergestate.Finding{
					Kind:    kindRescued,
					Subject: name,
					Text:    hint(m.Columns.Source[k].Type, img.Rescue[k]),
					Values:  []string{img.Meta.EventID, tableOf(w)},
				})
				history = append(history, fmt.Sprintf("column %s has its first value in %s", name, lakeformat.ColRescued))
			}

			if col := &m.Columns.Source[k]; col.JSON != nil || col.Type.Kind == schema.Struct || col.Type.Kind == schema.Array {
				noteMembers(w, col, img.Rescue[k])
			}
		}
	}

	return history
}

// needsJoin reports whether a renamed column must be joined even if a snapshot fills it: it is in the key, or the settings leave out only
// one of its names.
func (wt *Watcher) needsJoin(from, to string) bool {
	m := wt.table
	return slices.Contains(m.Keys, from) || m.Columns.Wants(from, nil) != m.Columns.Wants(to, nil)
}

// endFilled ends the notices about values that older rows lack, for the columns of a complete snapshot.
func (wt *Watcher) endFilled(w *decide.Work, shape *connectors.Shape, shown bool) {
	for _, f := range w.State.Findings {
		if f.Kind == kindRenamed && len(f.Values) == 2 && shape.Index(f.Values[0]) >= 0 && !wt.needsJoin(f.Subject, f.Values[0]) {
			w.StateChanged = w.State.Findings.Remove(f.Kind, f.Subject) || w.StateChanged
		}
	}
	if shown {
		wt.clearFilled(w, shape)
	}
}

// hint returns what a rescued value shows about the type that its column needs, without giving the value away.
func hint(column schema.Type, rescued string) string {
	if column.Kind == schema.Decimal {
		return widerDecimal(column, rescued)
	}
	if (column.Kind == schema.Integer || column.Kind == schema.Long) && plainNumber.MatchString(rescued) {
		return fractionHint
	}
	return likelyUnit(rescued)
}

// fractionHint is the hint for a fraction in a column of integers.
const fractionHint = "double"

var plainNumber = regexp.MustCompile(`^"?-?(\d+)\.(\d+)"?$`)

// widerDecimal returns a decimal type for a number that has more digits after the point than its column, or "" if there is no useful one.
func widerDecimal(column schema.Type, rescued string) string {
	// PostgreSQL's quotients usually have up to 20 digits after the point. Beyond 28, too few would be left in front of it.
	const digits, usualScale, mostScale = 38, 20, 28
	parts := plainNumber.FindStringSubmatch(rescued)
	if parts == nil {
		return ""
	}

	needed := len(strings.TrimRight(parts[2], "0"))
	scale := max(needed, usualScale)
	if needed <= int(column.Scale) || scale > mostScale || len(parts[1])+scale > digits {
		return ""
	}
	return fmt.Sprintf("decimal(%d,%d)", digits, scale)
}

// likelyUnit returns the unit in which a rescued value is a time within a few years of 1970, or "" if it is no integer. Only for such
// times does the size of a number not tell its unit.
func likelyUnit(rescued string) string {
	n, err := strconv.ParseInt(strings.Trim(rescued, `"`), 10, 64)
	switch size := max(n, -n); {
	case err != nil:
		return ""
	case size < 1e11:
		return "ms"
	case size < 1e14:
		return "us"
	}

	return "ns"
}

// tableOf returns the prefix that confines the name of a column in a setting to the merge's source table. It is needed only if the
// table's topic may carry others.
func tableOf(w *decide.Work) string {
	c := w.Table.Config
	hasOneName := c.RoutesRows() || !w.SeveralSources() // A route names the source after its silver table.
	if !config.PathNeedsRow(c.SilverPath) || !hasOneName {
		return ""
	}

	for i := range w.Events {
		if src := w.Events[i].Prototype().Source; src != nil && src.Table != "" {
			return src.Table + "/"
		}
	}

	if c.RoutesRows() && path.Base(c.SilverPath) == "${table}" { // The rows that a rebuild copies name no table.
		return sinkcatalog.Unescape(path.Base(admin.Home(w.Table.Path))) + "/"
	}
	return ""
}

func (wt *Watcher) dismiss(kind string) string {
	return notice.Command("sluice", "connector", "notices", wt.table.Connector, "--dismiss", kind, "--table", wt.path)
}

// describeRenamed returns the notice about a column that another one has replaced.
func (wt *Watcher) describeRenamed(f mergestate.Finding) (text, repair string) {
	if len(f.Values) != 2 || wt.table.Held.HasHold(f.Values[0]) || wt.isFilled(f) {
		return "", ""
	}

	if wt.isReplaceable() && wt.table.Columns.Wants(f.Subject, nil) == wt.table.Columns.Wants(f.Values[0], nil) {
		return "", "" // The notice about the layout covers it.
	}

	repair = wt.migrationFix()
	if !wt.table.Columns.Wants(f.Subject, nil) {
		return fmt.Sprintf("The source column %s, which is excluded from the table, went away when %s appeared. If it was renamed, its "+
				"values are now readable in silver, and the suggested fix removes them.", f.Subject, f.Values[0]),
			notice.Advise(repair, "If it was not renamed, dismiss this notice.")
	}

	return fmt.Sprintf("The source column %s went away when %s appeared with the same type. If it was renamed, %[2]s is NULL in the rows "+
			"that have not changed since, and the suggested fix combines the two columns.", f.Subject, f.Values[0]),
		notice.Advise(repair, "If it was not renamed, dismiss this notice. Older rows then have no default in "+f.Values[0]+".")
}

const keepType = "To keep the current type, dismiss this notice."

// describeRescued returns the notice about a column with rescued values. Its command gives that column a type that holds them.
func (wt *Watcher) describeRescued(f mergestate.Finding) (text, repair string) {
	m := wt.table
	k := m.Columns.BySource(f.Subject)
	encoded, _ := m.State.Findings.Get(kindEncoded, "")
	if k < 0 || len(f.Values) != 2 || slices.Contains(encoded.Values, f.Subject) || wt.hasUnion(f.Subject) { // those have the better repair
		return "", ""
	}

	if f.Text == emptyHint { // Earlier releases have noted empty strings among numbers.
		return "", ""
	}

	col := &m.Columns.Source[k]
	text = fmt.Sprintf("The column %s has the type %s, and a value does not fit it (first seen in the event %s). In such rows the column "+
		"is NULL, and the value is stored in %s.", col.Name, col.Type, f.Values[0], lakeformat.ColRescued)
	hints := []string{""}
	if col.JSON != nil {
		text, hints[0] = describeNestedMisfit(m, k, f.Values[0])
	}

	if wider, waits := m.Columns.Deferred(k); waits {
		hints = append(hints, "Sluice is rewriting the table with the type "+typeName(col, wider)+", and will then move these values into the "+
			"column.")
		return text, notice.Advise(wt.dismiss(kindRescued), hints...)
	}

	if members, fix := describeMembers(m, col, f); members != "" {
		return members, fix
	}

	// As text, the column of a continued table's hidden partition would break the time filters of its queries.
	to := wt.holdingType(k)
	isContinuedTime := m.Columns.IsFixed(k) && slices.Contains(timeColumns(m.Config), col.Source)
	if to == "" || (to == "string" && isContinuedTime) {
		return text, notice.Advise(wt.dismiss(kindRescued), hints...)
	}

	if strings.HasPrefix(to, "timestamp") && strings.HasSuffix(to, ")") {
		hints = append(hints, "The value is a number too close to 1970 to detect its unit. If the source uses a different unit than the "+
			"suggested fix, change it to s, ms, us or ns.")
	}

	hints = append(hints, "The suggested fix changes the column to "+to+", which can store these values.")
	if to == "string" {
		hints = append(hints, effectOfText(col.Type.Kind))
	}

	isOnlyCopy := advice.IsOnlyCopy(m.Current()) || (m.Config.Appends() && m.Config.BronzeRetention > 0)
	if configured, _ := wt.configuredType(k); configured.Text != "" && isOnlyCopy {
		hints = append(hints, "That does not restore the values which "+smt.TypesKey+" has converted. If you have recently set it by "+
			"mistake, run `"+wt.rebuild()+" --undo` instead.")
	}

	repair = wt.snapshotFirst() + wt.rebuildAs(f.Values[1]+f.Subject, to)
	if types := wt.migratedTypes(); slices.Contains(types, f.Values[1]+f.Subject+":"+to) {
		if wt.isReplaceable() && slices.Contains(wt.outdatedColumns(), f.Subject) {
			return "", "" // The notice about the layout covers it.
		}

		repair = wt.migrationFix()
		if len(types) > 1 {
			hints = append(hints, "It also covers the other columns whose types the source has changed.")
		}
		if len(wt.suggestedRenames()) > 0 {
			hints = append(hints, "It also combines the columns that seem to have been renamed: remove "+smt.RenamesKey+
				" if they were not.")
		}
	}

	return text, notice.Advise(repair, append(hints, keepType)...)
}

// effectOfText returns what queries lose if a column of some type becomes text, or "".
func effectOfText(kind schema.Kind) string {
	switch kind {
	case schema.Byte, schema.Short, schema.Integer, schema.Long, schema.Decimal, schema.Double, schema.Float:
		return "All queries then compare its values as text, and sort 9 after 100, so keep the type if the other values are mistakes."
	case schema.Binary:
		return "Its bytes then become text, which does not join with a binary column such as a UUID."
	}
	return ""
}

// rebuildAs returns the command that rebuilds the table with another type for a column. It keeps the other declared types.
func (wt *Watcher) rebuildAs(column, typ string) string {
	return wt.table.Rebuild(smt.TypesKey, admin.OtherTypes+column+":"+typ)
}

// holdingType returns a type that holds the old and the rescued values of a column, or "" if another type would not help.
func (wt *Watcher) holdingType(k int) string {
	m := wt.table
	col := &m.Columns.Source[k]
	f, _ := m.State.Findings.Get(kindRescued, col.Source)
	switch t, differs := wt.configuredType(k); {
	case differs:
		return t.TypeText()
	case f.Text != "" && (t.Type.Kind == schema.Timestamp || t.Type.Kind == schema.TimestampNTZ) && !strings.HasSuffix(t.Text, f.Text+")"):
		return t.Type.String() + "(" + f.Text + ")"
	case col.Type.Kind == schema.Decimal && strings.HasPrefix(f.Text, "decimal("):
		return f.Text
	case f.Text == fractionHint && m.Columns.IsFixed(k): // It was not widened, because Iceberg cannot read a long as a double.
		return f.Text
	case f.Text == fractionHint && t.Type.Kind == schema.Long: // A declared type is not widened either.
		return f.Text
	}

	if t, err := schema.ParsePrimitive(wt.drift.DeclaredType(m.State.Findings, col.Source)); err == nil {
		if to, change := evolve.Unify(col.Type, t); change == evolve.Wider {
			return to.String()
		}
		if col.Type.Kind == schema.String && t.Kind == schema.String {
			return ""
		}
	}

	if col.Type.Kind == schema.String && m.PartitionedBy(k) {
		return ""
	}
	return "string"
}

// configuredType returns the type of a column in silver.columns.types, and reports whether the table has another one.
func (wt *Watcher) configuredType(k int) (t smt.ColumnType, differs bool) {
	m := wt.table
	col := &m.Columns.Source[k]
	for _, d := range slices.Backward(m.Config.ColumnTypes()) {
		if m.Columns.Calls([]string{withoutTable(m, d.Column)}, col.Source, nil) {
			return d, !d.Type.Equal(evolve.SourceType(col.Type)) && !m.Columns.Calls(m.Lists().Masked, col.Source, nil)
		}
	}

	return t, false
}

// withoutTable returns a name in a setting without the prefix that confines it to this table.
func withoutTable(m *known.Table, name string) string {
	for _, topic := range m.State.Topics {
		name = strings.TrimPrefix(name, topic.Table[strings.LastIndexByte(topic.Table, 0)+1:]+"/")
	}
	return name
}

// typeNotices returns the notice about existing columns that do not have their type of silver.columns.types, if there are any.
func (wt *Watcher) typeNotices() []notice.Notice {
	m := wt.table
	if m.Delta == nil || m.Config.Raw[smt.TypesKey] == "" {
		return nil
	}

	var others []string
	for k, col := range m.Columns.Source {
		if t, differs := wt.configuredType(k); differs {
			others = append(others, fmt.Sprintf("%s is %s, not %s", col.Name, typeName(&col, col.Type), t.Type))
		} else if to, differs := m.MappedType(m.Snap, &col); differs {
			others = append(others, fmt.Sprintf("%s is %s, not %s", col.Name, typeName(&col, col.Type), to))
		}
		others = append(others, membersWithOtherTypes(m, &col)...)
	}

	if others == nil {
		return nil
	}

	repair := wt.rebuild()
	if recipe, _ := rebuildlog.Of(m.Snap).Recipe(); recipe.Awaits(smt.TypesKey) && !m.Config.SilverManualRebuilds {
		repair = "# No action is needed. Sluice rebuilds the table when it is its turn."
	}

	return []notice.Notice{{
		Kind:   kindType,
		Table:  wt.path,
		Repair: repair,
		Text: fmt.Sprintf("The table was created before %s was set: %s. New values that do not fit go to %s until it is rebuilt.",
			smt.TypesKey, strings.Join(others, "; "), lakeformat.ColRescued),
	}}
}
