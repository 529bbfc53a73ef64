package rebuild

import (
	"fmt"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/silver/admin"
)

// HasKeys returns an error if a table lacks a column of the silver.keys of its topics. It ends with the command that lists dead letters.
func HasKeys(table *delta.Snapshot, cfg *config.Sink, topics []string) error {
	own := cfg.ForTopics(topics...).At(table.Table().Path())
	if err := admin.HasKeys(table, own.Raw["silver.keys"]); err != nil {
		return fmt.Errorf("%s: %s", own.Reword(err.Error()), notice.Command("sluice", "connector", "letters", cfg.Name))
	}
	return nil
}
