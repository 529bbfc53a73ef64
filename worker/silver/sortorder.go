package silver

import (
	"fmt"
	"maps"
	"strings"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lakeformat/sortorder"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/text/redact"
	"sluice.io/sluice/worker/silver/compact/sorting"
)

// A table's *order* is silver.sort.by, matched with its columns. A table property records it (Order.Stored). Background jobs sort the files
// a few at a time, following a *plan* that counts the rows that are sorted, and those that are due.

const (
	// longSort is the duration from which a single job is shown in the status.
	longSort = 10 * time.Second
	// Failures are shown once the pause between them has grown to lastingFailure.
	lastingFailure = time.Minute
)

// WhyNotSortable returns the reason why a version of a table cannot be sorted as a configuration says, or "".
func WhyNotSortable(s *delta.Snapshot, c *config.Sink) string {
	return sorting.OrderOf(c, s.Schema(), s.Metadata.Configuration).Refusal
}

// sortOrder returns the order that the loaded version should have.
func (m *Merger) sortOrder() sorting.Order {
	s := &m.sorts
	if s.orderOf != m.Snap.Metadata {
		s.order = sorting.OrderOf(m.Config, m.Snap.Schema(), m.Snap.Metadata.Configuration)
		s.orderOf = m.Snap.Metadata
	}
	return s.order
}

// withSortOrder returns the properties of a table with an order, and reports whether that is a change.
func withSortOrder(properties map[string]string, order sorting.Order) (map[string]string, bool) {
	text := order.Stored.Encode()
	if properties[sortorder.Property] == text {
		return properties, false
	}

	properties = maps.Clone(properties)
	properties[sortorder.Property] = text
	if text == "" {
		delete(properties, sortorder.Property)
	}
	return properties, true
}

// sortColumns returns the names of the columns that the table is sorted by. For a member, it returns its struct.
func (m *Merger) sortColumns() []string {
	if m.Snap == nil {
		return nil
	}
	return m.sortOrder().Columns
}

// reportSort brings the notices about sorting up to date.
func (m *Merger) reportSort() {
	s := &m.sorts
	// Of the nodes that write a table, only one reports. A rebuild's new table has no such notices until it replaces the old one.
	if !m.reports() || m.rebuilding() {
		return
	}

	var open []notice.Notice
	m.noteSortProgress()
	if s.progress != "" {
		open = append(open, notice.Notice{Kind: sortorder.KindRunning, Table: m.Path, Text: s.progress})
	}
	if blocked := m.sortBlocked(); blocked.Text != "" {
		open = append(open, blocked)
	}
	// Sync raises the open notices, and clears the others of these kinds.
	s.shown.Sync(s.reporter, notice.OfTable(m.Path, sortorder.KindRunning, sortorder.KindBlocked), open...)
}

// noteSortProgress describes a sort that takes several jobs, or a long one. Each new text is a command in the Raft log, so it changes only
// with the percentage.
func (m *Merger) noteSortProgress() {
	s := &m.sorts
	isLong := s.plan.HasMore || (s.job != nil && m.now().Sub(s.job.began) >= longSort)
	switch {
	case s.plan.DueRows == 0:
		s.progress = ""
	case isLong || s.progress != "":
		percent := 100 * s.plan.SortedRows / (s.plan.SortedRows + s.plan.DueRows)
		s.progress = fmt.Sprintf("%s is being sorted by %s in the background, newest rows first: %d%% done.", m.Path, m.sortOrder(), percent)
	}
}

// sortBlocked returns the notice about what keeps the table from being sorted as configured. Its text is empty if nothing does.
func (m *Merger) sortBlocked() notice.Notice {
	order := m.sortOrder()
	n := notice.Notice{Key: sortorder.BlockedKey(m.Path)}

	switch {
	case order.Refusal != "":
		n.Text = fmt.Sprintf("%s cannot be sorted, because %s. Change %s, or turn sorting off.", m.Path, order.Refusal, sortorder.Key)
		n.Repair = m.Config.SetCommand(sortorder.Key, sortorder.None)
	case m.sorts.pause >= lastingFailure:
		n.Text = fmt.Sprintf("Sorting %s keeps failing, and is tried again later: %s", m.Path, redact.Text(m.sorts.failure))
	case len(order.Missing) > 0 && m.Snap.NumFiles() > 0:
		n.Text = fmt.Sprintf("%s is not sorted by %s, because it has no such column. If the name is wrong, correct %s.", m.Path,
			strings.Join(order.Missing, " or "), sortorder.Key)
		n.Information = true // The column may be meant for the connector's other tables, or appear later.
	}

	return n
}
