package deadletter

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"sluice.io/sluice/internal/apitypes"
)

// Letters are the dead letters of a connector at one moment. They never change.
type Letters struct {
	// Each letter is in All, and in one of the other sets.
	All, Open, Resolved, Dismissed Set
	State                          *State

	groups []*group // each letter is in one of them
	number int64    // of the state's object, or -1
}

// none are the letters of a connector that has none.
var none = &Letters{State: &State{}, number: -1}

// newLetters returns the letters of a connector. It takes groups, which may overlap: a record that several stages have refused belongs to
// the group that was added to last.
func newLetters(groups map[cause]*group, s *State, number int64) *Letters {
	l := &Letters{All: Set{}, State: s, number: number}
	erased := Set{}
	for _, g := range slices.SortedFunc(maps.Values(groups), func(a, b *group) int {
		return cmp.Or(cmp.Compare(b.lastUs, a.lastUs), cmp.Compare(a.reason, b.reason))
	}) {
		if g.class == classErased {
			erased.AddAll(g.records)
		}
		g.records = g.records.Without(l.All)
		l.All.AddAll(g.records)
		l.groups = append(l.groups, g)
	}

	l.groups = splitByLastReason(l.groups, s.Reasons)

	resolved := Set{}
	for _, applied := range s.Resolved {
		resolved.AddAll(applied)
	}
	l.Resolved = l.All.Among(resolved)
	l.Open = l.All.Without(resolved).Without(s.Dismissed).Without(erased)
	l.Dismissed = l.All.Without(resolved).Without(l.Open)
	return l
}

// Skips reports whether a task that stops at dead letters goes on without a record.
func (l *Letters) Skips(p apitypes.RecordPlace) bool {
	return l.Dismissed.Has(p) || l.State.Dismissed.Has(p)
}

// OpenBecause returns the open letters whose reason contains a phrase.
func (l *Letters) OpenBecause(phrase string) Set {
	found := Set{}
	for _, g := range l.groups {
		if strings.Contains(g.reason, phrase) {
			found.AddAll(g.records)
		}
	}
	return found.Among(l.Open)
}

// Select returns the letters of a selection, whose state must be valid.
func (l *Letters) Select(s apitypes.DeadLetterSelection) Set {
	out := map[string]Set{
		apitypes.LettersOpen:      l.Open,
		apitypes.LettersResolved:  l.Resolved,
		apitypes.LettersDismissed: l.Dismissed,
		apitypes.AllLetters:       l.All,
	}[s.State]
	if len(s.Topics) > 0 {
		out = out.Of(s.Topics...)
	}

	if len(s.Records) > 0 {
		named := Set{}
		for _, p := range s.Records {
			named.Add(p)
		}
		out = named.Among(out)
	}

	return out
}

// Report describes the letters of a selection, with the places of up to limit records in each group. The largest group comes first.
func (l *Letters) Report(s apitypes.DeadLetterSelection, limit int) apitypes.DeadLetterReport {
	out := apitypes.DeadLetterReport{Groups: []apitypes.DeadLetterGroup{}}
	for state, count := range map[string]*int64{
		apitypes.LettersOpen:      &out.Open,
		apitypes.LettersResolved:  &out.Resolved,
		apitypes.LettersDismissed: &out.Dismissed,
	} {
		selected := l.Select(apitypes.DeadLetterSelection{State: state, Topics: s.Topics, Records: s.Records})
		*count = selected.Len()
		if *count == 0 || (s.State != state && s.State != apitypes.AllLetters) {
			continue
		}

		for _, g := range l.groups {
			records := g.records.Among(selected)
			shown := apitypes.DeadLetterGroup{
				Topic:   g.topic,
				State:   state,
				Stage:   g.stage,
				Reason:  g.reason,
				Count:   records.Len(),
				Records: []string{},
			}

			for p := range records.Places() {
				if len(shown.Records) == limit {
					break
				}
				shown.Records = append(shown.Records, p.String())
			}

			if shown.Count > 0 {
				out.Groups = append(out.Groups, shown)
			}
		}
	}

	slices.SortFunc(out.Groups, func(a, b apitypes.DeadLetterGroup) int {
		return cmp.Or(cmp.Compare(b.Count, a.Count), cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.State, b.State),
			cmp.Compare(a.Reason, b.Reason))
	})
	return out
}

// Count returns the number of open letters for which counts is true, and their most frequent reason.
func (l *Letters) Count(counts func(topic string, partition int32, stage string) bool) (out apitypes.DeadLetterCount) {
	most := int64(0)
	for _, g := range l.groups {
		n := int64(0)
		for p, b := range g.records {
			if open := l.Open[p]; open != nil && counts(p.topic, p.id, g.stage) {
				n += int64(b.AndCardinality(open))
			}
		}

		out.Open += n
		if n > most {
			most = n
			out.Reason, out.Class = g.reason, g.class
		}
	}

	return out
}
