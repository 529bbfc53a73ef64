package controlplane

import (
	"context"
	"errors"
	"fmt"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/internal/sys/guard"
	"sluice.io/sluice/worker/class"
)

const (
	// generationsAtOnce is the number of bronze tables that begin a generation at a time.
	generationsAtOnce = 16
	// topicPoll is how often an adoption asks for a topic that it has created. Not all brokers know a new topic at once.
	topicPoll = 200 * time.Millisecond
)

// Adoption moves the progress of a mirror's sources from the lake to Kafka. None of the connectors may exist in the cluster yet.
type Adoption struct {
	cs      *Connectors
	mirror  class.Adoption
	sources []adoptedSource
	sinks   []adoptedSink
}

type adoptedSource struct {
	class.Adoptee
	name string
}

type adoptedSink struct {
	*config.Sink
	connector cluster.Connector
}

// NewAdoption returns the Adoption of a mirror's connectors. to completes the sentence "The source has moved to".
func (cs *Connectors) NewAdoption(connectors []cluster.Connector, to string) (*Adoption, error) {
	a := &Adoption{cs: cs, mirror: class.Adoption{LakeURL: cs.Defaults.LakeURL, To: to}}
	for _, c := range connectors {
		source, err := able[class.Adoptee](cs, c, "adoption")
		if err == nil {
			a.sources = append(a.sources, adoptedSource{source, c.Name})
			continue
		}
		if !errors.Is(err, errCannot) {
			return nil, fmt.Errorf("connector %s: %w", c.Name, err)
		}

		sink, err := config.Parse(c.Named().Config, cs.Defaults.ForTasks())
		if err == nil && sink.ConsumerOverride["bootstrap.servers"] == "" {
			a.sinks = append(a.sinks, adoptedSink{sink, c})
			a.mirror.Sinks = append(a.mirror.Sinks, sink)
		}
	}

	return a, nil
}

// Prepare does all that does not affect the mirror: it checks Kafka, and creates the topics. It returns the sources of which neither
// the lake nor Kafka has any progress.
func (a *Adoption) Prepare(ctx context.Context) (withoutProgress []string, err error) {
	for _, source := range a.sources {
		hasProgress, err := source.PrepareAdoption(ctx, a.cs.Node, a.mirror)
		if err != nil {
			return nil, fmt.Errorf("source %s: %w", source.name, err)
		}
		if !hasProgress {
			withoutProgress = append(withoutProgress, source.name)
		}
	}

	return withoutProgress, nil
}

// Move fences the mirror's sources, copies their progress to Kafka, and begins a generation in their bronze tables. It returns sentences
// for the operator. A repeated call does what an error has left undone.
func (a *Adoption) Move(ctx context.Context) (remarks []string, err error) {
	var topics []string
	for _, source := range a.sources {
		done, err := source.Adopt(ctx, a.cs.Node, a.mirror)
		if err != nil {
			return nil, fmt.Errorf("move the progress of source %s: %w", source.name, err)
		}
		topics = append(topics, done.Topics...)
		remarks = append(remarks, done.Remarks...)
	}

	g, ctx := guard.WithContext(ctx)
	g.SetLimit(generationsAtOnce)
	for _, sink := range a.sinks {
		for _, topic := range topics {
			if sink.Reads(topic) {
				g.Go(func() error { return a.beginGeneration(ctx, sink.connector, topic) })
			}
		}
	}

	return remarks, g.Wait()
}

// beginGeneration makes a sink's bronze table continue on Kafka's topic. Nothing is missing in between: the source continues from a
// position up to which bronze has everything.
func (a *Adoption) beginGeneration(ctx context.Context, sink cluster.Connector, topic string) error {
	for {
		done, err := a.cs.Continue(ctx, sink, class.ContinueOptions{Lossless: true, Topic: topic})
		if err != nil {
			return fmt.Errorf("sink %s: %w", sink.Name, err)
		}
		if len(done.Missing) == 0 {
			return nil
		}
		if !delay.Sleep(ctx, topicPoll) {
			return fmt.Errorf("wait until Kafka lists the new topic %s: %w", topic, ctx.Err())
		}
	}
}
