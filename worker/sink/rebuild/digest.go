package rebuild

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/config"
)

// ConfigDigest returns a text that changes with the properties which decide on the rows and the layout of a table, given its own.
func ConfigDigest(own *config.Sink) string {
	prefixes := []string{"silver.", "format.", "cdc.", "columns.", "schema.evolution.", "bronze.columns.", "bronze.enabled", "table."}
	properties := maps.Clone(own.Raw)
	// The transform config has it. Here it is empty instead of missing if another table has partitions.
	delete(properties, "silver.partition.by")
	maps.DeleteFunc(properties, func(name, value string) bool {
		return isSecret(name, &value) || !slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(name, prefix) })
	})

	facts := []any{properties, own.TransformConfig(), own.SaltFingerprint(), own.SilverKeys, own.BronzePath}
	text, _ := json.Marshal(facts) // plain data cannot fail
	return fmt.Sprintf("%.8x", sha256.Sum256(text))
}
