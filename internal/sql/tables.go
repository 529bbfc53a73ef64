package sql

import (
	"context"
	"sync"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
)

// mostTables is the number of tables that a Tables remembers.
const mostTables = 64

// Tables is a Catalog for a lake that remembers the most recently used tables. A query then reads only the new commits
// instead of the whole log. It is safe for concurrent use.
type Tables struct {
	lake func(context.Context) (objstore.Bucket, error)

	mu     sync.Mutex
	tables map[string]*delta.Table
	order  []string // the most recently used one is last
}

// NewTables returns a Tables for the bucket that lake returns.
func NewTables(lake func(context.Context) (objstore.Bucket, error)) *Tables {
	return &Tables{lake: lake, tables: map[string]*delta.Table{}}
}

// Table implements Catalog.
func (t *Tables) Table(ctx context.Context, name []string) (*delta.Table, error) {
	path, err := lakePath(name)
	if err != nil {
		return nil, err
	}

	t.mu.Lock()
	have := t.tables[path]
	if have != nil {
		t.use(path)
	}
	t.mu.Unlock()
	if have != nil && !have.Replaced() {
		have.Doubt()
		return have, nil
	}

	b, err := t.lake(ctx)
	if err != nil {
		return nil, err
	}

	have, err = Lake{Bucket: b}.Table(ctx, name)
	if err != nil {
		return nil, err
	}
	t.mu.Lock()
	defer t.mu.Unlock()

	t.tables[path] = have
	t.use(path)
	if len(t.order) > mostTables {
		delete(t.tables, t.order[0])
		t.order = t.order[1:]
	}
	return have, nil
}

// use marks a path as the most recently used one.
func (t *Tables) use(path string) {
	for i, p := range t.order {
		if p == path {
			t.order = append(t.order[:i], t.order[i+1:]...)
			break
		}
	}
	t.order = append(t.order, path)
}
