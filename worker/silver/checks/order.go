package checks

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/text/timetext"
	"sluice.io/sluice/worker/silver/merge/decide"
	"sluice.io/sluice/worker/silver/merge/gather"
	"sluice.io/sluice/worker/silver/table/memo"
	"sluice.io/sluice/worker/silver/table/mergestate"
)

// silver.sequence.by orders most text by its bytes. Numbers and times then have the right order only if all of them have the same format,
// and that format begins with the most significant digit: "9" sorts after "10", and "31.01.2025" after "01.02.2025". So the table
// remembers the format of each such column, and has a notice as soon as a value breaks this rule.

// kindTextOrder is the kind of that notice, and of the finding in the table's state from which it is made. Its subject is a column. Its
// values are an event's ID, the prefix that confines a setting to the source table (tableOf), and a textFormat.meaning.
const kindTextOrder = "order-as-text"

// What a text can mean.
const (
	meansInteger       = "integer"
	meansFraction      = "fraction"
	meansISOTime       = "iso-time"
	meansTime          = "time"
	meansAmbiguousTime = "ambiguous-time"
)

// textFormat describes a text without revealing it. The zero value stands for a text that is neither a number nor a time.
type textFormat struct {
	meaning string
	// pattern is equal for texts that sort like their values. It is empty if they never do.
	pattern string
}

// checkTextOrder notes the columns of silver.sequence.by whose text sorts differently from its value.
func (wt *Watcher) checkTextOrder(w *decide.Work) {
	m := wt.table
	if !m.Sequenced() {
		return
	}

	wt.checkHistoryTimes(w)
	for _, name := range m.Config.SilverSequenceBy {
		// Meant finds the column that a name in a setting refers to. Findings use the name that it has in the source.
		k := m.Columns.Meant(name)
		if k < 0 || m.Columns.Source[k].Type.Kind != schema.String {
			continue
		}

		column := m.Columns.Source[k].Source
		if _, noted := w.State.Findings.Get(kindTextOrder, column); !noted {
			wt.compareFormats(w, column, w.OrdersByLength(name))
		}
	}
}

// compareFormats compares the format of a column in each event with the first one that the table has seen. If the column is
// ordered by length, digits are always right, and other numbers are not.
func (wt *Watcher) compareFormats(w *decide.Work, column string, byLength bool) {
	first := memo.SequenceFormat.Get(w.State.Findings, column)
	// A table that compares ISO 8601 text as times orders it correctly in any format.
	ordersTimes := wt.table.OrdersTimes()
	for i := range w.Events {
		c := w.Peek(&w.Events[i])
		v := c.After.Get(column)
		if v.State != connectors.Present || v.Kind != schema.String {
			continue
		}

		if (ordersTimes && timetext.HasISODate(v.Str)) || (byLength && gather.IsDigits(v.Str)) { // These usual cases need no parsing.
			continue
		}

		format := formatOf(v.Str, isSampled(i, len(w.Events)))
		if format.meaning == "" || (format.meaning == meansISOTime && ordersTimes) {
			continue
		}

		// first is the stored meaning and pattern. If there are none yet, this value sets them.
		if len(first) != 2 {
			first = []string{format.meaning, format.pattern}
			markChanged(w, memo.SequenceFormat.Put(&w.State.Findings, column, first))
		}
		if !byLength && format.pattern != "" && format.pattern == first[1] {
			continue
		}

		if format.meaning == meansInteger && first[0] == meansFraction {
			format.meaning = meansFraction
		}
		note(w, mergestate.Finding{Kind: kindTextOrder, Subject: column, Values: []string{c.Record.EventID(), tableOf(w), format.meaning}})
		return
	}
}

// isSampled reports whether the i-th of n events is among the few that get the slower checks. The first and the last one are.
func isSampled(i, n int) bool { return i == 0 || (n-1-i)%(n/sampleEvents+1) == 0 }

// ambiguousDate matches a date in which either the day or the month comes first.
var ambiguousDate = regexp.MustCompile(`^\d\d?[/-]\d\d?[/-]\d{4}\b`)

// formatOf returns the format of a text. It recognizes times other than ISO 8601 only if thorough is set, because that is slow.
func formatOf(text string, thorough bool) textFormat {
	if format, isNumber := numberFormat(text); isNumber {
		return format
	}
	if _, isISO := timetext.ParseISO(text); isISO {
		return textFormat{meansISOTime, timePattern(text)}
	}
	if !thorough {
		return textFormat{}
	}

	_, isTime := timetext.Parse(text)
	switch {
	case isTime && strings.Index(text, "/") == len("2006"):
		return textFormat{meansTime, timePattern(text)}
	case isTime:
		return textFormat{meaning: meansTime}
	case ambiguousDate.MatchString(text):
		return textFormat{meaning: meansAmbiguousTime}
	}

	return textFormat{}
}

// numberFormat returns the format of a decimal number. Its pattern is the number of digits before the point.
//
// "10.5" and "99" both have the pattern 2, and sort correctly. A negative number has none, since "-1" sorts before "-2".
func numberFormat(text string) (textFormat, bool) {
	const digits, longDigits = "0123456789", 18
	unsigned, isNegative := strings.CutPrefix(text, "-")
	whole, fraction, hasPoint := strings.Cut(unsigned, ".")
	if whole == "" || strings.Trim(whole, digits) != "" || strings.Trim(fraction, digits) != "" {
		return textFormat{}, false
	}

	format := textFormat{meaning: meansInteger}
	if hasPoint || len(whole) > longDigits {
		format.meaning = meansFraction
	}
	if !isNegative {
		format.pattern = strconv.Itoa(len(whole))
	}
	return format, true
}

// timePattern returns a time that begins with its year, with zeros for its digits. It keeps the offset from UTC. A fraction at the very
// end is left out, since a shorter one is a prefix of a longer one.
//
// 2025-01-31T10:00:00 and 2025-02-01T09:30:00.5 both give 0000-00-00T00:00:00. With a Z at the end they differ, since 00.5Z sorts before
// 00Z.
func timePattern(text string) string {
	if strings.HasSuffix(text, "AM") || strings.HasSuffix(text, "PM") {
		return ""
	}

	clock, offset := text, ""
	if sign := strings.LastIndexAny(text, "+-"); sign >= len("2006-01-02") {
		clock, offset = text[:sign], text[sign:]
	}

	pattern := strings.Map(func(r rune) rune {
		if r >= '0' && r <= '9' {
			return '0'
		}
		return r
	}, clock)
	if whole, fraction, _ := strings.Cut(pattern, "."); offset == "" && strings.Trim(fraction, "0") == "" {
		return whole
	}
	return pattern + offset
}

// orderedTypes has the type that gives the texts of a meaning their order.
var orderedTypes = map[string]string{meansInteger: "long", meansFraction: "decimal(38,9)", meansTime: "timestamp"}

func (wt *Watcher) describeTextOrder(f mergestate.Finding) (text, repair string) {
	if f.Text == emptyHint || f.Text == quotedHint {
		return wt.describeNumbers(f)
	}
	if f.Text == historyHint {
		return wt.describeHistoryTimes(f)
	}
	if len(f.Values) != 3 {
		return "", ""
	}

	event, table, meaning := f.Values[0], f.Values[1], f.Values[2]
	text = fmt.Sprintf("The column %s in silver.sequence.by is compared as text, but has numbers or times whose text sorts differently "+
		"from their value (first seen in the event %s). An older change may therefore have replaced a newer one.", f.Subject, event)

	switch meaning {
	case meansISOTime:
		return text, notice.Advise(wt.rebuild(), "A rebuilt table compares ISO 8601 text as times.")
	case meansAmbiguousTime:
		return text, notice.Advise(wt.table.Rebuild("silver.sequence.by", ""), "The suggested fix uses the order of the records.",
			"To keep the order of the column instead, give the transform TimestampConverter its format, and rebuild the table.")
	}
	return text, notice.Advise(wt.rebuildAs(table+f.Subject, orderedTypes[meaning]), "The suggested fix changes the column to "+
		orderedTypes[meaning]+".")
}
