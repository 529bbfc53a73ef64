package erase

import (
	"context"
	"errors"
	"io"
	"slices"
	"sync"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/config/approval"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/deadletter"
	"sluice.io/sluice/worker/gold"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/privacy/scrub"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/compact"
	"sluice.io/sluice/worker/sink/silverwriter"
	"sluice.io/sluice/worker/tableio"
)

// appendRun appends a topic to bronze. It has the bans that were stored when it started.
type appendRun struct {
	w          *world
	topic      string
	partitions []*bronze.Partition
	committed  chan map[int32]int64
	stop       func()
	// held has the partitions that wait for a decision, which restarts the task.
	held map[int]bool
}

func (w *world) startAppending(ctx context.Context, cfg *config.Sink, topic, topicID string) (run, error) {
	tables := tableio.NewTables(nil)
	r := &appendRun{w: w, topic: topic, committed: make(chan map[int32]int64, 64), held: map[int]bool{}}
	var decisions approval.Decisions
	w.locked(func() { decisions = approval.Read(w.sinks[cfg.Name].Raw) })
	output, closeOutput := w.outputOf(cfg.For(topic), topic)
	a := bronze.New(bronze.Options{
		Connector:   cfg.Name,
		Topic:       topic,
		TopicID:     topicID,
		Interval:    time.Hour,
		MaxBytes:    1 << 20,
		Bucket:      w.lake,
		Path:        cfg.ProgressTable(topic),
		Output:      output,
		Tables:      tables,
		Due:         func(first time.Time) time.Time { return first },
		NewDecoder:  func() (connectors.Decoder, error) { return decoderOf(cfg.For(topic)) },
		NewScrubber: func() (*scrub.Scrubber, error) { return scrub.New(testFormats, cfg.For(topic)) },
		Excluded:    scrub.Column{Names: cfg.For(topic).BronzeColumnsExclude},
		Decisions:   decisions,
		Sink:        cfg.For(topic),
		Notices:     &w.notices,
		DeadLetters: deadletter.New(deadletter.Options{Connector: cfg.Name, Bucket: w.lake, Tables: tables}),
		Mirror:      func(_ string, next map[int32]int64) { r.committed <- next },
	})

	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() { _ = a.Run(ctx) })
	r.stop = func() {
		cancel()
		running.Wait()
		closeOutput()
		tables.Wait()
	}

	for id := range int32(partitions) {
		p, err := a.Join(ctx, id, 1)
		if err != nil {
			r.stop()
			return nil, err
		}
		p.Begin(0)
		r.partitions = append(r.partitions, p)
	}

	return r, nil
}

// outputOf returns what writes the silver tables of a topic without bronze, or nil if it has bronze.
func (w *world) outputOf(cfg *config.Sink, topic string) (_ bronze.Output, stop func()) {
	if layout.Of(cfg, topic).HasRawRecords() {
		return nil, func() {}
	}

	writer := silverwriter.New(silverwriter.Options{
		Config: cfg,
		Topic:  topic,
		Lake:   w.lake,
		Open: func(ctx context.Context, path string) (*silver.Merger, error) {
			return silver.Open(ctx, silver.Options{
				Bucket:      w.lake,
				Path:        path,
				Connector:   cfg.Name,
				Config:      cfg.At(path),
				Epoch:       w.epochs.Add(1),
				Role:        silver.Contributor,
				Maintenance: compact.Options{Manual: true},
			})
		},
		Mark:      layout.Of(cfg, topic).Mark,
		Existing:  func() []string { return nil },
		Merged:    func(context.Context, silverwriter.Merge) {},
		Unblocked: func(string) {},
		List:      func(context.Context, string) error { return nil },
		Creating:  func(context.Context, string) error { return nil },
	})
	return writer, writer.Close
}

func (r *appendRun) step(ctx context.Context) error {
	for id, p := range r.partitions {
		all := r.w.fetch(r.topic, int32(id))
		end := int64(len(all))
		if p.Next() == end || r.held[id] {
			continue
		}

		err := p.Add(ctx, kafka.Batch{Records: all[p.Next():], Next: end})
		if errors.Is(err, bronze.ErrHeld) {
			r.held[id] = true
			continue
		}
		if err != nil {
			return err
		}

		for done := false; !done; {
			select {
			case next := <-r.committed:
				done = next[int32(id)] == end
			case <-p.Context().Done():
				return context.Cause(p.Context())
			}
		}
	}

	return nil
}

func (r *appendRun) close(context.Context) { r.stop() }

// mergeRun merges bronze tables into a silver table, or into several if their path depends on the events.
type mergeRun struct {
	w       *world
	cfg     *config.Sink
	path    string
	topics  []string
	epoch   uint64
	tables  *tableio.Tables
	mergers map[string]*silver.Merger
	// read has the version of each bronze table up to which changes were read, and held the changes that are not merged yet, by table.
	read map[string]int64
	held map[string][]silver.Batch
}

func (r *mergeRun) merger(ctx context.Context, path string) (*silver.Merger, error) {
	if m := r.mergers[path]; m != nil {
		return m, nil
	}

	box := deadletter.New(deadletter.Options{Connector: r.cfg.Name, Scope: path, Bucket: r.w.lake, Tables: r.tables})
	m, err := silver.Open(ctx, silver.Options{
		Bucket:      r.w.lake,
		Path:        path,
		Connector:   r.cfg.Name,
		Config:      r.cfg.ForTable(path),
		Epoch:       r.epoch,
		DataDir:     r.w.t.TempDir(),
		IndexMemory: r.w.indexMemory,
		Maintenance: r.w.maintenance,
		DeadLetters: func(ctx context.Context, letters []connectors.DeadLetter) error { return box.Write(ctx, letters, nil) },
	})
	if err == nil {
		r.mergers[path] = m
	}
	return m, err
}

// readAhead reads what is new in bronze into memory.
func (r *mergeRun) readAhead(ctx context.Context) error {
	for _, topic := range r.topics {
		input := r.cfg.BronzeTable(topic)
		t, err := r.tables.Open(ctx, r.w.lake, input)
		if errors.Is(err, delta.ErrNotTable) {
			continue
		}
		if err != nil {
			return err
		}

		newest, err := t.Snapshot(ctx)
		if err != nil {
			return err
		}

		if !has(r.read, input) {
			r.read[input] = -1
			if table, err := delta.Open(ctx, r.w.lake, r.path); err == nil {
				r.read[input] = silver.Merged(table.Cached(), r.cfg.Name, input)
			}
		}

		if r.read[input] >= newest.Version {
			continue
		}
		byTable, err := r.changes(ctx, t, topic, bronze.BacklogOptions{After: r.read[input], Upto: newest.Version})
		if err != nil {
			return err
		}

		for path, changes := range byTable {
			r.held[path] = append(r.held[path], silver.Batch{ProgressKey: input, Version: newest.Version, Changes: changes})
		}
		r.read[input] = newest.Version
	}

	return nil
}

// changes returns the changes in some versions of a bronze table, by the path of their silver table.
func (r *mergeRun) changes(ctx context.Context, t *delta.Table, topic string,
	versions bronze.BacklogOptions) (map[string][]connectors.Change, error) {
	dec, err := decoderOf(r.cfg.For(topic))
	if err != nil {
		return nil, err
	}
	backlog, err := bronze.OpenBacklog(ctx, t, dec, versions)
	if err != nil {
		return nil, err
	}
	defer backlog.Close()

	byTable := map[string][]connectors.Change{}
	for {
		changes, _, _, err := backlog.Next()
		if errors.Is(err, io.EOF) {
			return byTable, nil
		}
		if err != nil {
			return nil, err
		}

		for _, c := range changes {
			if path := config.ResolvePath(r.path, c.Topic(), c.Source, r.cfg.Name); c.Source != nil || !config.PathNeedsRow(r.path) {
				byTable[path] = append(byTable[path], c)
			}
		}
	}
}

// mergeHeld merges what readAhead has read.
func (r *mergeRun) mergeHeld(ctx context.Context) error {
	for path, batches := range r.held {
		m, err := r.merger(ctx, path)
		if err != nil {
			return err
		}
		if _, err := m.Merge(ctx, slices.Clone(batches)); err != nil {
			return err
		}
		if err := m.Flush(ctx); err != nil {
			return err
		}
		delete(r.held, path)
	}

	return nil
}

func (r *mergeRun) step(ctx context.Context) error {
	if err := r.readAhead(ctx); err != nil {
		return err
	}
	return r.mergeHeld(ctx)
}

func (r *mergeRun) close(ctx context.Context) {
	for _, m := range r.mergers {
		_ = m.Close(ctx) // all progress is committed
	}
	r.tables.Wait()
}

// goldRun maintains a gold table.
type goldRun struct{ *gold.Maintainer }

func (r goldRun) step(ctx context.Context) error {
	if _, err := r.Step(ctx); errors.Is(err, gold.ErrWaiting) || errors.Is(err, gold.ErrAhead) {
		return nil
	} else if err != nil {
		return err
	}
	_, err := r.Flush(ctx)
	return err
}

func (r goldRun) close(ctx context.Context) { r.Stop(ctx) }
