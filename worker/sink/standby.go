package sink

import (
	"fmt"
	"slices"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/layout"
)

// Silver implements class.Merger.
func (s *connector) Silver(t cluster.Task) (*config.Sink, error) {
	sink := s.forTask(t)
	if t.ID.Kind != cluster.TableTask || sink == nil {
		return nil, nil
	}
	return sink.ForTopics(t.Topics...), nil
}

// Lake implements class.Placer.
func (s *connector) Lake() string { return s.LakeURL }

// Spreads implements class.Spreader. If some topics have bronze, all tables stay beside their partitions while one node suffices.
func (s *connector) Spreads() bool {
	topics := s.Topics
	if s.TopicsRegex != "" {
		topics = append(s.Overridden(), "")
	}
	return !slices.ContainsFunc(topics, func(topic string) bool { return layout.Of(s.Sink, topic).HasRawRecords() })
}

// Standbys implements class.Placer.
func (s *connector) Standbys(t cluster.Task) (most int) {
	for _, topic := range t.Topics {
		most = max(most, s.For(topic).SilverStandbys)
	}
	return most
}

const kindStandbyMissing = "standby-missing"

// noteStandbys raises a notice while the cluster has too few members for the standbys of a table. Members that are down count, so that
// a restart raises none.
func (s *connector) noteStandbys(n class.Node, tasks []cluster.Task) {
	nodes := len(n.Cluster.Members())
	if nodes == 0 {
		return
	}

	want := 0
	for _, t := range tasks {
		want = max(want, s.Standbys(t))
	}

	notice.Sync(n.Cluster.Reporter(s.Name, s.agreed.Version), notice.OfKinds(kindStandbyMissing), s.standbyNotices(want, nodes)...)
}

// standbyNotices returns a notice if a cluster of some nodes cannot have the wanted number of standbys.
func (s *connector) standbyNotices(want, nodes int) []notice.Notice {
	if want == 0 || want < nodes {
		return nil
	}

	repair := []string{"sluice", "connector", "put", s.Name, "--patch", fmt.Sprintf("%s=%d", config.StandbyKey, nodes-1)}
	for _, topic := range s.Overridden() {
		if key := config.OverrideKey(topic, config.StandbyKey); s.Raw[key] != "" {
			repair = append(repair, key+"=")
		}
	}

	return []notice.Notice{{
		Kind:   kindStandbyMissing,
		Repair: notice.Command(repair...),
		Text: fmt.Sprintf("%s=%d needs %d nodes, and the cluster has %d. Add nodes, or lower the value.",
			config.StandbyKey, want, want+1, nodes),
	}}
}
