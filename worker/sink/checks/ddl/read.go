package ddl

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/worker/bronze"
)

// batchSize is the most statements that are in memory at once (D9).
const batchSize = 4096

// Read returns the history in a sink's schema topic. It is empty if bronze has no records of that topic.
func Read(ctx context.Context, lake objstore.Bucket, formats *cdc.Registry, cfg *config.Sink, topic string) (*History, error) {
	h := &History{}
	table, err := delta.Open(ctx, lake, cfg.BronzeTable(topic))
	if errors.Is(err, delta.ErrNotTable) {
		return h, nil
	}
	if err != nil {
		return nil, err
	}

	return h, h.catchUp(ctx, reader{table: table.Cached(), formats: formats, config: cfg, topic: topic})
}

// reader reads statements from a version of bronze. Debezium writes them all to partition 0.
type reader struct {
	table   *delta.Snapshot
	formats *cdc.Registry
	config  *config.Sink
	topic   string
}

func (r reader) end() int64 { return bronze.Offsets(r.table, r.config.Name, r.topic)[0] }

// catchUp applies the statements that bronze has received since the last call.
func (h *History) catchUp(ctx context.Context, r reader) error {
	for h.next < r.end() {
		offsets, err := r.offsetsFrom(ctx, h.next)
		if err != nil {
			return err
		}

		end := r.end()
		if len(offsets) > batchSize {
			end = offsets[batchSize]
		}

		statements, err := r.read(ctx, h.next, end)
		if err != nil {
			return err
		}

		for _, offset := range slices.Sorted(maps.Keys(statements)) {
			h.apply(statements[offset])
		}
		h.next = end
	}

	return nil
}

// offsetsFrom returns the sorted offsets of the records from one on. They have large gaps if the topic was recreated.
func (r reader) offsetsFrom(ctx context.Context, from int64) (offsets []int64, _ error) {
	collect := func(partition int32, offset int64) bool {
		if partition == 0 {
			offsets = append(offsets, offset)
		}
		return false
	}

	for _, err := range bronze.Pick(ctx, r.table, nil, bronze.PickOptions{Topic: r.topic, From: from, To: r.end(), Want: collect}) {
		if err != nil {
			return nil, err
		}
	}

	slices.Sort(offsets)
	return offsets, nil
}

// read returns the statements in a range of offsets, by offset. It skips all other records.
func (r reader) read(ctx context.Context, from, to int64) (map[int64]statement, error) {
	cfg := r.config.For(r.topic)
	decoder, err := r.formats.New(cfg.Format, cdc.OptionsOf(cfg))
	if err != nil {
		return nil, err
	}
	converter, err := r.formats.ValueConverter(cdc.OptionsOf(cfg))
	if err != nil {
		return nil, err
	}

	statements := map[int64]statement{}
	pick := bronze.PickOptions{Topic: r.topic, From: from, To: to, Want: func(partition int32, _ int64) bool { return partition == 0 }}
	for found, err := range bronze.Pick(ctx, r.table, decoder, pick) {
		if err != nil {
			return nil, err
		}

		for _, c := range found.Changes {
			if c.ControlKind != connectors.SchemaChange || c.Source == nil {
				continue
			}

			value, err := cdc.AwaitValue(ctx, converter, c.Record)
			if err != nil {
				return nil, fmt.Errorf("convert the schema change %s: %w", c.Record.EventID(), err)
			}

			if s, err := parseStatement(&c, value); err == nil { // Other tools have schema changes in other forms.
				statements[c.Record.Offset] = s
			}
		}
	}

	return statements, nil
}
