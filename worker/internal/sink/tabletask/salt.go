package tabletask

import (
	"fmt"
	"regexp"
	"strings"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/delta"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/internal/taskkit/lifecycle"
	"sluice.io/sluice/worker/silver"
	silvertable "sluice.io/sluice/worker/silver/table"
)

const saltKey = "silver.columns.mask.salt"

// secretReference matches the parts of a salt that a notice may show.
var secretReference = regexp.MustCompile(`\$\{(env|file|directory):[^}]*\}`)

// settingAtFault returns the setting that a table contradicts. If its key is masked, another salt is first noticed as another mask.
func settingAtFault(misfit *silver.Misfit, s *delta.Snapshot, cfg *config.Sink) string {
	stored, isKnown := s.Property(silvertable.PropSalt)
	if misfit.Key == "silver.columns.mask" && isKnown && config.HasReference(cfg.Raw[saltKey]) && stored != cfg.SaltFingerprint() {
		return saltKey
	}
	return misfit.Key
}

// reportedBlocker returns the blocker whose notice the table raises. A salt that each node reads for itself may be wrong on just this
// one, so the usual advice to rebuild would do harm. A MigrationConflict is the blocker that can carry other advice.
func (table *silverTable) reportedBlocker() lifecycle.Blocker {
	conflict, _ := table.state.Blocker.(lifecycle.SettingsConflict)
	if conflict.Setting != saltKey || conflict.IsReverted || !config.HasReference(table.cfg.Raw[saltKey]) {
		return table.state.Blocker
	}

	source := strings.Join(secretReference.FindAllString(table.cfg.Raw[saltKey], -1), " and ")
	node := table.run.env.Runner.Options.Node
	name := table.name()
	return lifecycle.MigrationConflict{
		Text: fmt.Sprintf("It was masked with another salt than node %s has in %s. First check that %s has the right value on that node. "+
			"A rebuild would mask all rows with the new value.", node, saltKey, source),
		Repair: fmt.Sprintf("# Correct %s on node %s, and restart that node.\n# Only if you have changed the salt on purpose, on all nodes: %s",
			source, node, notice.Rebuild(name.Lake, name.Path, name.Connector)),
	}
}
