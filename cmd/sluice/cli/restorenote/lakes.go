package restorenote

import (
	"context"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/cluster/lineage"
	"sluice.io/sluice/internal/lake/objstore"
)

// OtherLakes returns a warning for each connector that is saved in a lake, but has its tables in another. url is that of the lake.
func OtherLakes(ctx context.Context, lake objstore.Bucket, url string) (warnings []string) {
	connectors, err := savedConnectors(ctx, lake)
	if err != nil {
		return []string{"if a connector has its own lake.url, back up that lake too"}
	}

	for _, c := range connectors {
		if own := config.OwnLake(c.Config); own != "" && lineage.LakeRoot(own) != lineage.LakeRoot(url) {
			warnings = append(warnings, "connector "+c.Name+" has its tables in "+config.Hide("lake.url", own)+". Back up that lake too")
		}
	}
	return warnings
}
