package rowdiff

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc/formats"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/privacy/bans"
	"sluice.io/sluice/worker/privacy/scrub"
	"sluice.io/sluice/worker/silver"
)

// MaxSilence is how long silver may stand still while it is behind. It outlasts the wait at the end of a snapshot.
const MaxSilence = 90 * time.Second

// Table is the silver table that a sink makes of a topic.
type Table struct {
	Sink        *config.Sink
	Lake        objstore.Bucket
	Topic, Path string
}

// Config returns the table's own settings.
func (t Table) Config() *config.Sink { return t.Sink.ForTable(t.Path, t.Sink.BronzeTable(t.Topic)) }

// Await returns a version that has all records before some ends of the topic's partitions, and the next offsets that it has merged.
func (t Table) Await(ctx context.Context, ends map[int32]int64) (*silver.View, map[int32]int64, error) {
	feed := t.Sink.BronzeTable(t.Topic)
	moved := time.Now()
	var reached map[int32]int64

	for pause := 10 * time.Millisecond; ; pause = min(pause+pause/2, time.Second) {
		view, err := silver.OpenView(ctx, silver.Options{Bucket: t.Lake, Path: t.Path, Connector: t.Sink.Name, Config: t.Config()})
		if err != nil && !errors.Is(err, delta.ErrNotTable) {
			return nil, nil, err
		}

		if err == nil && view.Merged(feed) >= 0 {
			offsets, err := t.offsetsAt(ctx, feed, view)
			if err != nil {
				return nil, nil, err
			}
			if covers(offsets, ends) {
				return view, offsets, nil
			}
			if !maps.Equal(offsets, reached) {
				reached = offsets
				moved = time.Now()
			}
		}

		if time.Since(moved) > MaxSilence {
			return nil, nil, t.ErrSilent(MaxSilence)
		}
		if !delay.Sleep(ctx, pause) {
			return nil, nil, ctx.Err()
		}
	}
}

func covers(offsets, ends map[int32]int64) bool {
	for partition, end := range ends {
		if offsets[partition] < end {
			return false
		}
	}
	return true
}

// ErrSilent returns the error for a table that has not caught up in some time.
func (t Table) ErrSilent(d time.Duration) error {
	return fmt.Errorf("silver table %s has not caught up with topic %s within %v: `%s` shows what it is waiting for", t.Path, t.Topic, d,
		notice.Command("sluice", "connector", "status", t.Sink.Name))
}

// offsetsAt returns the next offsets of the topic that a view has merged from its bronze table, as Kafka counts them now. They are negative
// if they are from before the topic was recreated.
func (t Table) offsetsAt(ctx context.Context, path string, view *silver.View) (map[int32]int64, error) {
	feed, err := delta.Open(ctx, t.Lake, path)
	if err != nil {
		return nil, err
	}
	offsets, err := bronze.OffsetsAt(ctx, feed, view.Merged(path), t.Sink.Name, t.Topic, view.Offsets(path, t.Topic))
	if err != nil {
		return nil, err
	}

	base := bronze.CurrentBase(feed.Cached(), t.Topic)
	for p := range offsets {
		offsets[p] -= base
	}
	return offsets, nil
}

// Rows passes on the rows of a version, except for those of other topics that feed the table.
func (t Table) Rows(ctx context.Context, view *silver.View, each func(Row)) error {
	others := map[string]bool{t.Topic: false}
	return view.Scan(ctx, func(row silver.ViewRow, topic string) {
		other, known := others[topic]
		if !known {
			other = t.Sink.Reads(topic) && config.PathMatches(t.Sink.SilverTable(topic), t.Path)
			others[strings.Clone(topic)] = other
		}
		if !other {
			each(Row{ViewRow: row})
		}
	})
}

// ForJSON returns the topic's settings for records of a capture.Encoder, which writes JSON whatever the topic contains.
func (t Table) ForJSON() *config.Sink {
	cfg := *t.Sink.For(t.Topic)
	cfg.KeyConverter = config.Converter{}
	cfg.ValueConverter = config.Converter{}
	return &cfg
}

// WithoutErased returns a decoder of such records that leaves out the columns which were erased in the lake.
func (t Table) WithoutErased(ctx context.Context, decoder connectors.Decoder) (connectors.Decoder, error) {
	banned, err := bans.Load(ctx, t.Lake, t.Topic)
	if err != nil {
		return nil, err
	}
	if len(banned.Columns()) == 0 {
		return decoder, nil
	}

	s, err := scrub.New(formats.Default(), t.ForJSON())
	if err != nil {
		return nil, err
	}
	for _, ban := range banned.Columns() {
		if !ban.IsHeld() { // the values of a held column are missing, and nobody has decided that they may be
			decoder = s.Wrap(decoder, &ban.Column)
		}
	}

	return decoder, nil
}
