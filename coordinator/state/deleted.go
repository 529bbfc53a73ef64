package state

import (
	"slices"

	"sluice.io/sluice/internal/cluster"
)

// maxDeleted limits the deleted connectors that are remembered. All nodes must use the same number.
const maxDeleted = 256

// DeletedConnectors returns the names and configurations that deletions have asked to remember, unless the name was used again.
func (s *State) DeletedConnectors() []cluster.Connector { return slices.Clone(s.deleted) }

func (s *State) rememberDeleted(name string, config map[string]string) {
	s.deleted = append(s.deleted, cluster.Connector{Name: name, Config: config})
	if len(s.deleted) > maxDeleted {
		s.deleted = slices.Delete(s.deleted, 0, 1)
	}
}

func (s *State) forgetDeleted(name string) {
	s.deleted = slices.DeleteFunc(s.deleted, func(c cluster.Connector) bool { return c.Name == name })
}
