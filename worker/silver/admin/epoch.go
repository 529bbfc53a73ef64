package admin

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/worker/silver/table"
	"sluice.io/sluice/worker/silver/table/mergestate"
	"sluice.io/sluice/worker/silver/table/progress"
	"sluice.io/sluice/worker/tableio"
)

// ErrNoSource reports that the table has no source of that name, or nothing was merged into it.
var ErrNoSource = errors.New("nothing from this source was merged into the table")

// RaiseEpoch starts a new epoch for a source of a silver table, or for all its sources if source is empty. Every event merged
// afterwards is newer than every existing row, whatever its position (D5). It returns the new epochs by source. The change is a
// single commit; an owner running concurrently on any node sees it, drops its work in progress and continues in the new epoch.
func RaiseEpoch(ctx context.Context, b objstore.Bucket, path, connector, source string) (map[string]uint32, error) {
	path = strings.Trim(path, "/")
	t, err := delta.Open(ctx, b, path)
	if err != nil {
		return nil, fmt.Errorf("new epoch for %s: %w", path, err)
	}

	var epochs map[string]uint32
	_, err = tableio.Update(ctx, t, func(s *delta.Snapshot, c *delta.Commit) (changed bool, err error) {
		epochs, err = raiseEpochs(ctx, s, c, connector, source)
		return true, err
	})
	if err != nil {
		return nil, fmt.Errorf("new epoch for %s: %w", path, err)
	}
	return epochs, nil
}

// raiseEpochs saves a state with the new epochs, and makes c publish it.
func raiseEpochs(ctx context.Context, s *delta.Snapshot, c *delta.Commit, connector, source string) (map[string]uint32, error) {
	keys, _ := s.Property(table.PropKeys)
	if by, _ := s.Property(table.PropSequence); by != "" && keys != table.EncodeKeys(nil) {
		return nil, fmt.Errorf("%w that has a log position: changes are ordered by columns (silver.sequence.by=%s)", ErrNoSource, by)
	}

	id := progress.Of(s, connector).StateID()
	at, ok := s.Txn(id)
	if !ok {
		return nil, fmt.Errorf("%w by %s", ErrNoSource, connector)
	}

	objects := mergestate.NewStore(s.Table().Bucket(), s.Table().Path())
	st, err := objects.Load(ctx, at)
	if err != nil {
		return nil, err
	}

	sources := slices.Sorted(maps.Keys(st.Lineages.Sources))
	epochs := map[string]uint32{}
	params := map[string]string{"connector": connector}
	for _, name := range sources {
		if source == "" || source == name {
			epochs[name] = st.Lineages.Raise(name)
			params["epoch of "+name] = fmt.Sprint(epochs[name])
		}
	}

	if len(epochs) == 0 {
		return nil, fmt.Errorf("%w: %s; it has %s", ErrNoSource, source, strings.Join(sources, ", "))
	}

	c.Info(delta.CommitInfo{Operation: "NEW EPOCH", OperationParameters: params})
	return epochs, replaceState(ctx, objects, c, id, at, st)
}
