package api

import (
	"maps"
	"slices"

	"sluice.io/sluice/api/access"
	"sluice.io/sluice/connectors/config"
)

// readable returns a configuration as the caller may see it: callers who may not change connectors do not see passwords
// in it. References to secrets are not secret. Without access control everybody sees what was submitted, as in Kafka
// Connect. ?secrets=hidden hides the secrets from everybody.
func (s *Server) readable(r request, props map[string]string) map[string]string {
	if r.URL.Query().Get("secrets") != "hidden" && (s.access == nil || s.access.Can(callerOf(r.Context()), access.Operate) == nil) {
		return props
	}
	out := maps.Clone(props)
	for k, v := range props {
		if config.SecretName(k) && !config.HasReference(v) {
			out[k] = hidden
		}
	}
	return out
}

// hidden replaces a secret.
const hidden = "[hidden]"

// unhide restores the secrets of a connector in a configuration that was shown without them.
func (s *Server) unhide(props map[string]*string, connector string) {
	c, err := s.Cluster.Connector(connector)
	if err != nil {
		return // it is a new one
	}
	for k, v := range props {
		if old, there := c.Config[k]; there && v != nil && *v == hidden {
			props[k] = &old
		}
	}
}

// unknownSecrets returns a problem for each [hidden] that stands for no secret.
func unknownSecrets(props map[string]*string) []config.Problem {
	var out []config.Problem
	for _, k := range slices.Sorted(maps.Keys(props)) {
		if v := props[k]; v != nil && *v == hidden && config.SecretName(k) {
			out = append(out, config.Problem{Key: k, Reason: "this is the placeholder of a hidden secret; enter the secret or, preferably, a " +
				"reference to it such as ${env:VAR}"})
		}
	}
	return out
}
