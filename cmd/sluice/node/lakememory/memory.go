// Package lakememory lets a node recognize the lake of its cluster. A mistyped address or an unmounted directory looks like an empty lake,
// and filling it from Kafka would bring back the rows that were erased.
//
// A lake is *remembered* once the cluster's record was seen in it beside tables. From then on, the node uses only a lake with the record of
// that cluster or of a predecessor, whatever its age and address. The memory is a file beside the Raft log, which nodes also pass to each
// other.
package lakememory

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"sluice.io/sluice/cmd/sluice/node/lakedefaults"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/file"
)

const fileName = "lake.json"

// Facts are what a node knows about its cluster's lake. Fields are only added.
type Facts struct {
	Version int `json:"version"`
	// Address is where the lake was last seen, without secrets. It is empty until the lake is remembered.
	Address string `json:"address,omitempty"`
	// Clusters are the IDs of the cluster and its predecessors.
	Clusters []string `json:"clusters,omitempty"`
	// Defaults are those of the lake, or nil if no node has read them yet.
	Defaults *lakedefaults.Record `json:"defaults,omitempty"`
}

// Options configure a Memory.
type Options struct {
	// Dir is the directory of the Raft log. A node that loses its cluster thus forgets the lake too.
	Dir string
	// Address is the node's lake.url, without secrets.
	Address string
	// AcceptsAny lets every lake pass.
	AcceptsAny bool
	// Prepare, unless it is nil, must succeed before a lake that was missing is used.
	Prepare func(context.Context, objstore.Bucket) error
}

// Memory is safe for concurrent use, except that only one goroutine may call Save.
type Memory struct {
	o     Options
	saved Facts

	directory atomic.Pointer[directory]
	isEmptied atomic.Bool

	mu    sync.Mutex
	facts Facts
	// doubt is why the node's lake is not known to be the right one, or nil.
	doubt error
	// seenAt is when this process last knew that it had the right lake, or zero.
	seenAt time.Time
}

// Load returns the memory of a node. If the file is unreadable, it returns an error together with an empty Memory.
func Load(o Options) (*Memory, error) {
	m := &Memory{o: o, doubt: errUnchecked}
	path := filepath.Join(o.Dir, fileName)
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return m, nil
	}
	if err != nil {
		return m, err
	}

	if err := json.Unmarshal(text, &m.saved); err != nil {
		return m, fmt.Errorf("read %s: %w", path, err)
	}
	m.facts = m.saved
	return m, nil
}

// Save stores the facts if they have changed.
func (m *Memory) Save(ctx context.Context) error {
	facts := m.Facts()
	facts.Version = 1
	if reflect.DeepEqual(facts, m.saved) {
		return nil
	}

	dir, err := file.Open(m.o.Dir)
	if err != nil {
		return err
	}

	text, _ := json.Marshal(facts) // texts and numbers cannot fail
	if err := dir.Put(ctx, fileName, append(text, '\n')); err != nil {
		return err
	}
	m.saved = facts
	return nil
}

// Facts returns what the node knows. The caller must not change it.
func (m *Memory) Facts() Facts {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.facts
}

// Address returns the node's lake.url, without secrets.
func (m *Memory) Address() string { return m.o.Address }

// Remembers reports whether the cluster's lake is remembered.
func (m *Memory) Remembers() bool { return m.Facts().Address != "" }

// HasMoved reports whether the lake is remembered at another address than the node's.
func (m *Memory) HasMoved() bool { return m.Remembers() && m.Facts().Address != m.o.Address }

// Learn adds the facts that the node does not have yet.
func (m *Memory) Learn(more Facts) {
	m.mu.Lock()
	defer m.mu.Unlock()

	m.facts.Address = cmp.Or(m.facts.Address, more.Address)
	m.facts.Defaults = cmp.Or(m.facts.Defaults, more.Defaults)
	for _, id := range more.Clusters {
		if !slices.Contains(m.facts.Clusters, id) {
			m.facts.Clusters = append(m.facts.Clusters, id)
		}
	}
}

// Remember notes that the node's lake is that of a cluster.
func (m *Memory) Remember(cluster string) {
	m.Learn(Facts{Clusters: []string{cluster}})

	m.mu.Lock()
	defer m.mu.Unlock()
	m.facts.Address = m.o.Address
	m.doubt = nil
	m.seenAt = time.Now()
}

// Defaults returns the defaults of the lake as far as they are known, also while the lake cannot be reached.
func (m *Memory) Defaults() lakedefaults.Record {
	return *cmp.Or(m.Facts().Defaults, &lakedefaults.Record{})
}

// SetDefaults notes the defaults that were read from the lake.
func (m *Memory) SetDefaults(r lakedefaults.Record) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.facts.Defaults = &r
}
