package progress

import (
	"slices"
	"strconv"
	"strings"
)

// Restarted reports whether a progress key has had more than one bronze table, so that rows may come from one that no longer exists.
func (p *Progress) Restarted(key string) bool { return p.laps[key] > 1 }

// HadOtherTopics reports whether a progress key has ever had a Kafka topic whose number is not in the non-empty list topics.
func (p *Progress) HadOtherTopics(key string, topics []int64) bool {
	for name := range p.Merged {
		text, ok := strings.CutPrefix(name, key+topicMark)
		if !ok {
			continue
		}
		number, err := strconv.ParseInt(text, 10, 64)
		if err == nil && len(topics) > 0 && !slices.Contains(topics, number) {
			return true
		}
	}

	return false
}
