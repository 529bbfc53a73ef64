package apitypes

import (
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"sluice.io/sluice/internal/lakeformat"
)

// An appended table may be the only copy of its events, so a rebuild must explain each row before it replaces the table. If 100 rows become
// 92, for example, the account may say that 90 were copied, 10 were left out by the filter, and 2 were added from dead letters.

// RebuildAccount says what has become of the rows of an appended table in a rebuild.
type RebuildAccount struct {
	// Before and After are the rows of the old and the new table, as their logs count them.
	Before int64 `json:"before"`
	After  int64 `json:"after"`

	// Copied and FromBronze are the old rows that the new table has. Added are its other rows, such as retried dead letters.
	Copied     int64 `json:"copied"`
	FromBronze int64 `json:"from_bronze"`
	Added      int64 `json:"added"`

	// These rows are left out without further consent. Expired are those that the old retention would have deleted too. OnlyInBronze are
	// those whose records have not become rows again, and which another rebuild can restore.
	Filtered     int64 `json:"filtered"`
	RepeatedKey  int64 `json:"repeated_key"`
	Expired      int64 `json:"expired"`
	OnlyInBronze int64 `json:"only_in_bronze"`

	// These rows are left out only with Request.DropRows.
	NewRetention int64 `json:"new_retention"`
	MissingFiles int64 `json:"missing_files"`
}

// part is a number of old rows, with what has become of them.
type part struct {
	rows int64
	fate string
}

func (a RebuildAccount) parts() []part {
	return []part{
		{a.Copied, "copied"},
		{a.FromBronze, "replaced from bronze"},
		{a.Filtered, "left out by silver.filter"},
		{a.RepeatedKey, "left out for a repeated key"},
		{a.Expired, "already expired under the old retention"},
		{a.OnlyInBronze, "left out by a setting such as a filter, or as dead letters, but still in bronze"},
		{a.NewRetention, "dropped by the new retention"},
		{a.MissingFiles, "lost with missing files"},
	}
}

// AddsUp reports whether each row of both tables is counted exactly once.
func (a RebuildAccount) AddsUp() bool {
	var explained int64
	for _, p := range a.parts() {
		explained += p.rows
	}
	return explained == a.Before && a.Copied+a.FromBronze+a.Added == a.After
}

// String lists the counts that are not zero, as in "7 copied; 2 left out by silver.filter".
func (a RebuildAccount) String() string {
	var texts []string
	for _, p := range append(a.parts(), part{a.Added, "added from new records or dead letters"}) {
		if p.rows != 0 {
			texts = append(texts, fmt.Sprintf("%d %s", p.rows, p.fate))
		}
	}

	if len(texts) == 0 {
		return "0 copied"
	}
	return strings.Join(texts, "; ")
}

// RebuildReceiptProperty is the property in which an appended table stores the Receipt of its last rebuild. 1 is the version of its format.
const RebuildReceiptProperty = lakeformat.PropRebuildReceipt

// UndoProperty is the property that a table has from the request to undo its last rebuild until it has all records again.
const UndoProperty = lakeformat.PropUndo

// UndoFailureProperty takes the place of UndoProperty if the undo fails. It has the reason.
const UndoFailureProperty = lakeformat.PropUndoFailure

// RebuildReceipt is the result of the rebuild of an appended table.
type RebuildReceipt struct {
	Rows RebuildAccount `json:"rows"`
	// UndoUntil is the time for which the old files are kept at least. It is zero if the rebuild cannot be undone.
	UndoUntil time.Time `json:"undo_until,omitzero"`
}

// RebuildReceiptIn returns the Receipt in the properties of a table, or nil.
func RebuildReceiptIn(properties map[string]string) *RebuildReceipt {
	var r RebuildReceipt
	if json.Unmarshal([]byte(properties[RebuildReceiptProperty]), &r) != nil {
		return nil
	}
	return &r
}
