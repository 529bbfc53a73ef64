package sink

import (
	"context"
	"fmt"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/store"
	"sluice.io/sluice/internal/spelling"
	"sluice.io/sluice/worker/internal/privacy/hiding"
	silvertable "sluice.io/sluice/worker/silver/table"
)

// excludedKeys returns a problem for each key column of some topics' tables that bronze would empty. Only the records show whether a key
// has an excluded member, so their partition checks that.
func (s *connector) excludedKeys(ctx context.Context, lake store.Bucket, topics []string) (problems []config.Problem) {
	own := s.ForTopics(topics...)
	excluded := hiding.NeverStored(own)
	if len(excluded) == 0 {
		return nil
	}

	for _, path := range s.tablesOf(ctx, lake, topics[0]) {
		for _, column := range nextKey(ctx, lake, own.At(path), path) {
			if spelling.Covers(excluded, column) {
				problems = append(problems, config.Problem{
					Key: own.KeyName(config.BronzeExcludeKey),
					Reason: fmt.Sprintf("it would empty the key column %s of %s, so rows could not be identified: remove the column from this "+
						"list. To hide it in silver, add it to %s and rebuild the table", column, path, config.MaskKey),
				})
			}
		}
	}

	return problems
}

// nextKey returns the key columns that a table will have under a configuration, or nil if they are unknown.
func nextKey(ctx context.Context, lake store.Bucket, cfg *config.Sink, path string) []string {
	if len(cfg.SilverKeys) > 0 || cfg.Appends() {
		return cfg.SilverKeys
	}

	table := nextTable(ctx, lake, path)
	if table == nil {
		return nil
	}

	text, _ := table.Property(silvertable.PropKeys)
	columns, _ := silvertable.DecodeKeys(text) // a table without the property has no key
	return columns
}
