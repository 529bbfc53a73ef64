package rebuild

import (
	"fmt"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/notice"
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
