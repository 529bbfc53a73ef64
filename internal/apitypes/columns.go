package apitypes

// Column is one entry of GET /sluice/v1/connectors/{connector}/columns.
type Column struct {
	Sink  string `json:"sink"`
	Topic string `json:"topic"`
	Name  string `json:"column"`
	// Bronze is stored, excluded, erased, held or disabled.
	Bronze string `json:"bronze"`
	// Silver is shown, masked, excluded, erased, held or disabled. Members has the paths that are hidden within a column that is shown.
	Silver  string   `json:"silver"`
	Members []string `json:"hidden_members,omitempty"`
	// ShownIn has the tables of other sinks that show what this one hides of the column.
	ShownIn []string `json:"shown_in,omitempty"`
	// Reason says why a column that may have hidden values is held.
	Reason string `json:"reason,omitempty"`
	// DecidedBy is the property that has decided that. It is empty for a column that is shown by default, or erased by a command.
	DecidedBy string `json:"decided_by,omitempty"`
}
