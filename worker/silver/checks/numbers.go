package checks

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/config/props"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/text/jsontext"
	"sluice.io/sluice/internal/text/textfile"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/merge/decide"
	"sluice.io/sluice/worker/silver/table/memo"
	"sluice.io/sluice/worker/silver/table/mergestate"
)

// Without a schema, a field of numbers may be stored as text: its first value was text, one of MongoDB's documents had such a value,
// or the producer puts amounts in quotes. A declared type corrects all that, because it reads "" as NULL and rescues other text.
//
// A field of text becomes a suspect when it gets a number or an amount in quotes, or has had numbers. Its tally begins with that merge and
// a sample of the table, and continues with samples of later merges. If that shows numbers, the field gets a finding of kindTextOrder,
// whose values are its column and its entry of silver.columns.types. A code, or enough other text, ends the suspicion for good.

const (
	// emptyHint is the Text of that finding. Earlier releases also give it to the one about a column that has only rescued "".
	emptyHint = "empty"
	// quotedHint takes its place if the numbers are in quotes, which is only worth a suggestion.
	quotedHint = "quoted"
)

const emptyJSON = `""`

// textField is a suspect: a field of text that may be meant as a number. It is new if no earlier merge has counted its values.
type textField struct {
	tally
	column *evolve.Column
	isNew  bool
}

// eachText calls visit with the path and the JSON of each part of a value that its column stores as text.
func eachText(col *evolve.Column, v connectors.Value, visit func(path, raw string)) {
	switch {
	case v.State != connectors.Present:
	case col.JSON == nil && v.Kind == schema.String: // A new suspect visits each value of a backlog, so this must be cheap.
		visit(col.Source, jsontext.Text(jsontext.AppendString(make([]byte, 0, len(v.Str)+len(emptyJSON)), v.Str)))
	case col.JSON == nil:
		visit(col.Source, string(columnar.AppendJSON(nil, v)))
	case v.Kind == schema.String:
		col.JSON.EachText(col.Source, v.Str, visit)
	default:
		col.JSON.EachText(col.Source, string(columnar.AppendTypedJSON(nil, v, evolve.SourceType(col.Type))), visit)
	}
}

// earlierSuspects returns the suspects of earlier merges, by their paths.
func (wt *Watcher) earlierSuspects(w *decide.Work) map[string]*textField {
	cols, fields := wt.table.Columns, map[string]*textField{}
	add := func(path string, t tally) {
		if k := cols.BySource(t.Column); k >= 0 {
			fields[path] = &textField{tally: t, column: &cols.Source[k]}
		}
	}

	for _, f := range w.State.Findings {
		if f.Kind == kindTextOrder && f.Text == emptyHint { // Release 0.11 keeps no tally.
			add(f.Subject, tally{Column: f.Values[0], Numbers: 1, HasEmpty: true, HasFraction: strings.HasSuffix(f.Values[1], fractionHint)})
		}
	}
	for _, path := range memo.Subjects(w.State.Findings, memo.NumberTally) {
		add(path, memo.Decode[tally](w.State.Findings, memo.NumberTally, path))
	}
	return fields
}

// suspects returns the earlier suspects, and those that a merge adds.
func (wt *Watcher) suspects(w *decide.Work) map[string]*textField {
	m, fields := wt.table, wt.earlierSuspects(w)
	hasModel := m.Config.EventKeys != nil || len(m.Config.Views) > 0                                // An event store chooses its types itself.
	exempt := slices.Concat(m.Config.SilverSequenceBy, timeColumns(m.Config), castFields(m.Config)) // Other checks judge the first two.

	// A row with a converted value has an image. One that only omits optional fields does not, and counts as having all columns.
	hasImages := slices.ContainsFunc(w.Winners, func(row decide.Winner) bool { return row.Image != nil })
	for i := range w.Events {
		e, sampled := &w.Events[i], isSampled(i, len(w.Events))
		if !sampled && !hasImages {
			continue
		}

		shape := e.Prototype().After.Shape
		if shape == nil || shape.Types != nil || (!sampled && w.HasAllColumns(e)) {
			continue
		}

		row := w.Peek(e).After
		for k, at := range m.Columns.Plan(row).Src {
			col := &m.Columns.Source[k]
			if at < 0 || !mayHideNumbers(col, row.Values[at], sampled) || m.IsKeyCol(k) || m.Columns.IsFixed(k) {
				continue
			}

			eachText(col, row.Values[at], func(path, raw string) {
				if fields[path] != nil || memo.Has(w.State.Findings, memo.TextField, path) {
					return
				}
				isSuspect := isJSONNumber(raw) || col.IsMixed() || (!hasModel && isQuotedAmount(path, raw))
				if isSuspect && !m.HasOwnType(path) && !m.Columns.Lists(exempt, path, nil) {
					fields[path] = &textField{Column: col.Source, column: col, isNew: true}
				}
			})
		}
	}

	return fields
}

// castFields returns the fields whose types a Cast transform declares, also under the names that later transforms give them.
func castFields(c *config.Sink) (paths []string) {
	for _, t := range c.Transforms {
		paths = props.PathsAfter([]props.PathStep{{Class: t.Class, Options: t.Options}}, paths)
		if !strings.HasSuffix(t.Class, "Cast$Value") {
			continue
		}

		for _, entry := range textfile.List(t.Options["spec"]) {
			field, _, _ := strings.Cut(entry, ":")
			paths = append(paths, strings.TrimSpace(field))
		}
	}

	return paths
}

// mayHideNumbers reports whether a value is worth a closer look. Unless its event is in the sample, it must be a converted number.
func mayHideNumbers(col *evolve.Column, v connectors.Value, sampled bool) bool {
	switch {
	case col.JSON != nil:
		return sampled
	case col.Typing == evolve.Retyped: // It has had too many codes, or numbers that no other type holds.
		return false
	case col.Type.Kind != schema.String || (col.Form != "" && !col.IsMixed()): // Queries know what the text of another form means.
		return false
	case isNumber(v.Kind):
		return true
	}

	return sampled && (col.IsMixed() || isJSONNumber(v.Str))
}

func isNumber(k schema.Kind) bool { return k == schema.Long || k == schema.Double }

// checkNumbers counts the values of the suspects in a merge, and judges them.
func (wt *Watcher) checkNumbers(ctx context.Context, w *decide.Work) error {
	fields := wt.suspects(w)
	if len(fields) == 0 || len(w.Events) == 0 {
		return nil
	}

	// Only new suspects count all values that are visited.
	counter := func(isSample bool) func(path, raw string) {
		return func(path, raw string) {
			if s := fields[path]; s != nil && (s.isNew || isSample) {
				s.add(raw, s.column.IsMixed())
			}
		}
	}

	columns, stored := map[*evolve.Column]bool{}, map[string]cover{}
	for _, s := range fields {
		columns[s.column] = true
		if s.isNew {
			stored[s.column.Source] = func(v *connectors.Value) bool {
				eachText(s.column, *v, counter(false))
				return true
			}
		}
	}

	if len(stored) > 0 && wt.table.Snap != nil {
		if _, err := sampleReadable(ctx, wt.table.Snap, stored); err != nil {
			return err
		}
	}

	for i := range w.Events {
		sampled := isSampled(i, len(w.Events))
		if !sampled && len(stored) == 0 {
			continue
		}
		row := w.Peek(&w.Events[i]).After
		for col := range columns {
			eachText(col, row.Get(col.Source), counter(sampled))
		}
	}

	for _, path := range slices.Sorted(maps.Keys(fields)) {
		judgeNumbers(w, path, fields[path])
	}
	return nil
}

// judgeNumbers records what the tally of a field shows.
func judgeNumbers(w *decide.Work, path string, s *textField) {
	findings := &w.State.Findings
	hint, typ := s.verdict(path)
	isSettled := s.HasCode || s.Numbers+s.Quoted+s.Others >= enoughValues

	var isNews bool
	if hint == "" {
		isNews = findings.Remove(kindTextOrder, path)
	} else {
		entry := tableOf(w) + path + ":" + typ
		isNews = findings.Put(mergestate.Finding{Kind: kindTextOrder, Subject: path, Text: hint, Values: []string{s.Column, entry}})
	}

	switch {
	case hint == "" && isSettled:
		memo.Remove(findings, memo.NumberTally, path)
		markChanged(w, memo.TextField.Set(findings, path))
	case isNews || !isSettled:
		markChanged(w, memo.NumberTally.Put(findings, path, s.tally))
	}
	markChanged(w, isNews)
}

func (wt *Watcher) describeNumbers(f mergestate.Finding) (text, repair string) {
	if f.Text == emptyHint {
		return fmt.Sprintf("%s has numbers, but is stored as text because of empty strings or other text, so queries sort 9 after 120. "+
				"The suggested fix stores numbers, with NULL for each empty string, and keeps other text in %s.", f.Subject, lakeformat.ColRescued),
			wt.numbersFix()
	}

	var entries []string
	for _, other := range wt.table.State.Findings {
		if other.Kind == kindTextOrder && other.Text == quotedHint {
			entries = append(entries, other.Values[1])
		}
	}
	return fmt.Sprintf("%s has numbers in quotes, which are stored as text, so queries sort 9 after 120. If they are amounts and not codes, "+
			"the suggested fix stores them as numbers.", f.Subject),
		wt.table.Rebuild(smt.TypesKey, admin.OtherTypes+strings.Join(entries, ","))
}

// numbersFix returns the rebuild that declares the types of all fields with "" among their numbers.
func (wt *Watcher) numbersFix() string {
	m := wt.table
	var entries []string
	for _, f := range m.State.Findings {
		if f.Kind == kindTextOrder && f.Text == emptyHint {
			entries = append(entries, f.Values[1])
		}
	}

	return m.Rebuild(smt.TypesKey, admin.OtherTypes+strings.Join(entries, ","))
}
