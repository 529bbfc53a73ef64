package sink

import (
	"strings"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/cluster/lineage"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/layout"
)

var _ class.Selector = (*connector)(nil)

// ExpectedFlows returns flows for the tables that the connector may write once it has found the topics of its pattern.
func (s *connector) ExpectedFlows() []lineage.Flow {
	flows := s.Flows(s.Overridden(), nil)
	if layout.Of(s.Sink, "").HasRawRecords() {
		flows = append(flows, s.expectedFlow(lineage.BronzeClaim, s.BronzePath))
	}
	if s.SilverEnabled {
		flows = append(flows, s.expectedFlow(lineage.SilverClaim, s.SilverPath))
	}
	return flows
}

func (s *connector) expectedFlow(kind, template string) lineage.Flow {
	before, after, hasTopic := strings.Cut(template, "${topic}")
	onlyTopic := hasTopic && !strings.Contains(before+after, "${")
	matches := func(path string) bool {
		if !config.PathMatches(template, path) {
			return false
		}
		return !onlyTopic || s.Reads(strings.TrimSuffix(strings.TrimPrefix(path, before), after))
	}
	return lineage.Flow{Output: lineage.Place{Lake: s.LakeURL, Path: template}, Kind: kind, Matches: matches}
}
