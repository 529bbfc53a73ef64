package configcheck

import (
	"maps"
	"slices"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/config/props"
	"sluice.io/sluice/internal/cluster"
)

// saltWindow is for how long a node compares its salts after its start, and after the last difference. The tasks that it has handed over
// report their salt only once they have opened their tables.
const saltWindow = time.Minute

// salt is one that each node reads for itself.
type salt struct {
	references  []string
	fingerprint string
}

// saltsOf returns the salts of a sink and of its topics, as this node reads them.
func (l *loader) saltsOf(c cluster.Connector) (salts []salt) {
	for _, key := range slices.Sorted(maps.Keys(c.Config)) {
		if config.PlainKey(key) != config.SaltKey || !config.HasReference(c.Config[key]) {
			continue
		}

		sink, err := config.Parse(c.Named().Config, l.Defaults.ForTasks())
		if err != nil {
			return nil
		}
		topic, _, _ := config.SplitOverride(key)
		salts = append(salts, salt{props.SecretReferencesIn(c.Config[key]), sink.For(topic).SaltFingerprint()})
	}

	return salts
}

// contradictedBy returns a node that is updating tables with another value of the salt, or "". If some node uses this value too, the tables
// already differ, which a notice reports. The rollout that corrects that must go on.
func (s salt) contradictedBy(connector string, others []cluster.Condition) (node string) {
	for _, other := range others {
		if other.Fitness.Configs == nil {
			continue
		}

		theirs, isUsed := other.Fitness.Configs.Salts[cluster.SaltName(connector, s.references)]
		if theirs == s.fingerprint {
			return ""
		}
		if isUsed {
			node = other.Node
		}
	}

	return node
}
