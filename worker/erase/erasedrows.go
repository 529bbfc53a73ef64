package erase

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/merge/gather"
)

// ErasedRows recognizes the changes of erased rows by the keys of their silver tables. It is for old records that no erasure has seen:
// bans.Bans know those only if their record key identifies the row. It is not safe for concurrent use.
type ErasedRows struct {
	cfg      *config.Sink
	template string
	tables   map[string]*erasedIn // by path
}

// erasedIn has the keys that were erased from one table, each with the time of its last erasure in microseconds.
type erasedIn struct {
	keys    *silver.Keys
	untilUs map[fold.Hash]int64
}

// LoadErasedRows returns the rows that were erased from the silver tables of a topic.
func LoadErasedRows(ctx context.Context, lake objstore.Bucket, cfg *config.Sink, topic string) (*ErasedRows, error) {
	e := &ErasedRows{cfg: cfg, template: cfg.SilverTable(topic), tables: map[string]*erasedIn{}}
	receipts, err := Receipts(ctx, lake)
	if err != nil {
		return nil, err
	}

	for _, r := range receipts {
		if e.template == "" || !r.byKey() || !config.PathMatches(e.template, r.Table) {
			continue
		}

		stored, err := keysOfErasure(ctx, lake, r.ID)
		if errors.Is(err, objstore.ErrNotFound) { // it was refused
			continue
		}
		if err != nil {
			return nil, err
		}
		if e.tables[r.Table] == nil {
			e.tables[r.Table] = &erasedIn{untilUs: map[fold.Hash]int64{}}
		}

		untilUs := e.tables[r.Table].untilUs
		for _, key := range stored.Keys {
			untilUs[key] = max(untilUs[key], r.Requested.UnixMicro())
		}
		for _, former := range stored.Former { // the delete of that key was erased, so an earlier change would bring the row back
			untilUs[former.Key] = max(untilUs[former.Key], former.UntilUs)
		}
	}

	for _, path := range slices.Sorted(maps.Keys(e.tables)) {
		e.tables[path].keys, err = silver.OpenKeys(ctx, silver.Options{Bucket: lake, Path: path, Connector: cfg.Name, Config: cfg})
		if err != nil {
			return nil, fmt.Errorf("read the key of %s, from which rows were erased: %w", path, err)
		}
	}
	return e, nil
}

// keysOfErasure returns the keys that an erasure has found. While it searches, they are those of its order, because it restarts the tasks
// before it stores what it has found.
func keysOfErasure(ctx context.Context, lake objstore.Bucket, id string) (*erasedKeys, error) {
	due, err := get[order](ctx, lake, orderFolder, id)
	if err == nil && due.Found == nil {
		return &erasedKeys{Keys: due.Keys}, nil
	}
	if err != nil && !errors.Is(err, objstore.ErrNotFound) {
		return nil, err
	}
	return get[erasedKeys](ctx, lake, keysFolder, id)
}

// Has reports whether a change is about a row that was erased afterwards.
func (e *ErasedRows) Has(c *connectors.Change) bool {
	if len(e.tables) == 0 || c.Kind != connectors.RowChange {
		return false
	}

	table := e.tables[layout.Of(e.cfg, c.Record.Topic).TableOf(c)]
	if table == nil {
		return false
	}

	key, _ := table.keys.Of(c)
	untilUs, erased := table.untilUs[key]
	if !erased { // An erasure knows only the table's own hash of a key whose events had expired.
		untilUs, erased = table.untilUs[table.keys.Stored(key)]
	}
	return erased && gather.Micros(c) <= untilUs
}
