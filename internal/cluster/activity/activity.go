// Package activity lets any part of a node report what has happened to a connector, for `sluice connector activity`.
//
// A report never waits and never fails. It must not contain a secret, a key or value of a row, or the text of an error, which may quote
// those: no erasure reaches it. Package cmd/sluice/node/activitylog stores the reports.
package activity

import (
	"context"
	"time"

	"sluice.io/sluice/internal/cluster"
)

// Kind classifies events. Each kind has its own share of the stored list, so frequent events only push out their like.
type Kind string

// The kinds are stored, and the REST API shows them.
const (
	Changed   Kind = "changed"   // the connector was created, configured or deleted
	Target    Kind = "state"     // it was paused, stopped or resumed
	Restarted Kind = "restarted" // it was restarted, or one of its tasks
	Offsets   Kind = "offsets"
	Failed    Kind = "failed"
	Delayed   Kind = "delayed"
	Notice    Kind = "notice"
	Outage    Kind = "outage"
	Moved     Kind = "moved"
	Rebuild   Kind = "rebuild"
	Snapshot  Kind = "snapshot"
	Erasure   Kind = "erasure"
	Columns   Kind = "columns"
	Deleted   Kind = "deleted" // a table was truncated or dropped
	Request   Kind = "request" // any other request that may have changed something
)

// Level says how serious an event is. The zero value is for information.
type Level string

// The levels above information.
const (
	Warning Level = "warning"
	Error   Level = "error"
)

// Event is something that has happened to a connector. Its JSON is stored, so fields are only added.
type Event struct {
	Kind  Kind  `json:"kind"`
	Level Level `json:"level,omitempty"`
	// Text is a sentence without its period. Events with the same text share a line, so it has {tables} or {nodes} in place of Names, and
	// must be correct for one name and for many.
	Text  string   `json:"text"`
	Names []string `json:"names,omitempty"`
	// Tasks adds the names of their tables to Names.
	Tasks   []cluster.TaskID `json:"-"`
	Changes []Change         `json:"changes,omitempty"`
	// Time is when it began. The zero value means now.
	Time time.Time `json:"time"`
	// Ended is when it ended. The zero value means now.
	Ended time.Time `json:"-"`
}

// Change is a changed property. Old or New is nil if the property was not set. Both are nil if its values must not be stored.
type Change struct {
	Property string  `json:"property"`
	Old      *string `json:"old,omitempty"`
	New      *string `json:"new,omitempty"`
}

// New returns an event for information.
func New(kind Kind, text string, names ...string) Event {
	return Event{Kind: kind, Text: text, Names: names}
}

// Recorder takes events. It attributes them to the Caller of ctx.
type Recorder interface {
	Record(ctx context.Context, connector string, e Event)
}

type (
	recorderKey struct{}
	callerKey   struct{}
)

// WithRecorder returns a context whose reports go to r. A dry run must not get one if it uses the code of tasks.
func WithRecorder(ctx context.Context, r Recorder) context.Context {
	return context.WithValue(ctx, recorderKey{}, r)
}

// Report passes an event to the Recorder of ctx, if that has one.
func Report(ctx context.Context, connector string, e Event) {
	if r, ok := ctx.Value(recorderKey{}).(Recorder); ok {
		r.Record(ctx, connector, e)
	}
}

// WithCaller returns a context for work on behalf of a user, an address or a file.
func WithCaller(ctx context.Context, name string) context.Context {
	return context.WithValue(ctx, callerKey{}, name)
}

// Caller returns the name from WithCaller, or "" for Sluice's own work.
func Caller(ctx context.Context) string {
	name, _ := ctx.Value(callerKey{}).(string)
	return name
}
