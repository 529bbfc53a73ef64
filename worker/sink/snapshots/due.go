package snapshots

import (
	"context"
	"maps"
	"slices"
	"time"

	"sluice.io/sluice/internal/notice"
)

// This file finds the tables that need a snapshot.

const schemaChanged = "schema-changed"

// endedBySnapshot has the kinds of notices that make a table due.
var endedBySnapshot = []string{schemaChanged, "column-renamed", "table-renamed", "source-table-incomplete", "bronze-gap", "bronze-expired",
	"column-emptied"}

// cause identifies a notice, or a difference that the Database has found. A cause that ends and returns is a new one.
type cause struct {
	notice  notice.Key
	table   string
	sinceMs int64
}

// dueTable is a table that needs a snapshot.
type dueTable struct {
	target
	// sinceMs is the time of its newest cause.
	sinceMs int64
	// review is nil until the table has been examined.
	review     *review
	reviewedAt time.Time
}

// findDue updates l.due. It reads the lake only for new causes.
func (l *Loop) findDue(ctx context.Context, notices []notice.Notice) error {
	var causes []cause
	gone := map[string]bool{}
	for _, n := range notices {
		c := cause{notice: n.Key, sinceMs: n.FirstMs}
		if n.Kind == schemaChanged { // A further migration only changes its text.
			c.sinceMs = n.LastMs
			l.noteChange(n.LastMs) // also one that needs no snapshot
		}

		if n.NeedsAttention() && slices.Contains(endedBySnapshot, n.Kind) {
			causes = append(causes, c)
		}
		if n.Kind == "source-table-gone" {
			gone[n.Table] = true
		}
	}

	if l.Database != nil {
		for _, d := range l.Database.Due() {
			isAccepted := func(n notice.Notice) bool {
				return n.Dismissed && !n.Information && n.Kind == "source-table-differs" && n.Table == l.debezium.Topic(d.Table)
			}
			if !slices.ContainsFunc(notices, isAccepted) {
				causes = append(causes, cause{table: d.Table, sinceMs: d.SinceMs})
			}
		}
	}

	l.gone = gone
	if err := l.locate(ctx, causes); err != nil {
		return err
	}
	l.collectDue()
	return nil
}

// noteChange restarts the wait for stable layouts, unless it knows of a change at that time or later.
func (l *Loop) noteChange(ms int64) {
	if ms > l.newestChangeMs {
		l.newestChangeMs = ms
		l.changedAt = time.Now()
	}
}

// locate sets l.causes to some causes with their tables.
func (l *Loop) locate(ctx context.Context, causes []cause) (err error) {
	topicCount := len(l.Cluster.Topics(l.Sink.Name))
	maps.DeleteFunc(l.causes, func(c cause, found []target) bool {
		return !slices.Contains(causes, c) || (len(found) == 0 && topicCount != l.topicCount)
	})
	l.topicCount = topicCount

	for _, c := range causes {
		if _, isKnown := l.causes[c]; isKnown {
			continue
		}

		var found []target
		if c.table != "" {
			found, err = l.targetsNamed(ctx, c.table)
		} else {
			found, err = l.targetsAt(ctx, c.notice.Table)
		}
		if err != nil {
			return err
		}

		l.causes[c] = found

		// Comparisons may find the differences of one migration minutes apart, which must not prolong the wait.
		if at := time.UnixMilli(min(c.sinceMs, time.Now().UnixMilli())); at.After(l.changedAt) {
			l.changedAt = at
		}
	}

	return nil
}

func (l *Loop) collectDue() {
	due := map[string]*dueTable{}
	for c, targets := range l.causes {
		for _, t := range targets {
			isNewest := due[t.Name] == nil || due[t.Name].sinceMs < c.sinceMs
			if isNewest && !l.isGone(t) && !l.Sink.For(t.Topic).Appends() { // An appended table would get each row twice.
				due[t.Name] = &dueTable{target: t, sinceMs: c.sinceMs}
			}
		}
	}

	for name, d := range due {
		if old := l.due[name]; old != nil && old.sinceMs == d.sinceMs {
			due[name] = old
		}
	}
	l.due = due
}

func (l *Loop) isGone(t target) bool { return l.gone[t.Topic] || l.gone[t.Path] }

// unanswered returns the due tables that follow migrations, and have had no request since their newest cause. They are sorted by name.
func (l *Loop) unanswered() (tables []*dueTable) {
	for _, name := range slices.Sorted(maps.Keys(l.due)) {
		d, e := l.due[name], l.registry.find(name)
		// After a failure, an operator decides. A snapshot that breaks off raises notices itself, which would lead to further repeats.
		if l.Sink.For(d.Topic).Debezium.Follows() && e.Phase == idle && d.sinceMs > e.Attempt.Ms {
			tables = append(tables, d)
		}
	}

	return tables
}

// freeRequests is the number of automatic requests for a table in a day after which each pause is four times as long.
const freeRequests = 3

// notBefore returns the earliest time for an automatic request. The first pause lets the notices of the last snapshot end. The longer ones
// protect the database from a cause that returns after every snapshot.
func (l *Loop) notBefore(d *dueTable) time.Time {
	e := l.registry.find(d.Name)
	pause := 2 * l.Sink.For(d.Topic).Debezium.Delay
	for range len(withinADay(e.AutomaticMs)) - freeRequests + 1 {
		pause = min(4*pause, day)
	}
	return time.UnixMilli(e.EndedMs).Add(pause)
}

const day = 24 * time.Hour

func withinADay(times []int64) []int64 {
	return slices.DeleteFunc(slices.Clone(times), func(ms int64) bool { return since(ms) > day })
}

func since(ms int64) time.Duration { return time.Since(time.UnixMilli(ms)) }
