package controlplane

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/sys/guard"
	"sluice.io/sluice/worker/sink/dryrun"
	"sluice.io/sluice/worker/source/pipe"
)

// The limits of a topic's sample. A partition is read no further once it has supplied samplePartitionBytes.
const (
	sampleRecords        = 20
	samplePartitions     = 4
	samplePartitionBytes = 512 << 10
)

var errEnoughBytes = errors.New("the sample is large enough")

// sampler reads and tries the newest records of a sink's topics. It is safe for concurrent use.
type sampler struct {
	connectors *Connectors
	formats    *cdc.Registry
	cfg        *config.Sink
	client     *kafka.Client
}

func (cs *Connectors) newSampler(ctx context.Context, formats *cdc.Registry, cfg *config.Sink) (*sampler, error) {
	client, err := cs.Kafka(ctx, cfg.ConsumerOverride)
	if err != nil {
		return nil, err
	}
	return &sampler{connectors: cs, formats: formats, cfg: cfg, client: client}, nil
}

// try takes some records of a topic through the sink.
func (s *sampler) try(ctx context.Context, topic kafka.Topic, records []connectors.Record) (dryrun.Result, error) {
	lake, err := s.connectors.Lake(ctx, s.cfg.LakeURL)
	if err != nil {
		return dryrun.Result{}, err
	}

	options := dryrun.Options{Config: s.cfg.For(topic.Name), Topic: topic, Formats: s.formats, Kafka: s.client, Lake: lake}
	if existing, err := s.connectors.Cluster.Connector(s.cfg.Name); err == nil {
		options.Notices = s.connectors.Cluster.Reporter(existing.Name, existing.Version)
	}
	return dryrun.Run(ctx, options, records)
}

// newestRecords returns the last records of a topic's largest partitions.
func (s *sampler) newestRecords(ctx context.Context, topic kafka.Topic) ([]connectors.Record, error) {
	if hub := pipe.For(s.client, topic); hub != nil {
		return s.connectors.newestInBronze(ctx, s.formats, hub.Sinks(), topic.Name)
	}

	// These offsets end before any open transaction, for which a reader would have to wait.
	readable, err := s.client.Readable(ctx, topic.Name)
	if err != nil {
		return nil, err
	}

	offsets := readable[topic.Name]
	size := func(partition int32) int64 { return max(offsets[partition].End-offsets[partition].Start, 0) }
	bySize := func(a, b int32) int { return cmp.Or(cmp.Compare(size(a), size(b)), cmp.Compare(a, b)) }
	partitions := slices.SortedFunc(maps.Keys(offsets), bySize)
	partitions = partitions[max(len(partitions)-samplePartitions, 0):]

	// The smaller partitions come first, and leave the unused part of their share to the others.
	reads := guard.New()
	records := make([][]connectors.Record, len(partitions))
	remaining := int64(sampleRecords)
	for i, partition := range partitions {
		share := min(size(partition), remaining/int64(len(partitions)-i))
		remaining -= share
		end := offsets[partition].End

		reads.Go(func() (err error) {
			records[i], err = s.read(ctx, topic.Name, partition, end-share, end)
			return err
		})
	}

	err = reads.Wait()
	return slices.Concat(records...), err
}

func (s *sampler) read(ctx context.Context, topic string, partition int32, from, to int64) (records []connectors.Record, err error) {
	bytes := 0
	err = s.client.Scan(ctx, topic, partition, from, to, func(batch []connectors.Record) error {
		for i := range batch {
			records = append(records, *batch[i].Clone())
			bytes += len(batch[i].Key) + len(batch[i].Value)
			if bytes >= samplePartitionBytes {
				return errEnoughBytes
			}
		}
		return nil
	})

	if errors.Is(err, errEnoughBytes) {
		return records, nil
	}
	return records, err
}
