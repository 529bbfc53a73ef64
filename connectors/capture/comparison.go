package capture

// Comparison is the state of a request to compare tables with silver.
type Comparison struct {
	ID string `json:"id"`
	// Tables is the number of tables. Verdicts has those that were compared so far, once for each sink that reads them.
	Tables   int       `json:"tables"`
	Verdicts []Verdict `json:"verdicts"`
	Done     bool      `json:"done"`
	// Error says why it has ended early.
	Error string `json:"error,omitempty"`
}
