package source

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/worker/source/checkpoint"
	"sluice.io/sluice/worker/source/pipe"
)

// expireEvery is how often a direct source deletes its old checkpoints.
const expireEvery = 15 * time.Minute

// errDrained ends the session of a direct source whose node is stopping.
var errDrained = errors.New("the node is stopping")

// directWriter is the Writer of a direct source. It sends events through a pipe, and stores the progress in the lake.
type directWriter struct {
	pipe   *pipe.Writer // nil outside of a session
	store  checkpoint.Store
	stored checkpoint.Checkpoint
	// tables has what bronze has acknowledged since stored. It is only written together with the progress that it belongs to.
	tables  pipe.Tables
	written map[string]bool // topics that had records when the session began
	expired time.Time
}

// Open implements Writer.
func (w *directWriter) Open(_ context.Context, topic string, _ kafka.TopicSpec) error {
	return w.pipe.Open(topic)
}

// Add implements Writer.
func (w *directWriter) Add(ctx context.Context, topic string, records ...connectors.Record) error {
	return w.pipe.Add(ctx, topic, records...)
}

// Flush implements Writer. It only has to order records, and a pipe keeps their order anyway.
func (*directWriter) Flush(context.Context) error { return nil }

// Close implements Writer.
func (w *directWriter) Close() {
	if w.pipe != nil {
		w.pipe.Close()
	}
}

// sync waits until bronze has committed all events.
func (w *directWriter) sync(ctx context.Context) error {
	tables, err := w.pipe.Sync(ctx)
	maps.Copy(w.tables, tables)
	return err
}

// save writes the next checkpoint, which has the records of progress and what bronze has acknowledged.
func (w *directWriter) save(ctx context.Context, records []connectors.Record) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()

	next := w.stored
	next.Records = maps.Clone(next.Records)
	next.Topics = maps.Clone(next.Topics)

	for _, r := range records {
		if r.Value == nil {
			delete(next.Records, string(r.Key))
		} else {
			next.Records[string(r.Key)] = r.Value
		}
	}

	maps.Copy(next.Topics, w.tables)
	next, err := w.store.Write(ctx, next)
	if err != nil {
		return err
	}

	w.stored = next
	clear(w.tables)
	if time.Since(w.expired) > expireEvery {
		w.expired = time.Now()
		_ = w.store.Expire(ctx) // old checkpoints do no harm, and the next attempt deletes them
	}
	return nil
}

// takeOver fences all former owners of the source, and returns what they have stored. The caller must close the Writer.
func (c *Config) takeOver(ctx context.Context) (Writer, *progress, error) {
	if c.Direct == nil {
		return takeOver(ctx, c.Kafka, c.Options.Name)
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()

	store, err := c.Direct.Store(ctx, c.Options.Name)
	if err != nil {
		return nil, nil, err
	}

	stored, err := c.Direct.Own(ctx, store)
	if _, moved := errors.AsType[*checkpoint.MovedError](err); moved || errors.Is(err, pipe.ErrTakenOver) ||
		errors.Is(err, checkpoint.ErrUnreadable) {
		err = permanentError{err}
	}
	if err != nil {
		return nil, nil, err
	}

	p, err := progressIn(stored, c.Options.Name)
	if err != nil {
		return nil, nil, err
	}
	return &directWriter{store: store, stored: stored, tables: pipe.Tables{}, written: map[string]bool{}}, p, nil
}

// readProgress returns what the source has stored, which may be nothing.
func (c *Config) readProgress(ctx context.Context) (*progress, error) {
	if c.Direct == nil {
		return readProgress(ctx, c.Kafka, c.Options.Name)
	}
	stored, err := c.Direct.Progress(ctx, c.Options.Name)
	if err != nil {
		return nil, err
	}
	return progressIn(stored, c.Options.Name)
}

func progressIn(c checkpoint.Checkpoint, source string) (*progress, error) {
	p := &progress{tables: map[capture.TableID]tableState{}}
	for key, value := range c.Records {
		if err := p.apply([]byte(key), value); err != nil {
			return nil, permanentError{fmt.Errorf("checkpoint %d of source %s is damaged (%w): delete it from _sluice/sources in the lake. The "+
				"source then continues from the previous checkpoint, or copies its tables again", c.Number, source, err)}
		}
	}

	if p.head.Version > progressVersion {
		return nil, permanentError{fmt.Errorf("a newer release has stored the progress of source %s (version %d): use that release", source,
			p.head.Version)}
	}
	return p, nil
}

// openPipe waits until the sinks run, and orders a copy of each table whose bronze lacks records that were sent before the stored
// position. The next checkpoint stores these orders together with the new tables, before anything is sent.
func (r *session) openPipe(ctx context.Context, w *directWriter) error {
	r.Watch.Doing("waiting for the sinks")
	r.direct = w
	if r.head.Position != nil {
		r.position = *r.head.Position
	}

	w.pipe = r.Direct.Writer(func(on pipe.Target, since time.Time) error { return r.waitingFor(ctx, on, since) })
	for _, t := range r.tables {
		if err := w.pipe.Open(t.Topic); err != nil {
			return err
		}
	}

	r.awaitsSinks = true
	now, err := w.pipe.Start(ctx)
	r.awaitsSinks = false
	if err != nil {
		return err
	}

	for _, id := range slices.SortedFunc(maps.Keys(r.tables), capture.TableID.Compare) {
		t := r.tables[id]
		before, sent := w.stored.Topics[t.Topic]
		w.written[t.Topic] = sent || slices.ContainsFunc(now[t.Topic], func(b checkpoint.Bronze) bool { return b.End > 0 })
		if !sent || t.Gone { // a table that returns is copied in any case
			continue
		}

		if sink := incomplete(now[t.Topic], before); sink != "" {
			why := "its bronze table in sink " + sink + " is new, or has lost records"
			r.Log.Warn("a bronze table is missing records that the source has sent", "table", id.String(), "sink", sink)
			r.outdated(t, why, r.Options.SnapshotMode != capture.NoData)
			w.tables[t.Topic] = now[t.Topic]
		}
	}

	return nil
}

// incomplete returns a sink whose table continues none of the earlier ones, or "". A table is known by its id, so that a sink may be
// renamed. One that was still empty has only the name of its sink.
func incomplete(now, earlier []checkpoint.Bronze) (sink string) {
	for _, b := range now {
		continues := func(e checkpoint.Bronze) bool { return b.Contains(e) && (e.End > 0 || e.Sink == b.Sink) }
		if !slices.ContainsFunc(earlier, continues) {
			return b.Sink
		}
	}
	return ""
}

// sync waits until all events that were sent are safe.
func (r *session) sync(ctx context.Context) error {
	if r.direct == nil {
		return r.writer.Flush(ctx)
	}

	maps.Copy(r.dirty, r.deferred)
	clear(r.deferred)
	began := time.Now()
	if err := r.direct.sync(ctx); err != nil {
		return err
	}
	r.spacing = r.spacingAfter(r.direct.tables, time.Since(began))
	r.synced = began
	return nil
}

// drain makes the last checkpoint of a direct source if its node is stopping.
func (r *session) drain(ctx context.Context) error {
	if r.direct == nil || !r.Direct.Draining() {
		return nil
	}
	if err := r.checkpoint(ctx); err != nil {
		return err
	}
	if err := r.serveLastMarks(ctx); err != nil {
		return err
	}
	return errDrained
}

// bronzeEnds returns the offset up to which a sink's bronze table had the records of a topic at the last checkpoint.
func (s *Source) bronzeEnds(sink, topic string) map[int32]int64 {
	ends := map[int32]int64{}
	if end := s.Direct.Acknowledged(pipe.Target{Sink: sink, Topic: topic}); end > 0 {
		ends[0] = end
	}
	return ends
}
