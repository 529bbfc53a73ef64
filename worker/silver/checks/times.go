package checks

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/lakeformat/period"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/text/spelling"
	"sluice.io/sluice/internal/text/textfile"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/checks/advice"
	"sluice.io/sluice/worker/silver/merge/decide"
	"sluice.io/sluice/worker/silver/table/mergestate"
)

// The checks in this file look at the events of a merge, and note a problem as a finding. The describe methods turn a finding into the text
// of a notice and the command that fixes it, or return no text if it no longer applies.

// A time column is the argument of a period in silver.partition.by, such as day(at), or the column from which retention counts. Both
// findings have it as their subject, and the first event that showed the problem as their value.
const (
	// kindUnreadable is about values that are no times. Its text is calendarDigits if they are mistaken for Unix times.
	kindUnreadable = "time-unreadable"
	// kindUnset is about new events that the retention of a release before 0.13 has left out.
	kindUnset = "time-unset"

	calendarDigits = "digits"
)

// recordTimeColumn is the column that the entry timestamp of format.append.metadata adds.
const recordTimeColumn = "_kafka_timestamp"

// timeColumns returns the time columns of a configuration.
func timeColumns(c *config.Sink) (columns []string) {
	for _, entry := range c.PartitionEntries() {
		// The type of the period is void for an entry that is a plain column.
		if column, period := period.Source(entry); period.Kind != schema.Void && !slices.Contains(columns, column) {
			columns = append(columns, column)
		}
	}

	if c.SilverRetentionColumn != "" && !slices.Contains(columns, c.SilverRetentionColumn) {
		columns = append(columns, c.SilverRetentionColumn)
	}
	return columns
}

// checkTimes notes the time columns whose values are not understood.
func (wt *Watcher) checkTimes(w *decide.Work) {
	for _, column := range timeColumns(wt.table.Config) {
		if _, noted := w.State.Findings.Get(kindUnreadable, column); !noted {
			wt.findUnreadable(w, column)
		}
	}
}

// findUnreadable notes the first event whose value in a time column is no time, or is probably another time than it is taken for.
func (wt *Watcher) findUnreadable(w *decide.Work, column string) {
	c := wt.table.Config
	hasPeriod := slices.ContainsFunc(c.PartitionEntries(), func(entry string) bool {
		of, period := period.Source(entry)
		return of == column && period.Kind != schema.Void
	})
	// A declared type that ends in parentheses names the unit of its numbers, so they cannot be misread.
	hasUnit := slices.ContainsFunc(c.ColumnTypes(), func(t smt.ColumnType) bool {
		return strings.EqualFold(t.Column, column) && strings.HasSuffix(t.Text, ")")
	})

	for i := range w.Events {
		e := &w.Events[i]
		sampled := isSampled(i, len(w.Events))
		// The period of an unreadable time is NULL, so of the rows without any NULL, only a sample needs to be read.
		if e.Op == connectors.Delete || (hasPeriod && e.NoNull && !sampled) {
			continue
		}

		change := w.Peek(e)
		at := spelling.Index(change.After.Shape.Names, column)
		if at < 0 {
			continue
		}

		v := change.After.Values[at]
		isMissing := v.State != connectors.Present || (v.Kind == schema.String && v.Str == "")
		us, isTime := smt.TimeOf(v)
		misread := isTime && sampled && !hasUnit && looksLikeCalendar(us, change.Record.TimestampMs)
		if isMissing || (isTime && !misread) {
			continue
		}

		finding := mergestate.Finding{Kind: kindUnreadable, Subject: column, Values: []string{change.Record.EventID()}}
		if misread {
			finding.Text = calendarDigits
		}
		note(w, finding)
		return
	}
}

// looksLikeCalendar reports whether a Unix time is probably YYYYMMDDHH or YYYYMMDDHHMM instead. 2025122110 can also be a second in 2034,
// so the number alone does not decide. It counts if the Unix time is far from that of the record, and the digits are not in the future.
func looksLikeCalendar(us, recordMs int64) bool {
	const year = 365 * 24 * time.Hour
	read, sent := time.UnixMicro(us), time.UnixMilli(recordMs)
	if read.Sub(sent).Abs() < year {
		return false
	}

	// Recover the digits from the microseconds: ten digits were read as seconds, and twelve as milliseconds.
	for layout, unit := range map[string]int64{"2006010215": 1e6, "200601021504": 1e3} {
		meant, err := time.Parse(layout, strconv.FormatInt(us/unit, 10))
		if err == nil && us%unit == 0 && meant.Year() >= 2000 && meant.Before(sent.Add(year)) {
			return true
		}
	}

	return false
}

func (wt *Watcher) describeUnreadable(f mergestate.Finding) (text, repair string) {
	c := wt.table.Config
	if len(f.Values) != 1 || !slices.Contains(timeColumns(c), f.Subject) {
		return "", ""
	}

	if f.Text != calendarDigits {
		text = fmt.Sprintf("The column %s has values that Sluice cannot read as times (first seen in the event %s). The period of such rows "+
			"in silver.partition.by is NULL, and they never expire.", f.Subject, f.Values[0])
		command, change := wt.withoutTimeColumn(f)
		return text, notice.Advise(command, change,
			"To use this column, have the producer send ISO 8601, or give the transform TimestampConverter its format, and rebuild the table.")
	}

	text = fmt.Sprintf("The column %s has numbers that look like YYYYMMDDHH or YYYYMMDDHHMM (first seen in the event %s). Sluice reads "+
		"them as Unix times, so partitions and retention use a time that is years off.", f.Subject, f.Values[0])
	const mayBeRight = "If they are Unix times, dismiss this notice."

	// An expression sees only whole columns, and only after they have got their declared types.
	if c.SilverColumnsComputed != "" || wt.table.HasOwnType(f.Subject) || strings.Contains(f.Subject, ".") {
		command, change := wt.withoutTimeColumn(f)
		return text, notice.Advise(command, change, mayBeRight)
	}

	// With the minutes and seconds, the digits have only one reading.
	padded := f.Subject + "_time"
	computed := fmt.Sprintf(`{%q:(string(after[%q])+"0000").substring(0,14)}`, padded, f.Subject)
	settings := slices.Concat(c.Settings("silver.columns.computed", computed), wt.replaceTimeColumn(f.Subject, padded))
	return text, notice.Advise(wt.rebuildWith(settings),
		"The suggested fix adds the column "+padded+" with the seconds, and uses that instead.", mayBeRight)
}

func (wt *Watcher) describeUnset(f mergestate.Finding) (text, repair string) {
	if len(f.Values) != 1 {
		return "", ""
	}

	text = fmt.Sprintf("Events are missing from the table, because their time in the column %s is before 1981, and an earlier release has "+
		"treated them as expired (first seen in the event %s).", f.Subject, f.Values[0])

	// A table without bronze is the only copy of its events, so the missing ones must come from Kafka.
	fetch, effect := "", "Bronze still has the events, so a rebuild adds them."
	if advice.IsOnlyCopy(wt.table.Snap) {
		fetch = " && " + advice.Refetch(wt.table.Connector, wt.table.Snap)
		effect = "After the rebuild, the fix fetches the events that Kafka still has."
	}

	return text, notice.Advise(wt.rebuild()+fetch, effect)
}

// withoutTimeColumn returns the command that makes the table stop using the column of a finding as a time, and a sentence about its
// change. If no other time is available, the command dismisses the notice, and change is empty.
func (wt *Watcher) withoutTimeColumn(f mergestate.Finding) (command, change string) {
	c := wt.table.Config
	column := f.Subject
	if !c.Appends() {
		return wt.rebuild() + " " + notice.Command(wt.replaceTimeColumn(column, "")...), "The suggested fix stops partitioning by it."
	}

	if s := wt.table.Current(); s != nil && admin.HasImportedRows(s) { // The old rows have no record, so they would all lose their time.
		return wt.dismiss(f.Kind), ""
	}

	metadata := textfile.List(c.Raw[config.AppendMetadataKey])
	recordTime := recordTimeColumn
	var settings []string
	switch i := slices.IndexFunc(metadata, func(entry string) bool { return strings.HasPrefix(entry, "timestamp") }); {
	case i < 0:
		settings = c.Settings(config.AppendMetadataKey, strings.Join(append(metadata, "timestamp"), ","))
	case strings.Contains(metadata[i], ":"):
		_, name, _ := strings.Cut(metadata[i], ":")
		recordTime = strings.TrimSpace(name)
	}

	settings = append(settings, wt.replaceTimeColumn(column, recordTime)...)
	return wt.rebuildWith(settings), "The suggested fix uses the timestamp of the Kafka record instead."
}

// replaceTimeColumn returns the settings that put one time column in the place of another, or that drop its periods if to is empty.
func (wt *Watcher) replaceTimeColumn(from, to string) (settings []string) {
	c := wt.table.Config
	var entries []string
	for _, entry := range c.PartitionEntries() {
		column, period := period.Source(entry)
		function, _, _ := strings.Cut(entry, "(")
		switch {
		case column != from || period.Kind == schema.Void:
			entries = append(entries, entry)
		case to != "":
			entries = append(entries, function+"("+to+")")
		}
	}

	if !slices.Equal(entries, c.PartitionEntries()) {
		settings = c.Settings("silver.partition.by", strings.Join(entries, ","))
	}
	if strings.TrimSpace(c.Raw[config.RetentionColumnKey]) == from {
		settings = append(settings, c.Settings(config.RetentionColumnKey, to)...)
	}
	return settings
}
