package node

import (
	"fmt"
	"slices"
	"strings"

	"sluice.io/sluice/cmd/sluice/settings"
	"sluice.io/sluice/internal/cluster"
)

// addressKeys are the properties that decide where a source sends its password.
var addressKeys = []string{"connector.class", "database.hostname", "database.port", "mongodb.connection.string"}

// reserved implements config.Secrets.Reserved.
func (n *Node) reserved(props map[string]string, key, variable string) error {
	return checkMirrorPassword(n.o.Settings, n.coord.Connectors(), props, key, variable)
}

// checkMirrorPassword returns an error if a new configuration reads the password of a mirror's source without being that source. Whoever
// may create connectors could otherwise send the password to a server of their own.
//
// A connector that reads the variable already may keep doing so. In a cluster, the first source that reads it becomes its owner, which is
// how a mirror is adopted.
func checkMirrorPassword(s *settings.Settings, stored []cluster.Connector, props map[string]string, key, variable string) error {
	if !s.Mirror.Reserves(variable) {
		return nil
	}
	reference := "${env:" + variable + "}"
	known := slices.Clone(s.Mirror.Sources)
	for _, c := range stored {
		known = append(known, c.Named().Config)
	}
	inMirror := len(s.Mirror.Sources) > 0

	// Only a mirror has another place to change the address, and only with access control is there anybody to keep from it.
	fixedAddress := inMirror && asksCallers(s)
	var moved, taken bool
	for _, other := range known {
		if other["name"] != props["name"] || !strings.Contains(other[key], reference) {
			taken = taken || refersTo(other, reference)
			continue
		}
		if !fixedAddress || !slices.ContainsFunc(addressKeys, func(k string) bool { return other[k] != props[k] }) {
			return nil
		}
		moved = true
	}

	switch {
	case moved:
		return fmt.Errorf("the mirror sends its password only to the database that it was started with: to change the address of %s, "+
			"restart the mirror with the new URL", props["name"])
	case !inMirror && !taken && strings.HasSuffix(variable, "_PASSWORD") && (key == "database.password" || key == "mongodb.password"):
		return nil
	}
	return fmt.Errorf("the environment variable %s is reserved for the password of a mirror's source: keep this connector's secret in "+
		"another variable", variable)
}

func refersTo(props map[string]string, reference string) bool {
	for _, value := range props {
		if strings.Contains(value, reference) {
			return true
		}
	}
	return false
}
