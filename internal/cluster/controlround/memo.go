package controlround

import (
	"maps"
	"reflect"
	"strings"
	"sync"
	"time"

	"sluice.io/sluice/internal/cluster"
)

const (
	// keepFor is how long a Memo keeps a result.
	keepFor = 10 * time.Minute
	// keepReferencesFor replaces it if the configuration may refer to a secret, whose value can change.
	keepReferencesFor = 10 * time.Second
)

// Memo keeps what was derived from each connector's configuration from one round to the next. The zero value is empty. It is safe for
// concurrent use.
type Memo[T any] struct {
	mu      sync.Mutex
	entries map[string]entry[T]
	sweptAt time.Time
}

type entry[T any] struct {
	connector cluster.Connector
	value     T
	expiresAt time.Time
}

// Get returns the result of derive, which it calls if the connector has changed or the last result has expired. It does not keep a result
// for which derive returns false.
func (m *Memo[T]) Get(c cluster.Connector, derive func() (value T, keep bool)) T {
	// The lock covers derive, since a thousand goroutines that parse at once would keep the node's heartbeats from the processor.
	m.mu.Lock()
	defer m.mu.Unlock()

	now := time.Now()
	known := m.entries[c.Name]
	if now.Before(known.expiresAt) && reflect.DeepEqual(known.connector, c) {
		return known.value
	}

	if m.entries == nil {
		m.entries = map[string]entry[T]{}
	}
	if now.Sub(m.sweptAt) >= keepFor {
		maps.DeleteFunc(m.entries, func(_ string, e entry[T]) bool { return now.After(e.expiresAt) })
		m.sweptAt = now
	}

	value, keep := derive()
	if keep {
		m.entries[c.Name] = entry[T]{connector: c, value: value, expiresAt: now.Add(lifetime(c))}
	}
	return value
}

func lifetime(c cluster.Connector) time.Duration {
	for _, value := range c.Config {
		_, rest, _ := strings.Cut(value, "${")
		if strings.Contains(rest, ":") { // A reference has a provider, as in ${file:…}, unlike a variable such as ${topic}.
			return keepReferencesFor
		}
	}
	return keepFor
}
