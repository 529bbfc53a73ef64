package tabletask

import (
	"fmt"
	"strings"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/config/props"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/lifecycle"
	"sluice.io/sluice/worker/silver/table"
)

// settingAtFault returns the setting that a table contradicts. If its key is masked, another salt is first noticed as another mask.
func settingAtFault(misfit *silver.Misfit, s *delta.Snapshot, cfg *config.Sink) string {
	stored, isKnown := s.Property(table.PropSalt)
	if misfit.Key == config.MaskKey && isKnown && config.HasReference(cfg.Raw[config.SaltKey]) && stored != cfg.SaltFingerprint() {
		return config.SaltKey
	}
	return misfit.Key
}

// reportedBlocker returns the blocker whose notice the table raises. A salt that each node reads for itself may be wrong on just this
// one, so the usual advice to rebuild would do harm. A MigrationConflict is the blocker that can carry other advice.
func (table *silverTable) reportedBlocker() lifecycle.Blocker {
	conflict, _ := table.state.Blocker.(lifecycle.SettingsConflict)
	if conflict.Setting != config.SaltKey || conflict.IsReverted || !config.HasReference(table.cfg.Raw[config.SaltKey]) {
		return table.state.Blocker
	}

	source := strings.Join(props.SecretReferencesIn(table.cfg.Raw[config.SaltKey]), " and ")
	node := table.run.env.Runner.Options.Node
	name := table.name()
	return lifecycle.MigrationConflict{
		Text: fmt.Sprintf("It was masked with another salt than node %s has in %s.", node, config.SaltKey),
		Repair: fmt.Sprintf("# Unless you have changed the salt, %s is wrong on that node, or was wrong on the node that wrote the table. "+
			"Compare it on all nodes.\n# If %[1]s is wrong on node %s, correct it and restart that node.\n# Only once all nodes have the right "+
			"salt: %s",
			source, node, notice.Rebuild(name.Lake, name.Path, name.Connector)),
	}
}
