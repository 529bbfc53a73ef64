package sinktask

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
