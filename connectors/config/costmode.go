package config

// The property that says whether the default of commit.cost.limit grows with the busy tables, and its values.
const (
	costModeKey  = "commit.cost.mode"
	costPerTable = "per-table"
	costFixed    = "fixed"
)

// explicitPace returns the property with which a sink has replaced the default limit, or "".
func (e *evaluation) explicitPace() string {
	for _, key := range []string{"commit.cost.limit", "commit.interval.ms"} {
		if e.props[key] != nil {
			return key
		}
	}
	return ""
}

// hasCostPerTable returns Sink.CommitCostPerTable.
func (e *evaluation) hasCostPerTable() bool {
	if e.explicitPace() != "" {
		return false
	}
	if mode := e.get(costModeKey).text; mode != "" {
		return mode == costPerTable
	}
	return e.inNewLake()
}

func (e *evaluation) warnOfIgnoredCostMode() {
	if e.ofTopic || e.get(costModeKey).text == "" {
		return
	}
	if key := e.explicitPace(); key != "" {
		e.report.Warnings = append(e.report.Warnings, costModeKey+" is ignored: "+key+" sets the pace. Remove one of the two properties")
	}
}
