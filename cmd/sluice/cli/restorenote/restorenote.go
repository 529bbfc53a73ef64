// Package restorenote tells an operator which masks and exclusions a backup has. A restore brings back the backup's connectors, so values
// that were hidden later would be copied into the lake again.
package restorenote

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"sluice.io/sluice/cmd/sluice/node/clusterstate"
	"sluice.io/sluice/cmd/sluice/node/mirrorstate"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/objstore"
)

const warning = "the restore takes back the masks and exclusions that were added after the backup. Set them again before rows are copied."

// Of returns the warning for the lake in a backup, followed by one indented line for each property that hides something.
func Of(ctx context.Context, lake objstore.Bucket) string {
	connectors, err := savedConnectors(ctx, lake)
	if err != nil {
		return fmt.Sprintf("%s Those of the backup cannot be read: %v", warning, err)
	}

	var lines []string
	for _, c := range connectors {
		for _, key := range slices.Sorted(maps.Keys(c.Config)) {
			if config.MayHide(key) && c.Config[key] != "" {
				lines = append(lines, fmt.Sprintf("\n  %s: %s=%s", c.Name, key, config.Hide(key, c.Config[key])))
			}
		}
	}

	if len(lines) == 0 {
		return warning + " The backup has none."
	}
	return warning + " The backup has only these:" + strings.Join(lines, "")
}

func savedConnectors(ctx context.Context, lake objstore.Bucket) (all []mirrorstate.Connector, err error) {
	mirrors, err := mirrorstate.Names(ctx, lake)
	if err != nil {
		return nil, err
	}

	for _, name := range mirrors {
		if mirrorstate.CheckNotAdopted(ctx, lake, name) != nil {
			continue // Its cluster has the current connectors.
		}
		state, err := mirrorstate.Load(ctx, lake, name)
		if err != nil {
			return nil, err
		}
		all = append(all, state.Connectors...)
	}

	clusters, err := clusterstate.Records(ctx, lake)
	for _, record := range clusters {
		for _, c := range record.Connectors {
			all = append(all, c.Connector)
		}
	}
	return all, err
}
