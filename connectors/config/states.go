package config

import (
	"cmp"
	"strings"

	"sluice.io/sluice/internal/cluster/lineage"
)

// WritesStates reports whether a connector may write states into a lake, because it sets transactions.source. defaultLake is the node's
// lake.url. It is called for each query, so it does not resolve references: a lake.url that contains one may be any lake.
func WritesStates(props map[string]string, defaultLake, lake string) bool {
	if strings.TrimSpace(props[TransactionsSourceKey]) == "" {
		return false
	}
	own := cmp.Or(strings.TrimSpace(OwnLake(props)), defaultLake)
	return own == lake || HasReference(own) || lineage.LakeRoot(own) == lineage.LakeRoot(lake)
}
