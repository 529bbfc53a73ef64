package controlplane

import (
	"context"
	"errors"
	"fmt"
	"time"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/cluster/lineage"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/deadletter"
)

// inherit gives a connector the letters that were stored for its bronze tables under other names. The dead-letter index must have been
// read.
//
// Nobody else appends to these tables while the connector has them, so it opens them only if its configuration has changed, or the
// connectors that have letters of its topics.
func (d *DeadLetters) inherit(ctx context.Context, c cluster.Connector, index *deadletter.Index) error {
	type candidate struct {
		topic, path string
		others      []string
	}

	var candidates []candidate
	for _, f := range d.cs.planningGraph().Flows(c.Name) {
		for _, topic := range f.Topics() {
			if others := index.Others(c.Name, topic); f.Kind == lineage.BronzeClaim && len(others) > 0 {
				candidates = append(candidates, candidate{topic, f.Output.Path, others})
			}
		}
	}

	for _, topic := range d.cs.directTopics(d.cs.planningGraph(), c) {
		if others := index.Others(c.Name, topic.name); len(others) > 0 {
			candidates = append(candidates, candidate{topic.name, topic.sink.OffsetsTable(topic.name), others})
		}
	}

	stamp := fmt.Sprint(c.Version, candidates)
	if len(candidates) == 0 {
		d.examined.Delete(c.Name)
		return nil
	}
	if last, _ := d.examined.Load(c.Name); last == stamp {
		return nil
	}

	for _, x := range candidates {
		s, err := d.cs.Snapshot(ctx, d.lakeOf(c), x.path)
		if errors.Is(err, delta.ErrNotTable) {
			continue
		}
		if err != nil {
			return err
		}
		if err := index.Inherit(ctx, c.Name, x.topic, s.Metadata.ID, bronze.Writers(s, x.topic)); err != nil {
			return err
		}
	}

	d.examined.Store(c.Name, stamp)
	return nil
}

// read returns the letters of a connector as they are at some time after since, including those that it inherits.
func (d *DeadLetters) read(ctx context.Context, c cluster.Connector, index *deadletter.Index,
	since time.Time) (*deadletter.Letters, error) {
	_, err := index.Read(ctx, c.Name, since)
	if err == nil && !index.Empty() {
		err = d.inherit(ctx, c, index)
	}
	return index.Known(c.Name), err
}
