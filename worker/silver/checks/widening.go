package checks

import "sluice.io/sluice/worker/silver/table/mergestate"

// HasRescued reports whether a source column is known to have rescued values.
func HasRescued(l mergestate.Findings, source string) bool {
	_, found := l.Get(kindRescued, source)
	return found
}

// EndRescued records that a source column has no rescued values any more, and reports whether it had some.
func EndRescued(l *mergestate.Findings, source string) bool { return l.Remove(kindRescued, source) }
