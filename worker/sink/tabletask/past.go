package tabletask

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"maps"
	"slices"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/privacy/bans"
	"sluice.io/sluice/worker/privacy/scrub"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/table/progress"
	"sluice.io/sluice/worker/sink"
	"sluice.io/sluice/worker/sink/sinktask"
)

// past returns changes from the bronze tables of a silver table (silver.Past).
type past struct {
	lake  objstore.Bucket
	cfg   *config.Sink
	table string // path of the silver table
	asked string // takes the place of table if its changes are not selected by their path
	// decoder returns a new decoder, since that of the task is in use by its merges.
	decoder     func(*config.Sink) (connectors.Decoder, error)
	bronzePaths []string // paths of the bronze tables
	// keys is the decoder of KeyOf. Only Why sets it.
	keys connectors.Decoder
}

// Changes implements silver.Past.
func (p *past) Changes(ctx context.Context, want func(connectors.Row) bool) iter.Seq2[silver.PastPiece, error] {
	return func(yield func(silver.PastPiece, error) bool) {
		dec, err := p.decoder(p.cfg)
		if err != nil {
			yield(silver.PastPiece{}, err)
			return
		}
		o := bronze.SearchOptions{Sure: p.cfg.Format == "debezium"}

		if len(p.cfg.SilverKeys) == 0 { // otherwise columns of the row are the key
			keys := scrub.KeyDecoder{NeedsAllTransforms: true}
			o.Key = func(r *connectors.Record) bool {
				key := keys.Key(dec, r)
				return key.IsZero() || want(key)
			}
		}

		for _, path := range p.bronzePaths {
			t, err := delta.Open(ctx, p.lake, path)
			if errors.Is(err, delta.ErrNotTable) {
				continue // it was deleted since
			}
			if err != nil {
				yield(silver.PastPiece{}, err)
				return
			}

			for found, err := range bronze.Search(ctx, t.Cached(), dec, o) {
				if err != nil {
					yield(silver.PastPiece{}, err)
					return
				}
				if !yield(silver.PastPiece{Changes: slices.DeleteFunc(found.Changes, p.elsewhere), Letters: found.Letters}, nil) {
					return
				}
			}
		}
	}
}

// KeyOf lets silver.Explain read the key of a dead letter.
func (p *past) KeyOf(r *connectors.Record) connectors.Row {
	keys := scrub.KeyDecoder{NeedsAllTransforms: true}
	return keys.Key(p.keys, r)
}

// elsewhere reports whether a change belongs to another table that shares the bronze table.
func (p *past) elsewhere(c connectors.Change) bool {
	return p.table != "" && layout.Of(p.cfg, c.Record.Topic).TableOf(&c) != p.table
}

// Merged implements silver.Past, by the progress of the bronze tables at these versions, or by the stored offsets where a version has
// expired. If neither is known, all records count as merged.
func (p *past) Merged(ctx context.Context, versions map[string]int64) func(*connectors.Record) bool {
	var sources []func(topic string) map[int32]int64
	for path, version := range versions {
		t, err := delta.Open(ctx, p.lake, path)
		if err != nil || version < 0 || version >= t.Cached().Version {
			continue
		}

		then, err := t.SnapshotAt(ctx, version)
		sources = append(sources, func(topic string) map[int32]int64 {
			if err != nil {
				return p.storedOffsets(ctx, t.Cached(), topic)
			}
			return bronze.Offsets(then, p.cfg.Name, topic)
		})
	}

	byTopic := map[string]map[int32]int64{}
	return func(r *connectors.Record) bool {
		next, known := byTopic[r.Topic]
		if !known {
			next = map[int32]int64{}
			for _, offsets := range sources {
				for partition, offset := range offsets(r.Topic) {
					next[partition] = max(next[partition], offset)
				}
			}
			byTopic[r.Topic] = next
		}

		return len(next) == 0 || r.Offset < next[r.Partition] // a partition without an offset came later
	}
}

// storedOffsets returns the offsets up to which the table has merged a topic from the bronze table s, or nil if they are not known.
func (p *past) storedOffsets(ctx context.Context, s *delta.Snapshot, topic string) map[int32]int64 {
	done := layout.Of(p.cfg, topic).TaskProgress(s)
	if done == nil {
		table, err := delta.Open(ctx, p.lake, cmp.Or(p.table, p.asked))
		if err != nil {
			return nil
		}
		done = progress.Of(table.Cached(), p.cfg.Name)
	}

	if !done.OffsetsCurrent(s.Table().Path()) {
		return nil
	}
	return done.Offsets(s.Table().Path(), topic)
}

// Why returns the history of a row in a silver table, event by event, from bronze.
func Why(ctx context.Context, o sinktask.WhyOptions, q silver.Question) (*silver.Story, error) {
	t, err := delta.Open(ctx, o.Lake, o.Table)
	if err != nil {
		return nil, err
	}
	_, inputs, err := silver.MergedVersions(t.Cached())
	if err != nil {
		return nil, err
	}

	o.Config, err = withSplitTopics(ctx, o, inputs)
	if err != nil {
		return nil, err
	}

	o.Config = o.Config.ForTable(o.Table, slices.Collect(maps.Keys(inputs))...)
	p := &past{lake: o.Lake, cfg: o.Config, asked: o.Table, bronzePaths: slices.Sorted(maps.Keys(inputs))}
	p.decoder = decoderOf(ctx, o.Formats, o.Lake)
	if !o.Anywhere {
		p.table = o.Table
	}

	p.keys, err = p.decoder(p.cfg)
	if err != nil {
		return nil, err
	}
	return silver.Explain(ctx, silver.Options{Bucket: o.Lake, Path: o.Table, Connector: o.Config.Name, Config: o.Config}, p, q)
}

// decoderOf returns the counterpart of run.decoder for use outside of tasks.
func decoderOf(ctx context.Context, formats *cdc.Registry, lake objstore.Bucket) func(*config.Sink) (connectors.Decoder, error) {
	return func(cfg *config.Sink) (connectors.Decoder, error) {
		return sink.ExtendingDecoder(formats, cfg, bans.ExtendUnerased(ctx, func() (objstore.Bucket, error) { return lake, nil }, ""))
	}
}

// Begins says where the bronze tables begin, if retention has deleted records.
func (p *past) Begins(ctx context.Context) (string, error) {
	var all []string
	for _, path := range p.bronzePaths {
		t, err := delta.Open(ctx, p.lake, path)
		if errors.Is(err, delta.ErrNotTable) {
			continue
		}
		if err != nil {
			return "", err
		}
		if text := bronze.DescribeBegins(t.Cached()); text != "" {
			all = append(all, text)
		}
	}

	return strings.Join(all, ", "), nil
}
