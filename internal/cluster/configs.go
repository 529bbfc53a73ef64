package cluster

import (
	"slices"
	"strings"
)

// Configs says which connectors a node can load. It is nil if nothing is known, as for a node that does not answer.
type Configs struct {
	// CheckedVersion is the highest Connector.Version that the node has tried to load. It has also tried all lower ones.
	CheckedVersion uint64
	// Unloadable has the sorted names of the connectors that have failed.
	Unloadable []string
	// Salts has the salts with which the node is updating tables. Each value is the fingerprint that those tables store, which is too short
	// to confirm a guess. Only peers are told.
	Salts map[string]string
}

// SaltName returns the key in Configs.Salts for a connector's salt, given the references from which each node reads it.
func SaltName(connector string, references []string) string {
	return connector + " " + strings.Join(references, "")
}

// Fails reports whether the node is known to be unable to load a connector.
func (c *Configs) Fails(connector string) bool {
	if c == nil {
		return false
	}
	_, found := slices.BinarySearch(c.Unloadable, connector)
	return found
}

// CountFailures returns how many of some connectors the node is known to be unable to load.
func (c *Configs) CountFailures(connectors []Connector) (count int) {
	for _, connector := range connectors {
		if c.Fails(connector.Name) {
			count++
		}
	}
	return count
}

// IsBehind reports whether the node is yet to report on one of some connectors.
func (c *Configs) IsBehind(connectors []Connector) bool {
	return c != nil && slices.ContainsFunc(connectors, func(connector Connector) bool { return connector.Version > c.CheckedVersion })
}

// RunningOf returns the connectors that are neither paused nor stopped.
func RunningOf(connectors []Connector) []Connector {
	return slices.DeleteFunc(slices.Clone(connectors), func(c Connector) bool { return c.Target != TargetRunning })
}
