package rebuild

import (
	"fmt"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/silver/evolve"
)

// LeftoverKeyWarning returns the warning for a merged table that is to be appended, or "" if cfg has no silver.keys.
func LeftoverKeyWarning(cfg *config.Sink, path string) string {
	keys := cfg.Raw["silver.keys"]
	if !cfg.Appends() || keys == "" {
		return ""
	}

	command := notice.Command("sluice", "table", "rebuild", path, "--connector", cfg.Name, "--yes", "cdc.format=append", "silver.keys=")
	return fmt.Sprintf("With cdc.format=append and silver.keys=%s, %s keeps only the first record of each key. To keep every record, "+
		"remove silver.keys with `%s`.", keys, path, command)
}

// fullRefreshWarning is for a table with load times, whose readers cannot see which rows a rebuild or an undo has removed.
const fullRefreshWarning = "Incremental models that filter on _cdc_loaded_at need a full refresh afterwards (dbt run --full-refresh)."

func (p *plan) hasLoadTime() bool {
	columns := p.table.Schema()
	i := columns.Index(lakeformat.ColLoadedAt)
	return i >= 0 && evolve.IsOwn(columns.Fields[i])
}
