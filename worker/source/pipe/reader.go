package pipe

import (
	"context"
	"time"

	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/connectors/recordbuf"
	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/worker/source/checkpoint"
)

// queue has what is on its way to one bronze table. It outlasts Writers and Readers, but its items belong to one Writer.
type queue struct {
	Target
	writer *Writer // nil between sessions
	reader *Reader // nil while the table's task does not run
	items  []item
	// records and bytes count what is in items.
	records, bytes int64
	acknowledged   int64
	unmarked       bool // records were added after the last mark
}

// item is a run of records, or a barrier.
type item struct {
	buffer  *recordbuf.Buffer // has the records
	bytes   int64
	barrier *Barrier
}

// Barrier asks a Reader to commit all records before it.
type Barrier struct {
	// Mark reports whether the barrier is the place of a mark. Silver should then have a version with exactly the records before it.
	Mark bool

	queue *queue
	done  bool
	table checkpoint.Bronze
}

// queue returns the queue of a table. The caller holds h.mu.
func (h *Hub) queue(t Target) *queue {
	if h.queues[t] == nil {
		h.queues[t] = &queue{Target: t}
	}
	return h.queues[t]
}

// tidy forgets a queue that nobody uses. The caller holds h.mu.
func (h *Hub) tidy(q *queue) {
	if q.writer == nil && q.reader == nil {
		delete(h.queues, q.Target)
	}
}

func (q *queue) wake() {
	if q.reader == nil {
		return
	}
	delay.Wake(q.reader.wake)
}

// Reader receives the records for one bronze table, and gives them their offsets. Next must be called by one goroutine.
type Reader struct {
	hub   *Hub
	queue *queue
	wake  chan struct{}
	next  int64
	floor int64 // no record gets a lower offset
}

// Read returns the Reader of a table, whose first record gets the given offset. An earlier Reader is closed. The caller must close it.
func (h *Hub) Read(t Target, offset int64) *Reader {
	h.mu.Lock()
	defer h.mu.Unlock()
	if old := h.queue(t).reader; old != nil {
		old.close()
	}
	q := h.queue(t)
	q.reader = &Reader{hub: h, queue: q, wake: make(chan struct{}, 1), next: offset}
	return q.reader
}

// Avoid keeps records from getting offsets below end. The offsets in between do not count as lag.
func (r *Reader) Avoid(end int64) {
	r.hub.mu.Lock()
	defer r.hub.mu.Unlock()
	r.floor = end
}

// recheck is how often a Reader looks for records without a signal.
const recheck = 10 * time.Second

// Next waits for records or for a barrier. No record is returned twice. The error is that of ctx, or kafka.ErrClosed.
func (r *Reader) Next(ctx context.Context) (kafka.Batch, *Barrier, error) {
	for ctx.Err() == nil {
		b, barrier, err := r.take()
		if err != nil || barrier != nil || len(b.Records) > 0 {
			return b, barrier, err
		}
		select {
		case <-r.wake:
		case <-time.After(recheck):
		case <-ctx.Done():
		}
	}

	return kafka.Batch{}, nil, ctx.Err()
}

func (r *Reader) take() (kafka.Batch, *Barrier, error) {
	r.hub.mu.Lock()
	defer r.hub.mu.Unlock()

	q := r.queue
	if q.reader != r {
		return kafka.Batch{}, nil, kafka.ErrClosed
	}
	if len(q.items) == 0 {
		return kafka.Batch{}, nil, nil
	}

	first := q.items[0]
	q.items[0] = item{}
	q.items = q.items[1:]
	if first.barrier != nil {
		return kafka.Batch{}, first.barrier, nil
	}

	r.next = max(r.next, r.floor)
	records := first.buffer.Records
	for i := range records {
		records[i].Offset = r.next
		r.next++
	}

	q.records -= int64(len(records))
	q.bytes -= first.bytes
	q.writer.bytes -= first.bytes
	q.writer.moved = time.Now()
	r.hub.announce()
	return kafka.Batch{Records: records, Next: r.next, HighWater: r.end(), Bytes: first.bytes, Memory: first.buffer}, nil, nil
}

// Acknowledge reports that the table has committed all records before a barrier. table is its id, or empty if it does not exist. end is
// its next offset, which includes base.
func (r *Reader) Acknowledge(b *Barrier, table string, end, base int64) {
	r.hub.mu.Lock()
	defer r.hub.mu.Unlock()

	q := r.queue
	if q.reader != r {
		return
	}

	b.done = true
	b.table = checkpoint.Bronze{Sink: q.Sink, ID: table, End: max(end, 0)}
	q.acknowledged = max(end-base, 0)
	if q.writer != nil {
		q.writer.moved = time.Now()
	}
	r.hub.announce()
}

// HighWater returns the offset after the last record that waits for the Reader.
func (r *Reader) HighWater() int64 {
	r.hub.mu.Lock()
	defer r.hub.mu.Unlock()
	return r.end()
}

func (r *Reader) end() int64 {
	if r.queue.records == 0 {
		return r.next
	}
	return max(r.next, r.floor) + r.queue.records
}

// Close ends the Reader, and with it the Writer: records that it has returned may be lost, and its table may change. So the source has to
// continue from its stored progress.
func (r *Reader) Close() {
	r.hub.mu.Lock()
	defer r.hub.mu.Unlock()
	r.close()
}

func (r *Reader) close() {
	q := r.queue
	if q.reader != r {
		return
	}

	q.wake()
	q.reader = nil
	if q.writer != nil {
		q.writer.fail(&BlockedError{Target: q.Target})
	}
	r.hub.tidy(q)
}
