package apitypes

// Completeness is the answer to GET /sluice/v1/tables/{table}/completeness.
type Completeness struct {
	Table     string `json:"table"`
	Connector string `json:"connector"`
	// Complete reports that all readers of the table see it complete as of the requested time. Otherwise WaitingFor says what is missing, or
	// Problem why waiting is useless.
	Complete   bool   `json:"complete"`
	WaitingFor string `json:"waiting_for,omitempty"`
	Problem    string `json:"problem,omitempty"`
	// Blocked reports that the wait is for the end of a problem. What fixes that may arrive later than the requested time, so the caller
	// should ask for a new time once it has ended.
	Blocked bool `json:"blocked,omitempty"`
	// CompleteAsOfMs is the table's time in milliseconds since 1970, or nil if that is unknown.
	CompleteAsOfMs *int64 `json:"complete_as_of_ms"`
	// Version is nil until the Delta table is complete as of the requested time, and then a version that is. It stays nil
	// for a complete table that has had no row, and so does not exist.
	Version *int64 `json:"version"`
	// OpenLetters is the number of the connector's open dead letters, whose records the table does not have.
	OpenLetters int64 `json:"open_letters"`
}

// CompletenessQuery is the request for a Completeness.
type CompletenessQuery struct {
	Lake, Table string
	UntilMs     int64
	// Version is that of an earlier answer, or -1. Without it, the states and the catalog of a busy table might never be seen to catch up.
	Version int64
	// Check requires that the table is also ok.
	Check bool
}
