package mirror

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"

	"sluice.io/sluice/cmd/sluice/node/lakedefaults"
	"sluice.io/sluice/connectors/config"
)

// applyLakeDefaults finds the lake's defaults, and shows the one for versions.max in the configuration of the sinks.
func (m *Mirror) applyLakeDefaults(ctx context.Context, declared []declaration, saved *savedConnectors) error {
	_, err := os.Stat(filepath.Join(saved.dir, "raft"))
	isFirstRun := errors.Is(err, fs.ErrNotExist) && saved.loaded == nil
	defaults, err := lakedefaults.Standalone(ctx, saved.lake, isFirstRun)
	if err != nil {
		return err
	}

	m.hasNewLake = defaults.IsNew()
	limit := defaults.VersionsMax
	if limit == 0 {
		return nil
	}

	m.versionsMax = limit
	saved.versionsMax = limit
	const key = config.VersionsMaxKey
	for i := range declared {
		d := &declared[i]
		if !m.isSink(d.name) || d.config[key] != "" || d.config["lake.url"] != "" {
			continue
		}
		d.setDefault(key, strconv.FormatInt(limit, 10))
	}

	return nil
}

// sayVersions tells the user about the lake's default for versions.max.
func (m *Mirror) sayVersions() {
	if m.versionsMax == 0 {
		return
	}
	m.say("To limit disk use, tables keep their latest %[1]d versions and at least 30 minutes of them (versions.max=%[1]d), unless their "+
		"connector sets another value. With versions.max=0, time travel reaches back seven days.", m.versionsMax)
}
