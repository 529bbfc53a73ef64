package kafka

import (
	"regexp"
	"slices"
	"sync"
)

// maxPatterns limits the patterns whose matches a Client remembers.
const maxPatterns = 10_000

// patternMatches remembers which topics match each pattern, until the topics change. Otherwise every round of the leader would try the
// pattern of each connector on the topics of all others. The zero value is ready for use.
type patternMatches struct {
	mu        sync.Mutex
	topics    []Topic
	byPattern map[string][]Topic
}

// filter returns the topics that match a pattern, except for internal ones. It keeps topics, which must not be changed afterwards.
func (m *patternMatches) filter(topics []Topic, pattern *regexp.Regexp) []Topic {
	m.mu.Lock()
	defer m.mu.Unlock()

	if m.byPattern == nil || len(m.byPattern) >= maxPatterns || !slices.Equal(m.topics, topics) {
		m.byPattern = map[string][]Topic{}
	}
	m.topics = topics

	matches, known := m.byPattern[pattern.String()]
	if !known {
		for _, topic := range topics {
			if !topic.Internal && pattern.MatchString(topic.Name) {
				matches = append(matches, topic)
			}
		}
		m.byPattern[pattern.String()] = matches
	}

	return slices.Clone(matches)
}
