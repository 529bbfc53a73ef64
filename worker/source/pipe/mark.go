package pipe

import (
	"slices"

	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/worker/barrier"
)

// Mark makes the bronze tables of a sink commit the records that were added to some topics, and returns the offsets at which those end,
// without the base of their generation. It does not wait. It leaves out the topics whose tasks are not running.
func (w *Writer) Mark(sink string, topics []string) (barrier.Ends, error) {
	w.hub.mu.Lock()
	defer w.hub.mu.Unlock()

	if w.err != nil {
		return nil, w.err
	}

	ends := make(barrier.Ends, len(topics))
	for _, topic := range topics {
		i := slices.IndexFunc(w.targets[topic], func(q *queue) bool { return q.Sink == sink })
		if i < 0 || w.targets[topic][i].reader == nil {
			continue
		}
		q := w.targets[topic][i]
		ends[topic] = map[int32]kafka.Offsets{0: {End: q.reader.end()}}

		if q.unmarked {
			q.unmarked = false
			q.items = append(q.items, item{barrier: &Barrier{Mark: true, queue: q}})
			q.wake()
		}
	}

	return ends, nil
}
