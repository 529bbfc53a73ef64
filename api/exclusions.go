package api

import (
	"maps"
	"path"
	"slices"

	"sluice.io/sluice/connectors/config"
)

// exclusionWarnings says that bronze.columns.exclude does not remove what a connector has stored. It cannot tell which names are new,
// because clients ask for the warnings after they have changed the configuration.
func exclusionWarnings(props map[string]*string) (warnings []string) {
	for _, key := range slices.Sorted(maps.Keys(props)) {
		if config.PlainKey(key) != config.BronzeExcludeKey || props[key] == nil || *props[key] == "" {
			continue
		}

		warnings = append(warnings, key+" applies only to new records. Values that were stored earlier, even if they await review, "+
			"remain readable in bronze until you run `sluice table erase TABLE --column COLUMN` for each silver table of their topics")
		if file := props["value.converter."+config.SchemaFile]; file != nil && path.Ext(*file) == ".proto" {
			warnings = append(warnings, key+" can also remove the fields that "+*file+" does not declare, so update it before the producers")
		}
	}

	return warnings
}
