// Package schemaregistry requests the schemas that records name from schema registries: those with Confluent's API, and
// Apicurio's own.
//
// It does not read records. Package connectors/cdc/serde does that, through the interface that this package
// implements.
//
// If a registry does not answer, refuses the credentials or is overloaded, the client tries again with growing pauses,
// and the records wait. They become dead letters only if the registry keeps saying that the schema does not exist. A
// decoder needs no registry for the schemas that it has loaded; a new decoder asks again.
package schemaregistry

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"sluice.io/sluice/connectors/cdc/serde"
	"sluice.io/sluice/connectors/config"
)

// Registries holds the registries that a node uses. Converters with the same options share a client. It is safe for
// concurrent use.
type Registries struct {
	mu      sync.Mutex
	clients map[string]*client
}

// New returns an empty Registries.
func New() *Registries { return &Registries{clients: map[string]*client{}} }

// Source returns the registry that a converter names, without the schemas that were loaded earlier. The error is a
// *ConfigError or a kafka.ConfigError.
func (r *Registries) Source(c config.Converter) (serde.Source, error) {
	o, err := optionsOf(c)
	if err != nil {
		return nil, err
	}
	var id strings.Builder
	fmt.Fprintf(&id, "%q", c.Class)

	for _, k := range slices.Sorted(maps.Keys(c.Options)) {
		fmt.Fprintf(&id, " %q=%q", k, c.Options[k])
	}
	r.mu.Lock()
	defer r.mu.Unlock()

	known := r.clients[id.String()]
	if known == nil {
		known = newClient(o)
		r.clients[id.String()] = known
	}
	return newSource(known), nil
}

// Check reports whether the registry that a converter names answers.
func Check(ctx context.Context, c config.Converter) error {
	o, err := optionsOf(c)
	if err != nil {
		return err
	}
	k := newClient(o)
	defer k.http.CloseIdleConnections()
	return k.check(ctx)
}

// Close closes the connections.
func (r *Registries) Close() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, c := range r.clients {
		c.http.CloseIdleConnections()
	}
}
