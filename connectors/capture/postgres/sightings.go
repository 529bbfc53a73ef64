package postgres

import (
	"encoding/base64"
	"encoding/json"
	"slices"
	"strings"
	"sync"

	"sluice.io/sluice/connectors/capture"
)

// sighting is what the log has shown of a table. It is stored in Position.Resume, so members are only added.
type sighting struct {
	Commit uint64 `json:"at,string"`
	Table  uint32 `json:"t"`
	// Partition is the partition that had a change. Without one, Schema and Columns are those of the table at that time.
	Partition uint32   `json:"p,omitempty"`
	Schema    string   `json:"s,omitempty"`
	Columns   []string `json:"c,omitempty"`
}

// outline is what sightings of a table are compared with.
type outline struct {
	schema  string
	columns []string
	leaves  []uint32 // in ascending order
}

// conflict returns why the rows that were sent for a sighting do not belong to the table as the catalog has it, or "".
func (o outline) conflict(s sighting) string {
	if s.Partition != 0 {
		if _, found := slices.BinarySearch(o.leaves, s.Partition); !found {
			return "a partition that had changes was detached or dropped"
		}
		return ""
	}

	if s.Schema != o.schema {
		return "it had changes while its schema had another name"
	}
	if !subset(s.Columns, o.columns) && !subset(o.columns, s.Columns) { // a column that was only added or dropped is harmless
		return "it had changes while a column had another name"
	}
	return ""
}

// conflictStamp is the last conflict of a table, as a part of its stamp.
type conflictStamp struct {
	Commit uint64 `json:"at,string"`
	Reason string `json:"why"`
}

// sightings finds the changes that come and go between two polls of the catalog and leave no trace in it, such as a partition that is
// created, filled and dropped. A sighting that differs from the last poll is pending until the next one: either the catalog has caught up
// by then, or the table is copied again. The log and the Database share it. A nil value ignores the log.
type sightings struct {
	mu        sync.Mutex
	outlines  map[uint32]outline
	pending   []sighting
	conflicts map[uint32]conflictStamp
	// shown has the columns that the log has shown of each listed table. One may have been renamed and dropped between two polls.
	shown map[uint32][]string
}

// shownColumns returns a copy of shown.
func (w *sightings) shownColumns() map[uint32][]string {
	w.mu.Lock()
	defer w.mu.Unlock()

	shown := make(map[uint32][]string, len(w.shown))
	for table, names := range w.shown {
		shown[table] = slices.Clone(names)
	}
	return shown
}

// add takes a sighting from the log. A table that the last poll has not listed is not captured, or is copied after the next one.
func (w *sightings) add(s sighting) {
	if w == nil {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()

	known := slices.ContainsFunc(w.pending, func(p sighting) bool {
		return p.Table == s.Table && p.Partition == s.Partition && p.Schema == s.Schema && slices.Equal(p.Columns, s.Columns)
	})
	o, listed := w.outlines[s.Table]
	if listed && !known && o.conflict(s) != "" {
		w.pending = append(w.pending, s)
	}
	if listed && !subset(s.Columns, o.columns) {
		w.shown[s.Table] = slices.Compact(slices.Sorted(slices.Values(append(w.shown[s.Table], s.Columns...))))
	}
}

// count returns the number of pending sightings. A poll that starts afterwards can judge that many.
func (w *sightings) count() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.pending)
}

// judge compares the first n pending sightings with a catalog, and returns the last conflict of each table. The caller must not change it.
func (w *sightings) judge(n int, cat *catalogue) map[uint32]conflictStamp {
	outlines := make(map[uint32]outline, len(cat.tables))
	conflicts, shown := map[uint32]conflictStamp{}, map[uint32][]string{}
	w.mu.Lock()
	defer w.mu.Unlock()

	for _, t := range cat.tables {
		o := outline{schema: t.Schema, columns: columnNames(cat.logged(t))}
		for _, r := range t.leaves {
			o.leaves = append(o.leaves, r.OID)
		}
		outlines[t.OID] = o
		shown[t.OID] = w.shown[t.OID]
		if c, ok := w.conflicts[t.OID]; ok {
			conflicts[t.OID] = c
		}
	}

	for _, s := range w.pending[:n] {
		o, listed := outlines[s.Table]
		if why := o.conflict(s); listed && why != "" {
			conflicts[s.Table] = conflictStamp{s.Commit, why}
		}
		if _, isTable := outlines[s.Partition]; isTable {
			conflicts[s.Partition] = conflictStamp{s.Commit, "it had changes while it was a partition of another table"}
		}
	}

	w.outlines = outlines
	w.conflicts = conflicts
	w.shown = shown
	w.pending = slices.Delete(w.pending, 0, n)
	return conflicts
}

func columnNames(columns []attribute) []string {
	names := make([]string, len(columns))
	for i, a := range columns {
		names[i] = a.Name
	}
	return names
}

// pendingPrefix starts the last part of Position.Resume, which is the pending sightings as JSON in base64.
const pendingPrefix = " pending "

// addTo stores the pending sightings in a position, since the log is not read again after a restart.
func (w *sightings) addTo(p capture.Position) capture.Position {
	if w == nil {
		return p
	}
	w.mu.Lock()
	defer w.mu.Unlock()

	if len(w.pending) > 0 {
		text, _ := json.Marshal(w.pending) // numbers and texts cannot fail
		p.Resume += pendingPrefix + base64.StdEncoding.EncodeToString(text)
	}
	return p
}

// restore takes the sightings that addTo has stored in a position.
func (w *sightings) restore(p capture.Position) {
	_, encoded, _ := strings.Cut(p.Resume, pendingPrefix)
	text, err := base64.StdEncoding.DecodeString(encoded)
	var stored []sighting
	if err != nil || json.Unmarshal(text, &stored) != nil {
		return
	}
	for _, s := range stored {
		w.add(s)
	}
}
