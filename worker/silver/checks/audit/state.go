package audit

import (
	"fmt"
	"maps"
	"slices"

	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/table/memo"
	"sluice.io/sluice/worker/silver/table/mergestate"
)

// maxSuspects limits the suspects with one symptom, and maxSources the source tables whose snapshots are remembered (D9).
const maxSuspects, maxSources = 16, 1024

// auditState is what the audit of a table remembers. It contains no values of rows.
type auditState struct {
	Suspects []suspect `json:"suspects,omitempty"`
	// Sources is keyed by record.TableKey.
	Sources map[string]snapshots `json:"sources,omitempty"`
	Drops   []drop               `json:"drops,omitempty"`
	// EditedMs is when a change by another writer was last noticed.
	EditedMs int64 `json:"edited_ms,omitempty"`
}

// symptom is what makes an event a suspect.
type symptom string

const (
	unknownRow    symptom = "unknown-row"   // it updates a row that the table never had
	contradiction symptom = "contradiction" // its before image differs from the row
	unlogged      symptom = "unlogged"      // both of its images lack a value that the row had
	unfinished    symptom = "unfinished"    // it follows a snapshot that has not ended
	collision     symptom = "collision"     // it replaces a row that has another key in the source
)

// position is the epoch and the log position of a change, as a text that sorts like them.
type position string

func positionOf(s fold.Stamp) position { return position(fmt.Sprintf("%08x%x", s.Epoch, s.Pos)) }

// suspect is an event that the earlier events do not account for.
type suspect struct {
	Symptom symptom   `json:"symptom"`
	Source  string    `json:"source"`
	Key     fold.Hash `json:"key"`
	// Collection is the name of the source table in Debezium's signals.
	Collection string `json:"collection"`
	// At and Us are the position and the source time of the event. After and AfterUs are those of the key's previous event, if any.
	At      position `json:"at"`
	Us      int64    `json:"us"`
	After   position `json:"after,omitempty"`
	AfterUs int64    `json:"after_us,omitempty"`
	// Columns is the column that differs or, for a collision, the columns of the source's key with commas between them.
	Columns   string `json:"columns,omitempty"`
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Offset    int64  `json:"offset"`
	FoundMs   int64  `json:"found_ms"`
	Confirmed bool   `json:"confirmed,omitempty"`
}

func (s *auditState) count(of symptom) (n int) {
	for i := range s.Suspects {
		if s.Suspects[i].Symptom == of {
			n++
		}
	}
	return n
}

// proof returns the oldest confirmed suspect with a symptom, or nil.
func (state *auditState) proof(of symptom) *suspect {
	for i := range state.Suspects {
		if s := &state.Suspects[i]; s.Symptom == of && s.Confirmed {
			return s
		}
	}
	return nil
}

func (s *auditState) proves(of symptom) bool { return s.proof(of) != nil }

func (state *auditState) hasUndecided() bool {
	return slices.ContainsFunc(state.Suspects, func(s suspect) bool { return !state.proves(s.Symptom) })
}

// add adds a suspect, unless there are enough or a snapshot has made up for it.
func (state *auditState) add(s suspect) {
	if state.count(s.Symptom) < maxSuspects && !state.Sources[s.Source].covers(s) {
		state.Suspects = append(state.Suspects, s)
	}
}

// stateCache holds the audit state that was parsed last, since every merge needs it.
type stateCache struct{ memo.Cache[auditState] }

// load returns a copy of the audit state in some findings.
func (c *stateCache) load(findings mergestate.Findings) auditState {
	l := c.Get(findings, memo.Audit)
	l.Suspects = slices.Clone(l.Suspects)
	l.Sources = maps.Clone(l.Sources)
	l.Drops = slices.Clone(l.Drops)
	return l
}

// store puts an audit state into the findings from which it was loaded, and reports whether that is a change.
func (c *stateCache) store(findings *mergestate.Findings, l auditState) bool {
	old := c.Get(*findings, memo.Audit)
	if slices.Equal(l.Suspects, old.Suspects) && maps.Equal(l.Sources, old.Sources) && slices.Equal(l.Drops, old.Drops) &&
		l.EditedMs == old.EditedMs {
		return false
	}
	return memo.Audit.Put(findings, "", l)
}
