package deadletter

import (
	"encoding/json"
	"fmt"
	"maps"

	"sluice.io/sluice/internal/apitypes"
)

// stateVersion is the format of a stored State.
const stateVersion = 1

// State is what has happened to the letters of a connector. Its sets are replaced, never changed.
type State struct {
	Version   int `json:"version"`
	Dismissed Set `json:"dismissed,omitempty"`
	// Resolved has the letters that each table has applied, by the table's path. Those that a snapshot has replaced are under the path of
	// their bronze table.
	Resolved map[string]Set `json:"resolved,omitempty"`
	// Rebuilds has those that a rebuild has applied so far. They replace Resolved when the new table replaces the old one.
	Rebuilds map[string]Rebuild `json:"rebuilds,omitempty"`
	// Retries has the last retry of each table task.
	Retries map[string]Retry `json:"retries,omitempty"`
	// Inherited is by topic.
	Inherited map[string]Inheritance `json:"inherited,omitempty"`
	// Reasons has the letters that their last retry has refused for a new reason, by that reason.
	Reasons map[string]Set `json:"reasons,omitempty"`
}

// Rebuild is the rebuild of a table in a folder.
type Rebuild struct {
	Folder  string `json:"folder"`
	Applied Set    `json:"applied,omitempty"`
}

// Retry asks a table task to apply some records. It is removed soon after its end, since its outcome may quote values.
type Retry struct {
	ID     string `json:"id"`
	Wanted Set    `json:"wanted,omitempty"`
	// Outcome is nil until the task has ended the retry, at EndedMs.
	Outcome *apitypes.RetryOutcome `json:"outcome,omitempty"`
	EndedMs int64                  `json:"ended_ms,omitempty"`
}

// clone returns a copy whose maps may be written to.
func (s *State) clone() *State {
	out := &State{
		Version:   stateVersion,
		Dismissed: s.Dismissed,
		Resolved:  map[string]Set{},
		Rebuilds:  map[string]Rebuild{},
		Retries:   map[string]Retry{},
		Inherited: map[string]Inheritance{},
		Reasons:   map[string]Set{},
	}

	maps.Copy(out.Inherited, s.Inherited)
	maps.Copy(out.Resolved, s.Resolved)
	maps.Copy(out.Rebuilds, s.Rebuilds)
	maps.Copy(out.Retries, s.Retries)
	maps.Copy(out.Reasons, s.Reasons)
	return out
}

func decodeState(text []byte) (*State, error) {
	var s State
	if err := json.Unmarshal(text, &s); err != nil {
		return nil, fmt.Errorf("it is damaged: %w; delete it, which reopens all dead letters of the connector", err)
	}
	if s.Version != stateVersion {
		return nil, fmt.Errorf("it has format %d, which requires a newer release: upgrade this node", s.Version)
	}
	return &s, nil
}
