package bans

import (
	"context"
	"fmt"
	"math"
	"path"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lake/objstore"
)

// ExtendUnerased returns a cdc.Options.MayExtend that leaves records with their stored schema if they are older than an erasure of their
// topic, since that erasure may not have seen the fields that a newer schema adds. It ignores the erasure with the ID except, which may be
// empty. The function reads the lake once for each topic, and belongs to one goroutine.
func ExtendUnerased(ctx context.Context, open func() (objstore.Bucket, error), except string) func(*connectors.Record) (bool, error) {
	untilMs := map[string]int64{}
	return func(rec *connectors.Record) (bool, error) {
		until, isKnown := untilMs[rec.Topic]
		if !isKnown {
			lake, err := open()
			if err != nil {
				return false, err
			}
			until, err = erasedUntil(ctx, lake, rec.Topic, except)
			if err != nil {
				return false, err
			}
			untilMs[strings.Clone(rec.Topic)] = until
		}

		return rec.TimestampMs > until, nil
	}
}

// erasedUntil returns the time in milliseconds up to which erasures concern the records of a topic. That of a column has no end until it is
// lifted.
func erasedUntil(ctx context.Context, lake objstore.Bucket, topic, except string) (int64, error) {
	var cache banCache
	bans, err := cache.load(ctx, lake, topic)
	if err != nil {
		return 0, fmt.Errorf("choose the schema of stored records: %w", err)
	}

	for _, ban := range bans.Columns() {
		if ban.id() != except {
			return math.MaxInt64, nil
		}
	}

	until := int64(math.MinInt64)
	for _, object := range cache.from {
		if path.Base(object.Key) != except+columnBanSuffix {
			until = max(until, object.ModTime.UnixMilli())
		}
	}
	return until, nil
}
