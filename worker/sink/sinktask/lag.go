package sinktask

import (
	"slices"

	"sluice.io/sluice/internal/cluster"
)

// Unread returns the number of offsets of some topics that are not in bronze yet. It counts only partitions that this node reads.
func (s *statistics) Unread(connector string, topics []string) (offsets int64) {
	s.mu.Lock()
	defer s.mu.Unlock()

	for _, topic := range topics {
		for _, p := range s.partitions[topicKey{connector, topic}] {
			end, committed := p.get()
			// The figures of a partition that has moved to another node are no longer updated, except for the merged offset.
			next := max(committed, p.merged.Load())
			if next >= 0 && end > next {
				offsets += end - next
			}
		}
	}

	return offsets
}

// correctLags replaces the lags of tasks that do not run, or whose numbers are out of date, with those that were measured from outside.
func (r *Runner) correctLags(stats *Stats) {
	own := r.figures(stats, "")
	lags := make(map[cluster.TaskID]int64, len(own))
	for _, f := range r.CorrectLags("", slices.Clone(own)) {
		lags[f.ID] = max(f.Lag, -1)
	}

	tables := map[cluster.TaskID]int64{}
	topicLags := map[topicKey]int64{}
	replacedTopics := map[topicKey]bool{}
	for _, f := range own {
		lag := lags[f.ID]
		replaced := lag != f.Lag || !r.Runs.has(f.ID)
		if f.ID.Kind == cluster.TableTask {
			if replaced {
				tables[f.ID] = lag
			}
			continue
		}

		topic := topicKey{f.ID.Connector, f.ID.Topic}
		replacedTopics[topic] = replacedTopics[topic] || replaced
		if lag < 0 || topicLags[topic] < 0 {
			topicLags[topic] = -1
		} else {
			topicLags[topic] += lag
		}
	}

	for i := range stats.Tables {
		t := &stats.Tables[i]
		if lag, replaced := tables[t.task]; replaced {
			t.Lag = lag
		}
	}

	for i := range stats.Topics {
		t := &stats.Topics[i]
		if topic := (topicKey{t.Connector, t.Topic}); replacedTopics[topic] {
			t.Lag = topicLags[topic]
			for j := range t.Partitions {
				t.Partitions[j].End = -1
			}
		}
	}
}
