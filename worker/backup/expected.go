package backup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"sync"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/consistent"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/backup/lakefiles"
	"sluice.io/sluice/worker/classes"
)

// A table that the listing of the lake omits would be left out of the backup, and deleted from the previous one. So the listing is compared
// with the tables that are known by name, and each of these is only left out once requests for its own objects have confirmed it gone.

// savedConnectors is the part of the record of a cluster or a mirror that names tables.
type savedConnectors struct {
	Cluster string `json:"cluster"`
	// Replaced has the clusters whose connectors this one has taken over.
	Replaced   map[string]int64 `json:"replaced"`
	Connectors []struct {
		Name   string            `json:"name"`
		Config map[string]string `json:"config"`
		Tables []string          `json:"tables"`
	} `json:"connectors"`
}

// expectedTables returns the paths of the tables that the previous backup, the saved connectors or their states name.
func (c *cut) expectedTables(ctx context.Context) ([]string, error) {
	expected := slices.Collect(maps.Keys(c.previous))
	for _, prefix := range []string{lakeformat.Clusters, lakeformat.Mirrors} {
		records, err := c.readBelow(ctx, prefix)
		if err != nil {
			return nil, err
		}
		for key, text := range records {
			if path.Ext(key) == ".json" {
				expected = append(expected, tablesOfConnectors(text, c.lake.URL())...)
			}
		}
	}

	sinks, err := consistent.Find(ctx, c.lake)
	if err != nil {
		return nil, err
	}

	for _, sink := range sinks {
		state, err := sink.Newest(ctx)
		if errors.Is(err, consistent.ErrNone) || errors.Is(err, consistent.ErrUnreadable) { // chooseSilver reports damage
			continue
		}
		if err != nil {
			return nil, err
		}
		expected = slices.AppendSeq(expected, maps.Keys(state.Tables))
		expected = slices.AppendSeq(expected, maps.Keys(state.Missing))
	}

	slices.Sort(expected)
	return slices.Compact(expected), nil
}

// tablesOfConnectors returns the tables that a record names. A damaged record names none, and is copied as it is.
func tablesOfConnectors(record []byte, lake string) (paths []string) {
	var saved savedConnectors
	_ = json.Unmarshal(record, &saved)

	for _, connector := range saved.Connectors {
		paths = append(paths, connector.Tables...)
		// The record of a mirror has no tables, but some follow from the configuration.
		defaults := config.Defaults{LakeURL: lake, Current: connector.Config}
		parsed, _, err := classes.Parse(cluster.Connector{Name: connector.Name, Config: connector.Config}, defaults)
		if err != nil {
			continue
		}

		for _, claim := range parsed.Claims(nil) {
			if claim.IsTable() {
				paths = append(paths, claim.Path)
			}
		}
	}

	return paths
}

// overlooked returns those of some tables that are not in the cut although they exist.
func (c *cut) overlooked(ctx context.Context, paths []string) (found []string, err error) {
	var mu sync.Mutex
	absent := slices.DeleteFunc(slices.Clone(paths), func(path string) bool { return c.byPath[path] != nil })
	err = lakefiles.Each(ctx, absent, func(ctx context.Context, path string) error {
		exists, err := c.exists(ctx, path)
		if exists {
			mu.Lock()
			defer mu.Unlock()
			found = append(found, path)
		}
		return err
	})

	slices.Sort(found)
	return found, err
}

// exists reports whether a table is in the lake. It asks for objects by their names first, since opening a table may list its log.
func (c *cut) exists(ctx context.Context, path string) (bool, error) {
	keys := []string{lakefiles.CommitKey(path, 0)}
	if was, ok := c.previous[path]; ok {
		keys = append(keys, lakefiles.CommitKey(path, was.Version), path+lakefiles.Hint)
	}
	for _, key := range keys {
		if _, err := c.lake.Stat(ctx, key); !errors.Is(err, objstore.ErrNotFound) {
			return err == nil, err
		}
	}

	_, err := delta.Open(ctx, c.lake, path)
	if errors.Is(err, delta.ErrNotTable) {
		return false, nil
	}
	return err == nil, err
}

// findTables opens the tables of the lake, and returns an error unless they include all expected ones that exist.
func (c *cut) findTables(ctx context.Context) error {
	expected, err := c.expectedTables(ctx)
	if err != nil {
		return err
	}
	if err := c.openTables(ctx); err != nil {
		return err
	}

	overlooked, err := c.overlooked(ctx, expected)
	if err != nil || len(overlooked) == 0 {
		return err
	}

	// They may have been created during the listing. The next one must show them.
	if err := c.openTables(ctx); err != nil {
		return err
	}
	for _, path := range overlooked {
		if c.byPath[path] == nil {
			return fmt.Errorf("%w: the table %s has files in its _delta_log, but the listing of %s shows no readable table there", errChanged,
				path, c.lake.URL())
		}
	}

	return nil
}
