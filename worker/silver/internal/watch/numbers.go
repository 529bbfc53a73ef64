package watch

import (
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/decide"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/internal/memo"
	"sluice.io/sluice/worker/silver/state"
)

// Some producers of JSON write "" for a missing number. If a number comes first, each "" is rescued. If "" comes first, the field becomes
// text, and so do its numbers. A declared type corrects both, because it reads "" as NULL.
//
// When a field of text gets its first JSON number, it is judged by the merge and a sample of the table. If it has only "" and numbers, it
// gets a finding of kindTextOrder, whose values are its column and its entry of silver.columns.types. Any other text ends that
// for good.

// emptyHint is the Text of that finding, and of the one about a column of numbers that has only rescued "".
const emptyHint = "empty"

const emptyJSON = `""`

var jsonNumber = regexp.MustCompile(`^-?(0|[1-9]\d*)(\.\d+)?([eE][-+]?\d+)?$`)

// contents says what a field of text has.
type contents struct {
	column                         *evolve.Column
	hasEmpty, hasFraction, hasText bool
}

// add notes a JSON value. Codes such as 007, and integers beyond a long, are text.
func (c *contents) add(raw string) {
	text := strings.Trim(raw, `"`)
	switch {
	case raw == emptyJSON:
		c.hasEmpty = true
	case !jsonNumber.MatchString(text):
		c.hasText = true
	case strings.ContainsAny(text, ".eE"):
		c.hasFraction = true
	default:
		if _, err := strconv.ParseInt(text, 10, 64); err != nil {
			c.hasText = true
		}
	}
}

// eachText calls visit with the path and the JSON of each part of a value that its column stores as text.
func eachText(col *evolve.Column, v connectors.Value, visit func(path, raw string)) {
	switch {
	case v.State != connectors.Present:
	case col.JSON == nil:
		visit(col.Source, string(evolve.AppendJSON(nil, v)))
	case v.Kind == schema.String:
		col.JSON.EachText(col.Source, v.Str, visit)
	default:
		col.JSON.EachText(col.Source, string(evolve.AppendTyped(nil, v, evolve.SourceType(col.Type))), visit)
	}
}

// suspects returns the fields of text that have the finding, or that get their first JSON number in a merge.
func (wt *Watcher) suspects(w *decide.Work) map[string]*contents {
	m, fields := wt.table, map[string]*contents{}
	for _, f := range w.State.Findings {
		if f.Kind == kindTextOrder && f.Text == emptyHint && m.Columns.BySource(f.Values[0]) >= 0 {
			col := &m.Columns.Source[m.Columns.BySource(f.Values[0])]
			fields[f.Subject] = &contents{column: col, hasEmpty: true, hasFraction: strings.HasSuffix(f.Values[1], fractionHint)}
		}
	}

	// A row with a converted value has an image. One that only omits optional fields does not, and counts as having all columns.
	hasImages := slices.ContainsFunc(w.Winners, func(row decide.Winner) bool { return row.Image != nil })
	for i := range w.Events {
		e, sampled := &w.Events[i], isSampled(i, len(w.Events))
		if !sampled && !hasImages {
			continue
		}

		shape := e.Prototype().After.Shape
		if shape == nil || shape.Types != nil || evolve.IsDocument(shape) || (!sampled && w.HasAllColumns(e)) {
			continue
		}

		row := w.Peek(e).After
		for k, at := range m.Columns.Plan(row).Src {
			col := &m.Columns.Source[k]
			isConverted := at >= 0 && col.Type.Kind == schema.String && isNumber(row.Values[at].Kind)
			isNested := at >= 0 && sampled && col.JSON != nil
			if (!isConverted && !isNested) || m.IsKeyCol(k) || m.Columns.IsFixed(k) {
				continue
			}

			eachText(col, row.Values[at], func(path, raw string) {
				_, isNoted := w.State.Findings.Get(kindTextOrder, path)
				if !isNoted && fields[path] == nil && !memo.Has(w.State.Findings, memo.TextField, path) && jsonNumber.MatchString(raw) {
					fields[path] = &contents{column: col}
				}
			})
		}
	}

	return fields
}

func isNumber(k schema.Kind) bool { return k == schema.Long || k == schema.Double }

// checkNumbers judges the suspects of a merge.
func (wt *Watcher) checkNumbers(ctx context.Context, w *decide.Work) error {
	fields := wt.suspects(w)
	if len(fields) == 0 || len(w.Events) == 0 {
		return nil
	}

	add := func(path, raw string) {
		if c := fields[path]; c != nil {
			c.add(raw)
		}
	}

	columns, unsampled := map[*evolve.Column]bool{}, map[string]cover{}
	for _, c := range fields {
		columns[c.column] = true
		if !c.hasEmpty && wt.table.Snap != nil {
			unsampled[c.column.Source] = func(v *connectors.Value) bool {
				eachText(c.column, *v, add)
				return true
			}
		}
	}

	if len(unsampled) > 0 {
		if _, err := sampleReadable(ctx, wt.table.Snap, unsampled); err != nil {
			return err
		}
	}

	for i := range w.Events {
		row := w.Peek(&w.Events[i]).After
		for col := range columns {
			eachText(col, row.Get(col.Source), add)
		}
	}

	for _, path := range slices.Sorted(maps.Keys(fields)) {
		c, typ := fields[path], "long"
		if c.hasFraction {
			typ = fractionHint
		}

		if c.hasEmpty && !c.hasText {
			entry := tableOf(w) + path + ":" + typ
			note(w, state.Finding{Kind: kindTextOrder, Subject: path, Text: emptyHint, Values: []string{c.column.Source, entry}})
		} else {
			w.State.Findings.Remove(kindTextOrder, path)
			markChanged(w, memo.TextField.Set(&w.State.Findings, path))
		}
	}

	return nil
}

func (wt *Watcher) describeNumbers(f state.Finding) (text, repair string) {
	return fmt.Sprintf("%s has numbers, but is stored as text because of its empty strings, so queries sort 9 after 120. The suggested fix "+
		"stores numbers, with NULL for each empty string. To keep the text, dismiss this notice.", f.Subject), wt.numbersFix()
}

// hasOnlyEmpties reports whether the rescued values of a finding stand for missing numbers, and not for a new type in the source's schema.
func (wt *Watcher) hasOnlyEmpties(f state.Finding) bool {
	return f.Text == emptyHint && wt.drift.DeclaredType(wt.table.State.Findings, f.Subject) != "string"
}

// numbersFix returns the rebuild that declares the types of all fields with "" among their numbers.
func (wt *Watcher) numbersFix() string {
	m := wt.table
	var entries []string
	for _, f := range m.State.Findings {
		switch k := m.Columns.BySource(f.Subject); {
		case f.Text != emptyHint:
		case f.Kind == kindTextOrder:
			entries = append(entries, f.Values[1])
		case f.Kind == kindRescued && k >= 0 && wt.hasOnlyEmpties(f):
			entries = append(entries, f.Values[1]+f.Subject+":"+wt.holdingType(k))
		}
	}

	return m.Rebuild(config.ColumnTypesKey, admin.OtherTypes+strings.Join(entries, ","))
}
