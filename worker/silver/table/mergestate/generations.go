package mergestate

import "sluice.io/sluice/internal/lakeformat/logpos"

// kindGeneration is the finding with the Generation of a topic, which is its subject. It is no notice. Its text is the place, and its
// values are the Copy and the Parts.
const kindGeneration = "generation"

// Copy says how far the copy is that belongs to a generation. Its values are stored.
type Copy string

// The states of a copy.
const (
	// CopyMerged also holds for a table that readers see anyway, so that nothing waits for the copy.
	CopyMerged    Copy = "merged"
	CopyAwaited   Copy = "awaited"
	CopyAbandoned Copy = "abandoned" // the source no longer captures the table
)

// Generation is the generation of a topic (package logpos) from which a table is made. The table ignores the earlier records.
type Generation struct {
	Topic string
	Since logpos.Place
	Copy  Copy
	// Parts has the number of each partition that has delivered its rows of an awaited copy.
	Parts []string
}

// Generations returns those of the table's topics.
func (l Findings) Generations() (all []Generation) {
	for _, f := range l {
		if f.Kind == kindGeneration && len(f.Values) > 0 {
			all = append(all, Generation{Topic: f.Subject, Since: logpos.ParsePlace(f.Text), Copy: Copy(f.Values[0]), Parts: f.Values[1:]})
		}
	}
	return all
}

// Generation returns that of a topic. It has the zero Place if the table is made of all records.
func (l Findings) Generation(topic string) Generation {
	for _, g := range l.Generations() {
		if g.Topic == topic {
			return g
		}
	}
	return Generation{Topic: topic, Copy: CopyMerged}
}

// PutGeneration records a generation, and reports whether that is a change.
func (l *Findings) PutGeneration(g Generation) bool {
	return l.Put(Finding{Kind: kindGeneration, Subject: g.Topic, Text: g.Since.String(), Values: append([]string{string(g.Copy)}, g.Parts...)})
}
