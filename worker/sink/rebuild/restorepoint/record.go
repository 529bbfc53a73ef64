// Package restorepoint keeps the one restore point to which a topic with appended tables can return after a change of its properties.
//
// The restore point is part of the topic's Record, a property of its offsets table, so concurrent changes of it conflict (D2). A topic with
// bronze gets an offsets table for this alone. ../DESIGN.md describes who changes the Record when.
package restorepoint

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/lifecycle/rebuildlog"
)

// Record is what the lake remembers about the properties of a topic.
type Record struct {
	// Settings are those with which a writer has last started.
	Settings Settings `json:"settings"`
	// Known has the fingerprints of recent configurations. A table that shows another one was changed by release 0.8.
	Known []string `json:"known,omitempty"`

	// Open precedes the changes that no rebuild has completed. It becomes Rebuilt when one has.
	Open    *Point `json:"open,omitempty"`
	Rebuilt *Point `json:"rebuilt,omitempty"`

	// Rebuild is set from a request until its last table is replaced, or its properties are reverted. Open is then set too.
	Rebuild *Rebuild `json:"rebuild,omitempty"`
	// Undo is the last one that was requested.
	Undo Undo `json:"undo,omitzero"`
}

// Point is the state of a topic before a change of its properties.
type Point struct {
	Former Settings `json:"former"`
	// Offsets are those below which the tables have all their records. Progress is the path of the table that they are from.
	Offsets  map[int32]int64 `json:"offsets"`
	Progress string          `json:"progress"`
	// Tables has the appended tables of the topic, by path.
	Tables map[string]*Table `json:"tables"`

	TakenMs int64 `json:"taken_ms"`
	// UntilMs is when the first of these versions becomes too old to be kept. HasMax reports whether versions.max may delete it earlier.
	UntilMs int64 `json:"until_ms"`
	HasMax  bool  `json:"has_max,omitempty"`
	// Ended is a clause that says why the topic cannot return to the restore point, or empty.
	Ended string `json:"ended,omitempty"`

	// These describe the rebuild that has completed the change, and the settings that it has given the rows.
	Rebuild   *Rebuild `json:"rebuild,omitempty"`
	RebuiltMs int64    `json:"rebuilt_ms,omitempty"`
	Result    Settings `json:"result,omitempty"`
	// Earlier is the restore point of the rebuild before, if that has changed a table which this one has not. It returns when this one is
	// undone.
	Earlier *Point `json:"earlier,omitempty"`
}

// Table is one table at a Point.
type Table struct {
	ID      string `json:"id"`
	Version int64  `json:"version"`
	// HistoryDropped is its delta.PropHistoryDropped, which an erasure changes.
	HistoryDropped string `json:"history_dropped,omitempty"`
	// IsChanged is set before a writer gives the table other properties, and after a rebuild has replaced it.
	IsChanged bool `json:"changed,omitempty"`
}

// Rebuild gives the tables of some topics new properties. Each of these topics stores the same one.
type Rebuild struct {
	RequestedMs int64    `json:"requested_ms"`
	Topics      []string `json:"topics"`
	// Changes are the properties that a table should get only with its replacement. They contain no secret.
	Changes rebuildlog.Changes `json:"changes,omitempty"`
	// Waiting has the tables that have not been replaced, by path.
	Waiting map[string]Waiting `json:"waiting,omitempty"`
	// HasReplaced reports whether any has.
	HasReplaced bool `json:"has_replaced,omitempty"`
}

// Waiting is a table that a Rebuild has yet to replace.
type Waiting struct {
	// Identity is the result of IdentityOf.
	Identity string `json:"identity"`
	// Defers reports whether its writers go on without the Changes.
	Defers bool `json:"defers,omitempty"`
}

// Undo confirms the requests that the tables of an undo have stored, so that they take effect together.
type Undo struct {
	RequestedMs int64 `json:"requested_ms"`
	// Table is the path of the one that the user has named. It is empty for a cancellation that has restored no table.
	Table string `json:"table,omitempty"`
	// IsOfRebuild reports whether it takes back a complete rebuild, and not only the open change.
	IsOfRebuild bool `json:"of_rebuild,omitempty"`
	// HasBegun is set before the first table is restored. From then on, the others must follow.
	HasBegun bool `json:"has_begun,omitempty"`
	// Late is nil unless the undo returns to a restore point.
	Late *Latecomers `json:"late,omitempty"`
}

// Latecomers lets an undo cover the tables that were created too late for its request.
type Latecomers struct {
	// Seen has the paths of the young tables that the request has dealt with.
	Seen []string `json:"seen,omitempty"`
	// Settings has the reverted ones, by topic.
	Settings map[string]Settings `json:"settings"`
	// To has no Template if the restore point has no table.
	To rebuildlog.Target `json:"to"`
}

// Topics returns those of the undo, sorted.
func (l *Latecomers) Topics() []string { return slices.Sorted(maps.Keys(l.Settings)) }

// IdentityOf returns a text that changes when a table is rebuilt, restored or recreated. s is nil if there is no table.
func IdentityOf(s *delta.Snapshot) string {
	if s == nil {
		return ""
	}
	return fmt.Sprint(s.Metadata.ID, "/", admin.Rebuilds(s))
}

// RecordIn returns the Record in a version of an offsets table, or the zero value.
func RecordIn(offsets *delta.Snapshot) Record {
	return decode(offsets.Metadata.Configuration[lakeformat.PropRestorePoint])
}

// decode parses a Record. Its properties may return into the configuration, and others can write to the lake, so it keeps only those that
// Sluice would have stored.
func decode(text string) (r Record) {
	if json.Unmarshal([]byte(text), &r) != nil || (r.Rebuild != nil && r.Open == nil) || (r.Rebuilt != nil && r.Rebuilt.Rebuild == nil) {
		return Record{}
	}

	r.Rebuild.dropForeignChanges()
	for _, p := range r.points() {
		p.Rebuild.dropForeignChanges()
		maps.DeleteFunc(p.Former, func(name, _ string) bool { return !shapesRows(config.PlainKey(name)) })
		maps.DeleteFunc(p.Tables, func(_ string, t *Table) bool { return t == nil })
	}
	return r
}

func (r *Rebuild) dropForeignChanges() {
	if r != nil {
		maps.DeleteFunc(r.Changes, func(name string, _ rebuildlog.Change) bool { return !IsOfTables(name) })
	}
}

func (r *Record) encode() string {
	text, _ := json.Marshal(r) // plain data cannot fail
	return string(text)
}

func (r *Record) points() []*Point {
	return slices.DeleteFunc([]*Point{r.Open, r.Rebuilt}, func(p *Point) bool { return p == nil })
}

// Awaits returns the entry of a table that the unfinished rebuild has yet to replace.
func (r *Record) Awaits(path string) (w Waiting, isWaiting bool) {
	if r.Rebuild != nil {
		w, isWaiting = r.Rebuild.Waiting[path]
	}
	return w, isWaiting
}

// DropRebuild forgets the unfinished rebuild, if it is still the one that was requested at some time. Its restore point stays open.
func (r *Record) DropRebuild(requestedMs int64) {
	if r.Rebuild != nil && r.Rebuild.RequestedMs == requestedMs {
		r.Rebuild = nil
	}
}

// BeginUndo records that an undo has used up its restore point, and that the rows are getting some settings again.
func (r *Record) BeginUndo(undo Undo, reverted Settings) {
	undo.HasBegun = true
	if r.Undo.HasBegun && r.Undo.RequestedMs == undo.RequestedMs {
		return
	}

	*r = Record{Settings: reverted, Known: r.Known, Rebuilt: r.Rebuilt, Undo: undo}
	if undo.IsOfRebuild && r.Rebuilt != nil {
		r.Rebuilt = r.Rebuilt.Earlier
	}
}

// MarkChanged records that a table no longer has the rows that its former properties would have given it.
func (r *Record) MarkChanged(path string) {
	for _, p := range r.points() {
		if table := p.Tables[path]; table != nil {
			table.IsChanged = true
		}
	}
}

// Spares reports whether versions.max must wait for a table, because an undo may need the versions that it would delete.
func (r *Record) Spares(path string, now time.Time) bool {
	return slices.ContainsFunc(r.points(), func(p *Point) bool {
		isNeeded := r.Rebuild != nil || p.isRecent(now)
		return isNeeded && p.Ended == "" && !p.HasExpired(now) && p.Tables[path] != nil
	})
}

// HasExpired reports whether the restore point is older than its tables keep their versions.
func (p *Point) HasExpired(now time.Time) bool { return now.UnixMilli() > p.UntilMs }

func (p *Point) isRecent(now time.Time) bool {
	return now.Sub(time.UnixMilli(max(p.TakenMs, p.RebuiltMs))) < rebuildlog.UndoPeriod
}

// UndoUntil returns the time until which the versions are certainly kept, if the rebuild ends now.
func (p *Point) UndoUntil(now time.Time) time.Time {
	until := p.UntilMs
	if p.HasMax {
		until = min(until, now.Add(rebuildlog.UndoPeriod).UnixMilli())
	}
	return time.UnixMilli(until).UTC().Truncate(time.Second)
}

// HasChangedTables reports whether any of the restore point's tables has had other properties since.
func (p *Point) HasChangedTables() bool {
	for _, table := range p.Tables {
		if table.IsChanged {
			return true
		}
	}
	return false
}
