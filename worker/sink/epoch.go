package sink

import (
	"context"
	"errors"
	"slices"
	"strings"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/silver/admin"
)

// RaiseEpoch implements class.EpochRaiser.
func (s *connector) RaiseEpoch(ctx context.Context, n class.Node, table, source string) ([]class.RaisedEpoch, error) {
	b, err := n.Lake(ctx, s.LakeURL)
	if err != nil {
		return nil, err
	}

	var paths []string
	for _, t := range n.Cluster.Topics(s.Name) {
		if p := s.SilverTable(t.Name); p != "" && !strings.Contains(p, "${") && !slices.Contains(paths, p) {
			paths = append(paths, p)
		}
	}

	slices.Sort(paths)
	if table != "" {
		// A path with a variable that depends on rows is not listed. The table's own progress shows whether it belongs
		// to the connector.
		paths = []string{table}
	}
	if len(paths) == 0 {
		return nil, class.Invalidf("the tables of %s are determined by its records: specify one (?table=silver/...)", s.Name)
	}

	out := []class.RaisedEpoch{}
	for _, p := range paths {
		epochs, err := admin.RaiseEpoch(ctx, b, p, s.Name, source)
		switch {
		case errors.Is(err, admin.ErrNoSource), errors.Is(err, delta.ErrNotTable):
			if table != "" {
				return nil, class.Invalidf("%w", err)
			}
		case err != nil:
			return out, err
		default:
			out = append(out, class.RaisedEpoch{Table: p, Epochs: epochs})
		}
	}

	if len(out) == 0 {
		return nil, class.Invalidf("no silver table of %s has changes from the source %q", s.Name, source)
	}
	return out, nil
}
