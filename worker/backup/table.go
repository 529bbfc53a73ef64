package backup

import (
	"context"
	"encoding/json"
	"errors"
	"path"
	"slices"
	"strings"

	"sluice.io/sluice/internal/lake/consistent"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/backup/lakefiles"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/gold"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/table/progress"
)

// table is a table of the lake with the version that the backup gets.
type table struct {
	path string
	*delta.Snapshot
	// objects are the small objects in the table's directory, by key.
	objects map[string][]byte
	merge   lakefiles.MergeState
	// listed reports whether the newest state of a sink lists the table, and whole whether the table has the version in that state.
	listed, whole bool
	// stateErased reports whether an erasure has dropped the version in that state, so that only a later state can be used.
	stateErased bool
}

func (t *table) isSilver() bool { return silver.IsTable(t.Snapshot) }
func (t *table) isBronze() bool {
	return len(bronze.Topics(t.Snapshot)) > 0 && !lakeformat.IsOffsets(t.path)
}

func (t *table) isGoldTable() bool {
	_, ok := gold.Writer(t.Snapshot)
	return ok
}

// inputs returns the versions of the tables that this one was made from, by path.
func (t *table) inputs() map[string]int64 {
	if t.isSilver() {
		return progress.Of(t.Snapshot, "").Bronze()
	}
	return gold.Sources(t.Snapshot)
}

// txns returns the versions of the txns whose names contain a text.
func (t *table) txns(text string) map[string]int64 {
	found := map[string]int64{}
	for txn := range t.Txns() {
		if strings.Contains(txn.AppID, text) {
			found[txn.AppID] = txn.Version
		}
	}
	return found
}

// isAggregateSegment reports whether a key is that of a large, immutable part of an event store's saved aggregates.
func (t *table) isAggregateSegment(key string) bool {
	return strings.HasPrefix(key, t.path+"/"+lakeformat.Aggregates+"/") && path.Ext(key) != ".json"
}

// readObjects reads the small objects of the table, except those of its merge state, which depend on the version. It leaves
// out the key index, which the first owner of a restored table builds again, and the objects of write tests.
func (t *table) readObjects(ctx context.Context) error {
	lake := t.Table().Bucket()
	all, err := lakefiles.List(ctx, lake, t.path+"/"+lakeformat.Own, "")
	if err != nil {
		return err
	}

	keys := []string{t.path + lakefiles.Hint}
	for _, info := range all {
		name := strings.TrimPrefix(info.Key, t.path+"/")
		leftOut := hasPrefix(name, lakeformat.MergeState, lakeformat.Tombstones, lakeformat.Pending, lakeformat.Index, lakeformat.WriteTest)
		if !leftOut && !t.isAggregateSegment(info.Key) && !hasPrefix(name, lakeformat.Offsets) { // offsets are tables of their own
			keys = append(keys, info.Key)
		}
	}

	t.objects, err = readExisting(ctx, lake, keys)
	return err
}

func hasPrefix(key string, prefixes ...string) bool {
	return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(key, prefix) })
}

// dropUnusableHint leaves out the pointer to a checkpoint that is not between first and the chosen version.
func (t *table) dropUnusableHint(first int64) {
	var hint struct{ Version int64 }
	key := t.path + lakefiles.Hint
	if json.Unmarshal(t.objects[key], &hint) != nil || hint.Version < first || hint.Version > t.Version {
		delete(t.objects, key)
	}
}

// choose makes a version the one that the backup gets.
func (t *table) choose(ctx context.Context, s *delta.Snapshot) error {
	if silver.IsTable(s) {
		merge, err := lakefiles.ReadMergeState(ctx, s.Table().Bucket(), t.path, lakefiles.MergeStateNumber(s))
		if err != nil {
			return err
		}
		t.merge = merge
	}

	t.Snapshot = s
	t.whole = false
	return nil
}

func (t *table) chooseNewest(ctx context.Context) error {
	s, err := t.Table().Snapshot(ctx)
	if err != nil {
		return err
	}
	return t.choose(ctx, s)
}

// chooseListed chooses the version in a state if the table can continue from it. t.whole reports whether it has.
func (t *table) chooseListed(ctx context.Context, listed consistent.Table) error {
	s, err := t.continuable(ctx, listed)
	if s != nil {
		err = t.choose(ctx, s)
		t.whole = err == nil
	}
	if errors.Is(err, objstore.ErrNotFound) || errors.Is(err, delta.ErrVersionNotFound) {
		return nil
	}
	return err
}

// continuable returns a version of a silver table, or nil if the table could not continue from it.
func (t *table) continuable(ctx context.Context, listed consistent.Table) (*delta.Snapshot, error) {
	newest, err := t.Table().Snapshot(ctx)
	if err != nil || listed.ID != newest.Metadata.ID || listed.Version > newest.Version {
		return nil, err
	}
	if ok, err := lakefiles.MayGoBack(ctx, newest, listed.Version); !ok {
		return nil, err
	}

	s, err := t.Advance(ctx, listed.Version)
	if err != nil {
		return nil, err
	}
	if ok, err := s.HasFiles(ctx, newest); !ok {
		return nil, err
	}
	return s, nil
}

// missesRecords reports whether retention has removed records from a bronze table that this silver table has yet to merge.
func (t *table) missesRecords(source *table) bool {
	merged := progress.Of(t.Snapshot, "")
	for _, topic := range bronze.Topics(source.Snapshot) {
		begins := bronze.Begins(source.Snapshot, topic)
		for partition, offset := range merged.Offsets(source.path, topic) {
			if offset < begins[partition] {
				return true
			}
		}
	}

	return false
}
