package lineage

// Report is what the routes about tables say about the lineage of one.
type Report struct {
	// Health is the word of an cluster.Health, and HealthReason the reason unless it is "ok".
	Health       string `json:"health"`
	HealthReason string `json:"health_reason,omitempty"`
	// Inputs are the topics and tables that the table is made of.
	Inputs []Input `json:"inputs"`
	// Abandoned reports that Sluice has written the table, and that no connector does so any more.
	Abandoned bool `json:"abandoned,omitempty"`
	// CompleteAsOfMs is cluster.Completeness.AsOf in milliseconds since 1970, or nil if that is unknown.
	CompleteAsOfMs *int64 `json:"complete_as_of_ms"`
}

// Input is either a topic, or the path of a table in the lake of the table that reads it.
type Input struct {
	Topic string `json:"topic,omitempty"`
	Table string `json:"table,omitempty"`
}

// NewReport returns the report about a table with a condition and inputs.
func NewReport(c Condition, inputs []Place) *Report {
	r := &Report{Health: c.Health.String(), HealthReason: c.Reason(), Inputs: make([]Input, len(inputs))}
	for i, input := range inputs {
		if input.IsTopic() {
			r.Inputs[i].Topic = input.Path
		} else {
			r.Inputs[i].Table = input.Path
		}
	}
	return r
}
