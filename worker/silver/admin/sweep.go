package admin

import (
	"context"
	"path"
	"strings"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/silver/table/mergestate"
	"sluice.io/sluice/worker/silver/table/progress"
)

// Home returns the path of the table that the one at p replaces when its rebuild ends, or that it is a preview of. For any other
// table it returns p.
func Home(p string) string {
	dir, last := path.Split(p)
	if id, ok := lakeformat.RebuildID(last); (ok && len(id) == 8) || IsPreview(last) {
		return strings.TrimSuffix(dir, "/")
	}
	return p
}

// Sweeps returns the sweeps that wait in a connector's table. mergestate.Questions takes their answers.
func Sweeps(ctx context.Context, b objstore.Bucket, path, connector string) ([]mergestate.Sweep, error) {
	t, err := delta.Open(ctx, b, path)
	if err != nil {
		return nil, err
	}
	at, ok := t.Cached().Txn(progress.Of(t.Cached(), connector).StateID())
	if !ok {
		return nil, nil
	}

	st, err := mergestate.NewStore(b, path).Peek(ctx, at)
	if err != nil {
		return nil, err
	}
	return st.Sweeps, nil
}
