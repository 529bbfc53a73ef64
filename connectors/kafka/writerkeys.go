package kafka

// Partitions returns the number of partitions among which Add divides the records of an open topic.
func (w *Writer) Partitions(topic string) int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.topics[topic])
}
