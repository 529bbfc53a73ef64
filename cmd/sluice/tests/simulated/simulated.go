// Package simulated has what the tests share that run whole nodes in simulated time.
package simulated

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/demo/devbroker"
)

// PrepareKafka makes package kafka create its shared decompressor. That has a channel, which would otherwise belong to the first
// simulation that reads a record, and could not be used in the others.
func PrepareKafka(ctx context.Context) error {
	broker, err := devbroker.Open(devbroker.Options{})
	if err != nil {
		return err
	}
	defer broker.Close()

	client, err := kafka.Dial(ctx, kafka.Properties{"bootstrap.servers": broker.Addr()}, kafka.Options{})
	if err != nil {
		return err
	}
	defer client.Close()

	w, err := client.Writer(ctx, "first")
	if err != nil {
		return err
	}
	defer w.Close()

	if err := w.Open(ctx, "t", kafka.TopicSpec{Partitions: 1, Replicas: 1}); err != nil {
		return err
	}
	if err := errors.Join(w.Add(ctx, "t", connectors.Record{Value: make([]byte, 100)}), w.Flush(ctx)); err != nil {
		return err
	}
	return client.Scan(ctx, "t", 0, 0, 1, func([]connectors.Record) error { return nil })
}

// seedsPerRun is the number of seeds for each value of SLUICE_SEED.
const seedsPerRun = 100

// Seeds returns the seeds that SLUICE_SEEDS lists. Without it, each value of SLUICE_SEED selects seeds of its own. The default is the
// first few.
func Seeds(t *testing.T, few uint64) (seeds []uint64) {
	first, count := uint64(1), few
	if text := os.Getenv("SLUICE_SEEDS"); text != "" {
		if _, err := fmt.Sscanf(text, "%d,%d", &first, &count); err != nil {
			t.Fatalf("SLUICE_SEEDS must be FIRST,COUNT: %v", err)
		}
	} else if text := os.Getenv("SLUICE_SEED"); text != "" {
		run, err := strconv.ParseUint(text, 10, 64)
		if err != nil {
			t.Fatalf("SLUICE_SEED must be a number: %v", err)
		}
		first, count = run*seedsPerRun, seedsPerRun
	}

	for i := range count {
		seeds = append(seeds, first+i)
	}
	return seeds
}
