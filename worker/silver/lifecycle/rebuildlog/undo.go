package rebuildlog

import (
	"maps"
	"time"

	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lakeformat"
)

// originProperty has the Origin of the last rebuild.
const originProperty = lakeformat.PropRebuildOrigin

// UndoPeriod is how long versions.max spares the Origin of a rebuild. It is an hour, with a margin for the commit and for clocks.
const UndoPeriod = 65 * time.Minute

// Offsets has an offset for some partitions, by topic. They are those that tables store: if a topic was recreated, a base is added to
// Kafka's offsets, so that they never fall.
type Offsets map[string]map[int32]int64

// Target is the state to which an undo returns one table.
type Target struct {
	// These are as in an Origin.
	Version        int64   `json:"version"`
	Offsets        Offsets `json:"offsets"`
	HistoryDropped string  `json:"history_dropped,omitempty"`
	// Template is set if the table did not exist then. It is emptied, and gets the key and the partitions that the table at this path has in
	// Version.
	Template string `json:"template,omitempty"`
}

// Origin is the state before a rebuild that has changed no properties, or that release 0.8 has begun. Others use the point of their topic.
type Origin struct {
	Version int64 `json:"version"`
	// Offsets are those below which that version has all its records.
	Offsets Offsets `json:"offsets"`
	// HistoryDropped is its delta.PropHistoryDropped, which an erasure changes.
	HistoryDropped string `json:"history_dropped,omitempty"`
	// Revert takes back the properties that release 0.8 has set for the rebuild. Config is a digest of the rebuild's configuration.
	Revert apitypes.ConfigPatch `json:"revert,omitempty"`
	Config string               `json:"config"`
	// RevertedConfig is that digest after release 0.8 has reverted properties of the topic for the undo of another table. It may be empty.
	RevertedConfig string `json:"reverted_config,omitempty"`
	// Settings has the properties that an undo depends on. Release 0.8 has stored only the digest.
	Settings map[string]string `json:"settings,omitempty"`

	RequestedMs int64 `json:"requested_ms"`
	RebuiltMs   int64 `json:"rebuilt_ms,omitempty"`
}

// Target returns the Target of the rebuild's undo.
func (o *Origin) Target() Target {
	return Target{Version: o.Version, Offsets: o.Offsets, HistoryDropped: o.HistoryDropped}
}

// Accepts reports whether a table's configuration with a digest has not been changed since the rebuild, except by an undo.
func (o *Origin) Accepts(digest string) bool { return digest == o.Config || digest == o.RevertedConfig }

// KeptUntil returns the time before which the limits of a table do not delete the Origin.
func (o *Origin) KeptUntil(limit delta.VersionLimit) time.Time {
	until := o.RequestedMs + max(limit.MaxAge, limit.MinAge).Milliseconds()
	if limit.Max > 0 {
		until = min(until, o.RebuiltMs+UndoPeriod.Milliseconds())
	}
	return time.UnixMilli(until).UTC().Truncate(time.Second)
}

// Origin returns that of the last rebuild, or nil if it cannot be undone.
func (p Properties) Origin() *Origin {
	var o Origin
	if !p.get(originProperty, &o) {
		return nil
	}
	return &o
}

// SetOrigin stores the Origin of a rebuild in its replacement.
func (p Properties) SetOrigin(o *Origin) { p.set(originProperty, o) }

// SparesVersions reports whether versions.max must wait, because an undo may need the versions that it would delete.
func (p Properties) SparesVersions(now time.Time) bool {
	// The Order is the request of a rebuild that has not ended yet. It has the Origin until then.
	if p.Order().Origin != nil || p.Undo() != nil {
		return true
	}
	origin := p.Origin()
	return origin != nil && now.Sub(time.UnixMilli(origin.RebuiltMs)) < UndoPeriod
}

// Undo is an undo that is requested or under way.
type Undo struct {
	// Config is the digest of the reverted configuration. The request is stored first, and takes effect when the task has that.
	Config      string `json:"config"`
	RequestedMs int64  `json:"requested_ms"`

	// To is nil in a request of release 0.8, which returns to the table's Origin.
	To *Target `json:"to,omitempty"`
	// Topics is set if their tables return together. The request then also waits until the record of the first one confirms it.
	Topics []string `json:"topics,omitempty"`

	// The commit that brings back the old files sets the next three fields. Restored is the version that it follows.
	Restored int64 `json:"restored,omitempty"`
	// From and Until enclose the records that the table then lacks, although its offsets have passed them.
	From  Offsets `json:"from,omitempty"`
	Until Offsets `json:"until,omitempty"`

	// Incomplete is set if Kafka has deleted some of these. It is the version that has the others.
	Incomplete int64 `json:"incomplete,omitempty"`
}

// HasRestored reports whether there is an Undo that has brought back the old files.
func (u *Undo) HasRestored() bool { return u != nil && u.Restored > 0 }

// Undo returns the table's Undo, or nil.
func (p Properties) Undo() *Undo {
	var u Undo
	if !p.get(apitypes.UndoProperty, &u) {
		return nil
	}
	return &u
}

// SetUndo stores an Undo.
func (p Properties) SetUndo(u *Undo) { p.set(apitypes.UndoProperty, u) }

// WithdrawUndo removes an Undo that has not changed the rows yet.
func (p Properties) WithdrawUndo() {
	if !p.Undo().HasRestored() {
		delete(p, apitypes.UndoProperty)
	}
}

// ForgetRebuilds removes what an old version says about rebuilds, before it becomes the newest again.
func (p Properties) ForgetRebuilds() {
	maps.DeleteFunc(p, func(name, _ string) bool { return lakeformat.FateOf(name).Undo == lakeformat.Removed })
}

// EndUndo removes the Undo. failure is a sentence about what it has not achieved, or empty.
func (p Properties) EndUndo(failure string) {
	delete(p, apitypes.UndoProperty)
	delete(p, apitypes.UndoFailureProperty)
	if failure != "" {
		p[apitypes.UndoFailureProperty] = failure
	}
}
