package sourceclass

import (
	"context"
	"errors"
	"sync"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/sys/guard"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/source"
	"sluice.io/sluice/worker/source/checkpoint"
)

// bronzeReads is the number of bronze tables that an adoption opens at a time.
const bronzeReads = 16

var _ class.Adoptee = (*connector)(nil)

// adoption returns the source's progress in the lake, and its configuration with Kafka.
func (c *connector) adoption(ctx context.Context, n class.Node, a class.Adoption) (checkpoint.Store, source.Config, error) {
	lake, err := n.Lake(ctx, a.LakeURL)
	if err != nil {
		return checkpoint.Store{}, source.Config{}, err
	}
	cl, err := n.Kafka(ctx, c.Kafka)
	if err != nil {
		return checkpoint.Store{}, source.Config{}, err
	}
	return checkpoint.Store{Lake: lake, Source: c.Options.Name}, c.config(cl), nil
}

// PrepareAdoption implements class.Adoptee.
func (c *connector) PrepareAdoption(ctx context.Context, n class.Node, a class.Adoption) (bool, error) {
	store, cfg, err := c.adoption(ctx, n, a)
	if err != nil {
		return false, err
	}

	stored, err := store.Read(ctx)
	if err != nil {
		return false, err
	}
	if source.HasProgress(stored) {
		return true, source.PrepareImport(ctx, cfg, stored)
	}
	offset, err := source.Offsets(ctx, cfg) // the mirror may have used this Kafka cluster
	return offset != nil, err
}

// Adopt implements class.Adoptee.
func (c *connector) Adopt(ctx context.Context, n class.Node, a class.Adoption) (class.Adopted, error) {
	var done class.Adopted
	store, cfg, err := c.adoption(ctx, n, a)
	if err != nil {
		return done, err
	}
	stored, err := store.MarkMoved(ctx, a.To)
	if err != nil || !source.HasProgress(stored) {
		return done, err
	}

	done.Topics, err = source.TopicsOf(stored, c.Options.Name)
	if err != nil {
		return done, err
	}
	now, err := bronzeTables(ctx, n, a.Sinks, done.Topics)
	if err != nil {
		return done, err
	}

	// The orders are stored in the lake first. Once a table has begun a generation, its offsets no longer show that it lacks records.
	stored, err = store.Update(ctx, func(next *checkpoint.Checkpoint) error { return source.OrderMissingCopies(next, c.Options, now) })
	if err != nil {
		return done, err
	}
	done.Remarks, err = source.PendingCopies(stored, c.Options.Name)
	if err != nil {
		return done, err
	}
	return done, source.Import(ctx, cfg, stored)
}

// bronzeTables returns, for each topic, the bronze tables of the sinks that read it.
func bronzeTables(ctx context.Context, n class.Node, sinks []*config.Sink, topics []string) (map[string][]checkpoint.Bronze, error) {
	var mu sync.Mutex
	tables := map[string][]checkpoint.Bronze{}
	g, ctx := guard.WithContext(ctx)
	g.SetLimit(bronzeReads)

	for _, topic := range topics {
		for _, sink := range sinks {
			if !sink.Reads(topic) {
				continue
			}

			g.Go(func() error {
				b, err := bronzeTable(ctx, n, sink, topic)
				mu.Lock()
				defer mu.Unlock()
				tables[topic] = append(tables[topic], b)
				return err
			})
		}
	}

	err := g.Wait()
	return tables, err
}

func bronzeTable(ctx context.Context, n class.Node, sink *config.Sink, topic string) (checkpoint.Bronze, error) {
	b := checkpoint.Bronze{Sink: sink.Name}
	s, err := n.Snapshot(ctx, sink.LakeURL, sink.BronzeTable(topic))
	if errors.Is(err, delta.ErrNotTable) {
		return b, nil
	}
	if err != nil {
		return b, err
	}

	b.ID = s.Metadata.ID
	b.End = bronze.Offsets(s, sink.Name, topic)[0] // the topic of a direct source has one partition
	return b, nil
}
