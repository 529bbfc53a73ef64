package apitypes

import (
	"context"
	"maps"

	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/notice/phrase"
)

// This file defines the request to rebuild a table and its answer, which the API, the worker and the command line share.

// Kinds of notices about rebuilds. Their table is the path of a silver table.
const (
	// KindRebuildRunning is open from the start of a rebuild until the new table has replaced the old one.
	KindRebuildRunning = "rebuild-running"
	// KindRebuildNeeded is open while a table is not updated because it contradicts its settings.
	KindRebuildNeeded = "rebuild-needed"
	// KindRebuildAbandoned reports that a task has given up a rebuild because bronze cannot restore the table.
	KindRebuildAbandoned = "rebuild-abandoned"
)

// RebuildNoticeKey returns the key of the notice of one of these kinds about the table at a path.
func RebuildNoticeKey(kind, path string) notice.Key { return notice.Key{Kind: kind, Table: path} }

// ConfigPatch is a change of a connector's configuration. A nil value removes its key.
type ConfigPatch = map[string]*string

// Patched returns a copy of a configuration with a patch applied.
func Patched(props map[string]string, patch ConfigPatch) map[string]string {
	out := maps.Clone(props)
	for key, value := range patch {
		delete(out, key)
		if value != nil {
			out[key] = *value
		}
	}
	return out
}

// Configurer changes the configuration of connectors, with the validation and the permissions of the caller.
type Configurer interface {
	// Validate returns the error with which a patch would be refused.
	Validate(ctx context.Context, connector string, patch ConfigPatch) error
	// CheckConsent returns an error if a patch would reveal hidden data, and the caller has yet to confirm that. Validate does too.
	// inRows has the columns that are revealed regardless of the patch, because earlier rows return.
	CheckConsent(ctx context.Context, connector string, patch ConfigPatch, inRows []string) error
	// Store applies a patch that Validate has accepted.
	Store(ctx context.Context, connector string, patch ConfigPatch) error
}

// RebuildRequest asks to rebuild a table, or to cancel its rebuild.
type RebuildRequest struct {
	// Table is the path of the table in its lake. Lake is the URL by which the lake is listed, or empty for the node's.
	Table string `json:"-"`
	Lake  string `json:"-"`
	// TableID and Connector, if set, must be the Delta id and the writer of the table.
	TableID   string `json:"table_id,omitempty"`
	Connector string `json:"connector,omitempty"`
	// Settings are stored for this table, or for its topics, before it is rebuilt.
	Settings map[string]string `json:"settings,omitempty"`
	// DryRun makes all checks and changes nothing.
	DryRun bool `json:"dry_run,omitempty"`
	// DropRows accepts that an appended table loses the rows of missing files, and those that only a new retention deletes.
	DropRows bool `json:"drop_rows,omitempty"`
	// Undo asks to undo the last rebuild instead.
	Undo bool `json:"undo,omitempty"`
	// Rebuild, if set, must name the rebuild that the undo takes back. The refusal of a second undo has that name.
	Rebuild string `json:"rebuild,omitempty"`
	// Preview is a dry run for a caller that builds a copy of the table itself. It omits the checks that protect the present table.
	Preview bool `json:"-"`

	// Config is required if there are settings, and to cancel.
	Config Configurer `json:"-"`
}

// RebuildAnswer describes a rebuild that was requested, tried or cancelled.
type RebuildAnswer struct {
	// Message is a sentence about what will happen.
	Message   string `json:"message"`
	Connector string `json:"connector"`
	// Warning names the other tables that the settings affect, and what the rebuild cannot restore.
	Warning string `json:"warning,omitempty"`
	// OwnRows reports whether the table's own rows stand in for records that bronze does not have.
	OwnRows bool `json:"own_rows,omitempty"`
	// Waits reports whether an undo cannot end until the connector is resumed, or gets another configuration.
	Waits bool `json:"waits,omitempty"`
	// Tables are all those that the request covers. A cancellation omits the named one if the change has not affected it.
	Tables []RebuildTable `json:"tables,omitempty"`
	// Undoes reports whether an undo or a cancellation brings back earlier rows of these tables.
	Undoes bool `json:"undoes,omitempty"`
	// KeepsRebuild means that an undo takes back only a change of properties that has followed the last rebuild.
	KeepsRebuild bool `json:"keeps_rebuild,omitempty"`
	// Reveals has the columns that are hidden at present, and will no longer be.
	Reveals []string `json:"reveals,omitempty"`
	// Topics are those that feed the table.
	Topics []string `json:"topics,omitempty"`
	// Config is the connector's configuration with the settings of the request.
	Config map[string]string `json:"config,omitempty"`
	// FoundNone reports whether a cancellation has found no rebuild that it could stop.
	FoundNone bool `json:"-"`
}

// WaitingForRebuild begins the trace of a task whose table waits for an operator. The table's path follows it.
const WaitingForRebuild = phrase.WaitingForTable + " rebuild: "

// RebuildTable is one of the tables that a request covers.
type RebuildTable struct {
	Path string `json:"path"`
	// These are its version, its rows and its RebuildReceiptProperty before the request.
	Version int64  `json:"version"`
	Rows    int64  `json:"rows"`
	Receipt string `json:"receipt,omitempty"`
	// LeftOut has the rows that a rebuild is expected to leave out.
	LeftOut RebuildAccount `json:"left_out,omitzero"`
	// Restored is the number of rows that an undo brings back, before it fetches the newer records.
	Restored int64 `json:"restored,omitempty"`
}
