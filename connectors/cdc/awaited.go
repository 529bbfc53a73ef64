package cdc

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"sluice.io/sluice/connectors"
)

// This file reads records whose schemas may first have to come from a registry.

// AwaitDecode appends the changes of a record to dst. It waits for the record's schemas until ctx ends.
func AwaitDecode(ctx context.Context, d connectors.Decoder, dst []connectors.Change, r *connectors.Record) ([]connectors.Change, error) {
	return retry(ctx, func() ([]connectors.Change, error) { return d.Decode(dst, r) })
}

// AwaitValue returns the value of a record as JSON, and waits like Decode. The converter is nil if the value is JSON already.
func AwaitValue(ctx context.Context, c Converter, r *connectors.Record) ([]byte, error) {
	if c == nil || r.Value == nil {
		return r.Value, nil
	}
	return retry(ctx, func() ([]byte, error) { return c.Convert(r, r.Value) })
}

func retry[T any](ctx context.Context, read func() (T, error)) (T, error) {
	for {
		result, err := read()
		missing, isMissing := errors.AsType[connectors.Awaited](err)
		if !isMissing {
			return result, err
		}

		reason := "waiting for the schema registry"
		if err := missing.Await(ctx, func(what string) { reason = cmp.Or(what, reason) }); err != nil {
			return result, fmt.Errorf("%s: %w", reason, err)
		}
	}
}
