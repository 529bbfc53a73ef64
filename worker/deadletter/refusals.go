package deadletter

import (
	"maps"
	"slices"

	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/worker/tableio"
)

// AtLastRetry begins the reason of letters that a retry has refused.
const AtLastRetry = "at the last retry: "

// A stored letter keeps the reason of its first failure. If a retry fails for another one, the operator has corrected the first, so reports
// show the new reason. That is kept in the State, which no erasure edits, and so must not quote the record.

// Refusals has the records that a retry has refused, by the shapes of their reasons.
type Refusals map[string]refusal

type refusal struct {
	summary string
	records Set
}

// Add adds a record, unless it has too many reasons already. summary is the reason without values of the record.
func (r Refusals) Add(p apitypes.RecordPlace, reason, summary string) {
	shape := tableio.Shape(reason)
	if _, isKnown := r[shape]; !isKnown {
		if len(r) >= maxCauses {
			return
		}
		r[shape] = refusal{summary, Set{}}
	}
	r[shape].records.Add(p)
}

// ReplaceReasons forgets why earlier retries have refused the retried letters, and stores the reasons that differ from the letters' own.
func (s *State) ReplaceReasons(l *Letters, retried Set, refusals Refusals) {
	for reason, records := range s.Reasons {
		s.Reasons[reason] = records.Among(l.All).Without(l.Resolved).Without(retried)
	}

	for shape, refused := range refusals {
		for _, g := range l.groups {
			if g.shape != shape {
				s.Reasons[refused.summary] = s.Reasons[refused.summary].With(refused.records.Among(g.records))
			}
		}
	}

	maps.DeleteFunc(s.Reasons, func(_ string, records Set) bool { return records.Len() == 0 })
}

// splitByLastReason moves the records that a retry has refused for a new reason into groups of their own, which keep the first cause.
func splitByLastReason(groups []*group, reasons map[string]Set) []*group {
	var added []*group
	for _, reason := range slices.Sorted(maps.Keys(reasons)) {
		for _, g := range groups {
			records := g.records.Among(reasons[reason])
			if records.Len() == 0 {
				continue
			}

			g.records = g.records.Without(records)
			added = append(added, &group{cause: g.cause, reason: AtLastRetry + reason, records: records})
		}
	}

	return append(groups, added...)
}
