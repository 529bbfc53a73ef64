package node

import (
	"context"
	"sync"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/coordinator"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/cluster/lineage"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/worker/sink/sinktask"
)

// finder asks the node that merges a table for the places of rows, which its key index has.
type finder struct {
	coord *coordinator.Coordinator
	graph func() *lineage.Graph
	lake  string // the node's lake.url, which queries read

	mu      sync.Mutex
	checked time.Time
	writers *lineage.Graph
	owners  map[cluster.TaskID]string // the nodes of the table tasks
}

func (n *Node) newFinder() *finder {
	return &finder{coord: n.coord, graph: n.connectors.Graph, lake: n.o.Settings.LakeURL}
}

const (
	// findLimit limits the wait for the owner of a table. After that the files are searched.
	findLimit = 50 * time.Millisecond
	// remoteFindLimit is that for an object store, where the owner may be in a merge of several requests, and searching is slow.
	remoteFindLimit = time.Second
	// ownersFor is how long the owners of tables are cached.
	ownersFor = time.Second
)

// lookup is the request to the owner of a table.
type lookup struct {
	Lake string     `json:"lake"`
	Path string     `json:"path"`
	Key  []keyValue `json:"key"`
	// Remote is set if the lake is in an object store.
	Remote bool `json:"remote,omitempty"`
}

// limit returns how long the asker waits for the answer.
func (l *lookup) limit() time.Duration {
	if l.Remote {
		return remoteFindLimit
	}
	return findLimit
}

// keyValue is a connectors.Value that is present.
type keyValue struct {
	Type  string `json:"type"`
	Int   int64  `json:"int,omitempty"`
	Bytes []byte `json:"bytes,omitempty"`
}

// find implements sql.Finder.
func (f *finder) find(ctx context.Context, s *delta.Snapshot, key []connectors.Value) (p rows.Place, err error) {
	t := s.Table()
	owner := f.owner(t.Path())
	if owner == "" {
		return p, sinktask.ErrNotHere
	}
	ask := lookup{Lake: t.Bucket().URL(), Path: t.Path(), Remote: objstore.Remote(t.Bucket())}
	ctx, cancel := context.WithTimeout(ctx, ask.limit())
	defer cancel()

	for _, v := range key {
		of := schema.Of(v.Kind)
		if v.Kind == schema.Decimal {
			of = schema.DecimalOf(38, int(v.Int))
		}
		ask.Key = append(ask.Key, keyValue{of.String(), v.Int, []byte(v.Str)})
	}

	return cluster.Call[rows.Place](ctx, f.coord, owner, ask)
}

// owner returns the node that merges a table; empty: it is not known.
func (f *finder) owner(path string) string {
	f.mu.Lock()
	defer f.mu.Unlock()

	if time.Since(f.checked) > ownersFor {
		f.checked = time.Now()
		f.writers = f.graph()
		f.owners = map[cluster.TaskID]string{}
		for _, a := range f.coord.Assignments() {
			if a.Task.ID.Kind == cluster.TableTask && !a.Revoked {
				f.owners[a.Task.ID] = a.Node
			}
		}
	}

	w := f.writers.Writer(lineage.Place{Lake: f.lake, Path: path})
	if w == nil {
		return ""
	}
	for _, id := range w.Tasks {
		if node := f.owners[id]; node != "" {
			return node
		}
	}

	return ""
}

func (n *Node) answerLookup(ctx context.Context, q lookup) (rows.Place, error) {
	w := n.running.Load()
	if w == nil {
		return rows.Place{}, sinktask.ErrNotHere
	}

	var key []connectors.Value
	for _, v := range q.Key {
		of, err := schema.ParsePrimitive(v.Type)
		if err != nil {
			return rows.Place{}, err
		}
		key = append(key, connectors.Value{State: connectors.Present, Kind: of.Kind, Int: v.Int, Str: string(v.Bytes)})
	}

	ctx, cancel := context.WithTimeout(ctx, q.limit()) // by then nobody waits for the answer any more
	defer cancel()
	return w.Find(ctx, q.Lake, q.Path, key)
}
