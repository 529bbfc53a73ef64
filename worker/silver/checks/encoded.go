package checks

import (
	"encoding/base64"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/worker/silver/merge/decide"
	"sluice.io/sluice/worker/silver/merge/gather"
	"sluice.io/sluice/worker/silver/table/memo"
	"sluice.io/sluice/worker/silver/table/mergestate"
)

// Without schemas Debezium sends decimals as Base64 and dates and times as numbers, and nothing in an event says so. That is harmless if a
// table has no such columns, if the source sends them as text, or if the table has their types from earlier events. So the notice rests on
// columns without a declared type whose values look encoded.

const kindEncoded = gather.KindEncoded

// sampleEvents is about the most events of a merge whose values are looked at.
const sampleEvents = 32

// verdict is what values say about their column. A greater one overrules a lesser one.
type verdict uint8

const (
	unseen verdict = iota
	unclear
	looksEncoded
	notEncoded
)

// encoded holds what this run has seen of the columns of events without a schema.
type encoded struct {
	columns map[string]verdict
	names   map[string]nameHint // of the columns with numbers
}

// checkEncoded notes the columns that look encoded. A column stays noted when the source begins to send its values readably, because
// the old rows keep theirs. It is retracted only if a later event shows that the guess was wrong.
func (wt *Watcher) checkEncoded(w *decide.Work) {
	e, cols, n := &wt.encoded, wt.table.Columns, len(w.Events)
	f, _ := w.State.Findings.Get(kindEncoded, "")
	if e.columns == nil {
		e.columns, e.names = map[string]verdict{}, map[string]nameHint{}
		for _, name := range f.Values {
			e.columns[name] = looksEncoded
		}
	}

	var lastTyped *gather.Event
	step := n/sampleEvents + 1
	for i := range w.Events {
		c := w.Events[i].Prototype()
		switch {
		case c.After.IsZero():
		case c.After.Shape.Types != nil:
			lastTyped = &w.Events[i]
		case (i == 0 || (n-1-i)%step == 0) && gather.ByDebezium(c):
			c = w.Peek(&w.Events[i])
			for j, name := range c.After.Shape.Names {
				k := cols.BySource(name)
				if k < 0 || e.columns[name] == notEncoded || cols.Source[k].Form != "" {
					continue
				}
				if v := c.After.Values[j]; e.columns[name] != looksEncoded || !readable.MatchString(v.Str) {
					e.columns[cols.Source[k].Source] = max(e.columns[name], e.lookOf(cols.Source[k].Source, v))
				}
			}
		}
	}

	var typed connectors.Row
	if lastTyped != nil {
		typed = lastTyped.Unpack().After
	}

	names := slices.Clone(memo.Undecoded.Get(w.State.Findings, ""))
	for name, l := range e.columns {
		if k := cols.BySource(name); l != looksEncoded || k < 0 {
			continue
		} else if i := typed.Shape.Index(name); i >= 0 && declaredAsSent(typed.Shape.Types[i], cols.Source[k].Type) &&
			!readable.MatchString(typed.Values[i].Str) {
			e.columns[name] = notEncoded
			continue
		}
		names = append(names, name)
	}

	slices.Sort(names)
	if len(names) == 0 {
		retract(w, kindEncoded)
		return
	}
	note(w, mergestate.Finding{Kind: kindEncoded, Values: slices.Compact(names)})
	if !typed.IsZero() {
		w.NoteTypes(lastTyped.Unpack())
	}
}

// NewlyDeclared returns the columns that a table stores undecoded, although the source has since sent their types.
func NewlyDeclared(l mergestate.Findings) []string {
	if !memo.Has(l, memo.DeclaredTypes, "") {
		return nil
	}
	f, _ := l.Get(kindEncoded, "")
	return f.Values
}

// declaredAsSent reports whether a schema shows that the values of a column were plain texts or numbers after all.
func declaredAsSent(declared, column schema.Type) bool {
	return declared.Kind == column.Kind || declared.Kind == schema.Integer || declared.Kind == schema.Short
}

// readable matches the start of a decimal, a date or a time as text.
var readable = regexp.MustCompile(`^-?\d+($|[-.:]\d)`)

// asText is the advice for a source whose schemas say nothing about the old values.
const asText = "\n# If the source now sends text (decimal.handling.mode=string), see docs/cdc-formats.md#debezium-without-schemas"

func (wt *Watcher) describeEncoded(f mergestate.Finding) (text, repair string) {
	names := strings.Join(f.Values, ", ")
	if memo.Has(wt.table.State.Findings, memo.DeclaredTypes, "") {
		return fmt.Sprintf("Debezium now sends schemas, but these columns still have decimals in Base64, or dates and times as numbers: %s. "+
			"Until you rebuild the table, newer values may be in _rescued_data.", names), wt.rebuild() + asText
	}

	return fmt.Sprintf("Debezium sends no schemas, and these columns look like decimals in Base64, or dates and times as numbers: %s. The "+
			"table stores them undecoded.", names),
		"# Set these on the source connector. After the next change, the table is rebuilt, or this notice shows the command.\n" +
			"key.converter.schemas.enable=true\nvalue.converter.schemas.enable=true\n" +
			"# If you cannot change the source, set silver.columns.types (docs/types.md#declaring-types).\n" +
			"# If the values are right as they are, dismiss this notice." + asText
}

// The words of names, as words joins them.
var (
	wordStart  = regexp.MustCompile(`([a-z0-9])([A-Z])`)
	amountName = regexp.MustCompile(`(price|amount|total|cost|balance|salary|_rate|_fee|_tax|_weight|_discount|_quantity|_qty)$`)
	dateName   = regexp.MustCompile(`(date|_dob|birthday|_born|_dt)$|^_date_`)
	timeName   = regexp.MustCompile(`(_at|_on|_day|_due|_ts|time|timestamp|_since|_until|_from|_to|_expires|_expiry|_deadline|` +
		`_made|_start|_end|_(creat|updat|modifi|delet|chang|plac|order|shipp|hir|join|start|end|clos|open|publish|issu)ed)$`)
)

// words returns a name in small letters, with an underscore in front of each word.
func words(name string) string {
	return "_" + strings.ToLower(wordStart.ReplaceAllString(name, "${1}_${2}"))
}

func (e *encoded) lookOf(name string, v connectors.Value) verdict {
	switch {
	case v.State != connectors.Present:
		return unseen
	case v.Kind == schema.String:
		return lookOfText(name, v.Str)
	case v.Kind == schema.Long:
		l, ok := e.names[name]
		if !ok {
			l = nameHint{date: dateName.MatchString(words(name)), time: timeName.MatchString(words(name))}
			e.names[name] = l
		}
		return lookOfNumber(l, v.Int)
	}

	return notEncoded
}

// lookOfText tells decimals from words, many of which are valid Base64, and from hashes and tokens, which are longer.
func lookOfText(name, s string) verdict {
	if s == "" || len(s) > 24 {
		return notEncoded
	}

	b, err := base64.StdEncoding.Strict().DecodeString(s)
	switch {
	case err != nil:
		return notEncoded
	case len(b) > 8:
		return unclear
	case strings.HasSuffix(s, "="):
		return looksEncoded
	case b[0] < 0x80 && s[1:] != strings.ToLower(s[1:]) && s != strings.ToUpper(s) && amountName.MatchString(words(name)):
		return looksEncoded
	}

	return unclear
}

// nameHint is what the name of a column suggests.
type nameHint struct{ date, time bool }

// lookOfNumber recognises days, milliseconds, microseconds and nanoseconds since 1970 in a column whose name suggests a time.
func lookOfNumber(name nameHint, n int64) verdict {
	const firstDay, lastDay, dayMs = 10957, 29220, 86_400_000 // the years from 2000 to 2049
	within := func(perDay int64) bool { return n/perDay >= firstDay && n/perDay < lastDay }
	switch {
	case !name.date && !name.time:
		return notEncoded
	case within(dayMs) && n%1000 != 0: // applications keep such times in a bigint, and a datetime has whole seconds unless asked
		return notEncoded
	case within(1), within(dayMs), within(dayMs * 1e3), within(dayMs * 1e6), name.date && max(n, -n) > 366 && max(n, -n) < lastDay:
		return looksEncoded
	}

	return unclear
}
