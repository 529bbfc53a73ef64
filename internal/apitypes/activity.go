package apitypes

import (
	"time"

	"sluice.io/sluice/internal/cluster/activity"
)

// Activity is the answer to GET /sluice/v1/connectors/{connector}/activity.
type Activity struct {
	// Events has the newest first. More reports whether the limit has cut off older ones.
	Events []ActivityEvent `json:"events"`
	More   bool            `json:"more"`
}

// ActivityEvent is one line of an Activity, which may stand for many like events.
type ActivityEvent struct {
	Time time.Time `json:"time"`
	// Until is the end, or the last repetition. It is zero for a single moment, and while Open is set.
	Until time.Time `json:"until,omitzero"`
	Open  bool      `json:"open,omitempty"`
	Kind  string    `json:"kind"`
	Level string    `json:"level"`
	Text  string    `json:"text"`
	By    string    `json:"by,omitempty"`
	Count int       `json:"count"`
	// MoreTables counts the tables that Tables leaves out.
	Tables     []string         `json:"tables,omitempty"`
	MoreTables int              `json:"more_tables,omitempty"`
	Changes    []ActivityChange `json:"changes,omitempty"`
}

// ActivityChange is a changed property with its description.
type ActivityChange struct {
	activity.Change
	Text string `json:"text"`
}
