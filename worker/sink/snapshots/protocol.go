package snapshots

import (
	"cmp"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// This file has the formats of Debezium's signals and notifications, and what a series of them means. It does no I/O.

// signal asks Debezium for a snapshot.
type signal struct {
	ID   string `json:"id"`
	Type string `json:"type"`
	Data struct {
		Type       string   `json:"type"`
		Patterns   []string `json:"data-collections"`
		Conditions []any    `json:"additional-conditions,omitempty"`
	} `json:"data"`

	kafkaMs int64
}

const executeSnapshot, blocking = "execute-snapshot", "blocking"

func encodeSignal(id string, tables []*entry) ([]byte, error) {
	s := signal{ID: id, Type: executeSnapshot}
	s.Data.Type = blocking
	for _, e := range tables {
		s.Data.Patterns = append(s.Data.Patterns, patternOf(e.Name))
	}
	return json.Marshal(s)
}

// parseSignal reports false for anything but a request for a blocking snapshot.
func parseSignal(value []byte) (s signal, ok bool) {
	err := json.Unmarshal(value, &s)
	return s, err == nil && s.Type == executeSnapshot && strings.EqualFold(s.Data.Type, blocking)
}

// patternOf returns the regular expression for the name of a table. Debezium splits expressions at commas, also between \Q and \E.
func patternOf(name string) string {
	return `\Q` + strings.NewReplacer(`\`, `\E\x5c\Q`, ",", `\E\x2c\Q`).Replace(name) + `\E`
}

// asksForAllOf reports whether the signal is certain to request all rows of a table.
func (s signal) asksForAllOf(name string) bool {
	return len(s.Data.Conditions) == 0 && slices.Contains(s.Data.Patterns, patternOf(name))
}

// mayFilter reports whether the signal may request only some rows of a table.
func (s signal) mayFilter(name string) bool {
	if len(s.Data.Conditions) == 0 {
		return false
	}

	alternatives := strings.NewReplacer(", ", "|", ",", "|", `"`, "").Replace(strings.Join(s.Data.Patterns, "|"))
	pattern, err := regexp.Compile("(?i)" + alternatives)
	if err != nil {
		return true // Java may understand it.
	}
	return pattern.MatchString(name)
}

// The types of notifications.
const (
	restarted = "SKIPPED" // Debezium has started, and needs no initial snapshot
	started   = "STARTED"
	scanned   = "TABLE_SCAN_COMPLETED"
	aborted   = "ABORTED"
	completed = "COMPLETED"
)

// notificationOrder has the types that matter, in the order in which they occur within one millisecond.
var notificationOrder = []string{restarted, started, scanned, aborted, completed}

// notification is what Debezium reports about a snapshot. It does not say which signal has caused that.
type notification struct {
	Aggregate string `json:"aggregate_type"`
	Type      string `json:"type"`
	Data      struct {
		Connector string `json:"connector_name"`
		Table     string `json:"scanned_collection"`
		Status    string `json:"status"`
		Rows      string `json:"total_rows_scanned"`
	} `json:"additional_data"`
	// Ms is by the same clock as the ts_ms of change events.
	Ms int64 `json:"timestamp"`

	partition       int32
	offset, kafkaMs int64
}

// parseNotification reports false for anything but a notification about an initial or blocking snapshot of one connector.
func parseNotification(value []byte, topicPrefix string) (n notification, ok bool) {
	var envelope struct{ Payload json.RawMessage }
	if err := json.Unmarshal(value, &envelope); err == nil && envelope.Payload != nil {
		value = envelope.Payload
	}

	err := json.Unmarshal(value, &n)
	return n, err == nil && n.Aggregate == "Initial Snapshot" && n.Data.Connector == topicPrefix && slices.Contains(notificationOrder, n.Type)
}

// history has notifications in the order of their times.
type history []notification

// sort restores that order. Notifications have random keys, so they are spread over all partitions.
func (h history) sort() {
	slices.SortStableFunc(h, func(a, b notification) int {
		return cmp.Or(cmp.Compare(a.Ms, b.Ms), slices.Index(notificationOrder, a.Type)-slices.Index(notificationOrder, b.Type))
	})
}

// split returns the notifications before some offsets, and the rest.
func (h history) split(at offsets) (before, after history) {
	for _, n := range h {
		if n.offset < at[n.partition] {
			before = append(before, n)
		} else {
			after = append(after, n)
		}
	}
	return before, after
}

// last returns the newest notification of some types, or the zero value.
func (h history) last(types ...string) notification {
	for _, n := range slices.Backward(h) {
		if slices.Contains(types, n.Type) {
			return n
		}
	}
	return notification{}
}

func (h history) has(kind string) bool { return h.last(kind).Type != "" }

// isRunning reports whether a snapshot has begun and not ended.
func (h history) isRunning() bool {
	newest := h.last(notificationOrder...).Type
	return newest == started || newest == scanned
}

// scan is a snapshot that Debezium has completed, with its count of one table's rows.
type scan struct {
	StartedMs   int64 `json:"started_ms"`
	CompletedMs int64 `json:"completed_ms"`
	Rows        int64 `json:"rows"`
}

// scanOf returns the last completed snapshot that has read a table.
func (h history) scanOf(table string) (found scan, ok bool) {
	var current scan
	isRead := false
	for _, n := range h {
		switch {
		case n.Type == started:
			current = scan{StartedMs: n.Ms}
			isRead = false
		case n.Type == scanned && n.Data.Table == table:
			rows, err := strconv.ParseInt(n.Data.Rows, 10, 64)
			current.Rows = rows
			isRead = err == nil && n.Data.Status == "SUCCEEDED"
		case n.Type == scanned:
		case n.Type == completed && isRead && current.StartedMs != 0:
			found = current
			found.CompletedMs = n.Ms
			current = scan{}
		default:
			current = scan{}
		}
	}

	return found, found != scan{}
}

// couldNotRead reports whether Debezium's query of a table has failed.
func (h history) couldNotRead(table string) bool {
	return slices.ContainsFunc(h, func(n notification) bool { return n.Data.Table == table && n.Data.Status == "SQL_EXCEPTION" })
}

// isTooOld reports whether a version of Debezium can lose changes when it restarts after a failed blocking snapshot.
func isTooOld(version string) bool {
	var major, minor int
	if _, err := fmt.Sscanf(version, "%d.%d", &major, &minor); err != nil {
		return false
	}
	return major < 3 || (major == 3 && minor < 3)
}
