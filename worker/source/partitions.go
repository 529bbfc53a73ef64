package source

import (
	"slices"

	"sluice.io/sluice/connectors/capture"
)

// The rows of a partition are in the topic of its parent while it is attached, and in a topic of its own before and after that. An erasure
// must know both, so a table remembers its parents.

// traceParents notes the parents of the tables that were attached or detached since the last poll. It runs before entries are applied.
func (r *session) traceParents(entries []capture.Entry) {
	parents := map[string][]string{} // topics, by the identity of a partition
	for _, t := range r.tables {
		for _, partition := range t.Partitions {
			parents[partition] = append(parents[partition], t.Topic)
		}
	}

	for _, e := range entries {
		for _, partition := range e.Partitions {
			parents[partition] = append(parents[partition], r.Options.Topic(e.ID))
		}
	}

	for _, t := range r.tables {
		if t.addParents(parents[t.Identity]) {
			r.dirty[t.id] = true
		}
	}

	for _, e := range entries {
		a := r.traced[e.ID]
		a.addParents(parents[e.Identity])
		r.traced[e.ID] = a
	}
}

// addParents reports whether any of the topics is new.
func (a *ancestry) addParents(topics []string) bool {
	added := without(topics, a.Parents)
	if len(added) == 0 {
		return false
	}
	slices.Sort(added)
	a.Parents = slices.Concat(a.Parents, slices.Compact(added))
	a.Parents = a.Parents[max(0, len(a.Parents)-maxFormerNames):]
	return true
}
