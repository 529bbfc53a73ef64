// Package apitypes declares the JSON answers that the package api writes and the command line reads.
//
// With --output json, commands print these types again, so the names, the order and the omitempty options of their fields are part of
// both the REST API and the output of commands. A command that prints only a part of an answer declares its own type.
package apitypes

import "sluice.io/sluice/internal/cluster"

// Result is the answer to a request that only reports what it has done.
type Result struct {
	Message string `json:"message"`
}

// NodeHealth is the answer to GET /health.
type NodeHealth struct {
	Status  string `json:"status"`
	Message string `json:"message"`
}

// Plugin is one plugin of GET /connector-plugins.
type Plugin struct {
	Class   string `json:"class"`
	Type    string `json:"type"`
	Version string `json:"version"`
}

// Member is one node of GET /sluice/v1/cluster/members.
type Member struct {
	ID          string `json:"id"`
	PeerAddress string `json:"peer_address"`
	RESTAddress string `json:"rest_address"`
	Voter       bool   `json:"voter"`
	Alive       bool   `json:"alive"`
	Draining    bool   `json:"draining"`
	Leader      bool   `json:"leader"`
	Version     string `json:"version"`
	Tasks       int    `json:"tasks"`
}

// Files is the answer to GET /sluice/v1/connector-files.
type Files struct {
	cluster.FilesStatus
	// Connectors has the file of each connector that comes from one.
	Connectors map[string]string `json:"connectors"`
}

// Notice is one notice of GET /sluice/v1/connectors/{connector}/notices.
type Notice struct {
	Kind      string `json:"kind"`
	Table     string `json:"table"`
	Subject   string `json:"subject,omitempty"`
	Text      string `json:"text"`
	Repair    string `json:"repair"`
	Count     int64  `json:"count"`
	FirstMs   int64  `json:"first_ms"`
	LastMs    int64  `json:"last_ms"`
	Dismissed bool   `json:"dismissed"`
	// Title is the heading for all notices of the kind.
	Title string `json:"title,omitempty"`
	// Information reports that nobody needs to act.
	Information bool `json:"information,omitempty"`
	// AwaitsSnapshot is the table in the database whose snapshot is due, and is expected to end the notice.
	AwaitsSnapshot string `json:"awaits_snapshot,omitempty"`
}

// Continued is the answer to POST /sluice/v1/connectors/{connector}/offsets/continue.
type Continued struct {
	Message string `json:"message"`
	// Continued are the topics that were recreated, and Missing those that the broker does not have.
	Continued []string `json:"continued"`
	Missing   []string `json:"missing"`
}

// Effect is a warning of a validation about what storing the configuration would do. It cannot be found out afterwards.
type Effect struct {
	Kind string `json:"kind"`
	Text string `json:"text"`
}

// The kinds of an Effect. Earlier clients recognize them by the beginnings of their texts instead, which follow.
const (
	EffectReveal         = "reveal"
	EffectUnknownColumn  = "unknown-column"
	EffectFilter         = "filter"
	EffectConversion     = "conversion"
	EffectOverridden     = "overridden"
	EffectConflict       = "conflict"
	EffectRebuild        = "rebuild"
	EffectRetention      = "retention"
	EffectSortOrder      = "sort-order"
	EffectRollback       = "rollback"
	EffectSharedTask     = "shared-task"
	EffectShownElsewhere = "shown-elsewhere"
	EffectUnchecked      = "unchecked"
)

// The beginnings of the texts of effects. NewRowsWarning is that of both filters and conversions.
const (
	RevealWarning        = "hidden values become readable: "
	UnknownColumnWarning = "unknown column: "
	NewRowsWarning       = "new rows only: "
	OverriddenWarning    = "overridden: "
	ConflictNote         = "Tables that conflict with this configuration are not updated until they are rebuilt: "
)

// StreamErrorPrefix begins the reason with which a stream of events breaks off. That line is not JSON and has no newline, so that no client
// takes it for an event.
const StreamErrorPrefix = "error: "

// A request whose RevealHeader is RevealAsk comes from a client that can ask a person. If it would reveal hidden data, it gets status 428.
const RevealHeader, RevealAsk = "Sluice-Reveal", "ask"
