package sink

import (
	"slices"
	"strings"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/worker/privacy/hiding"
)

// Silver gets every record that bronze has of a removed topic. The run that the removal ends usually merges the last ones. If it cannot,
// because it is far behind or its node dies, the leader gives the topic a table task again (removalplan.go). That task has the
// configuration that last read the topic, since masks and filters may have been removed together with it.

// before returns the sink as it was before a removal. s.agreed is the connector as the cluster has stored it, with a Removal for each
// change that has removed topics which may still need work.
func (s *connector) before(r cluster.Removal) (*connector, error) {
	former := s.agreed.Before(r).Named()
	cfg, err := config.Parse(former.Config, s.defaults)
	return &connector{Sink: cfg, agreed: former, defaults: s.defaults}, err
}

// finishing returns, for each removed topic that has a table task, the sink that last read it.
func (s *connector) finishing() map[string]*connector {
	sinks := map[string]*connector{}
	for _, r := range s.agreed.Removals {
		former, err := s.before(r)
		if err != nil {
			continue // The leader reports that.
		}

		for _, topic := range r.Finishing {
			if !s.Reads(topic) {
				sinks[topic] = former
			}
		}
	}

	return sinks
}

// forTask returns the sink whose settings a task must use, or nil if the task has to wait for the next plan.
func (s *connector) forTask(t cluster.Task) *connector {
	// A task is outdated if it was planned for an earlier configuration. It may then only finish removed topics.
	if !s.outdated(t) {
		return s
	}

	finishing := s.finishing()
	i := slices.IndexFunc(t.Topics, func(topic string) bool { return finishing[topic] != nil })
	if i < 0 {
		return nil
	}

	former := finishing[t.Topics[i]]
	others := slices.DeleteFunc(slices.Clone(t.Topics), func(topic string) bool { return finishing[topic] == former })
	if !s.agreesWith(former, others) || s.hidesMore(former, t.Topics[i]) {
		return nil
	}
	return former
}

// agreesWith reports whether the sink reads some topics with the settings that a former configuration would give them.
func (s *connector) agreesWith(former *connector, topics []string) bool {
	return !slices.ContainsFunc(topics, func(topic string) bool { return !s.Reads(topic) || s.Digest(topic) != former.Digest(topic) })
}

// hidesMore reports whether the sink has begun to hide a column that a former configuration shows for a removed topic. What that topic's
// own properties have always shown does not count.
func (s *connector) hidesMore(former *connector, topic string) bool {
	now := hiding.PolicyOf(s.Sink, "")
	return now.HidesMore(hiding.PolicyOf(former.Sink, "")) && now.HidesMore(hiding.PolicyOf(former.Sink, topic))
}

// changedSinceRemoval returns the names of the properties that a removed topic has lost, or that hid its values and have changed.
func (s *connector) changedSinceRemoval(topic string) (keys []string) {
	i := slices.IndexFunc(s.agreed.Removals, func(r cluster.Removal) bool { return slices.Contains(r.Topics, topic) })
	for key, value := range s.agreed.Removals[i].Config {
		of, _, isOverride := config.SplitOverride(key)
		hidesForAll := !isOverride && config.MayHide(key) && !strings.HasPrefix(key, "topics")
		if (of == topic || hidesForAll) && s.agreed.Config[key] != value {
			keys = append(keys, key)
		}
	}

	slices.Sort(keys)
	return keys
}
