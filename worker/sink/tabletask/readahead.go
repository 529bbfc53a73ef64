package tabletask

import (
	"context"
	"slices"
	"sync/atomic"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/sys/guard"
	"sluice.io/sluice/worker/packed"
	"sluice.io/sluice/worker/sink/sinktask"
)

// While a task is behind, this file overlaps reading and merging: as one step merges versions 10 to 14, a goroutine already decodes 15 and
// the following ones.

// decodedVersion is a version of bronze that was read from its files.
type decodedVersion struct {
	packs     []*packed.Pack
	bytes     int64 // of the packs
	fileBytes int64 // the size of its files
	refused   []connectors.DeadLetter
	omitted   int // records that are dead letters already
}

// versionID names a version of a bronze table.
type versionID struct {
	table   *delta.Table
	version int64
}

// prefetch is what a goroutine has read from bronze during a merge. Only the next step uses it. Reading has no effects and reports no
// errors, because that step reads whatever is missing.
type prefetch struct {
	versions map[versionID]decodedVersion
	memory   sinktask.ColdShare
}

// decodeBudget returns how many bytes of changes a step reads from files. The node's room for those is as large as the budget of one merge,
// so a step that is followed by reading ahead leaves half of it free.
func (run *tableRun) decodeBudget() int64 {
	if run.mayPrefetch() {
		return run.mergeBudget / 2
	}
	return run.mergeBudget
}

// mayPrefetch is false if the barrier coordinator decides where a step ends, or if personal data may be erased between two steps. The
// barrier coordinator makes the tables of a sink with transactions.source advance together in rounds.
func (run *tableRun) mayPrefetch() bool { return run.rounds == nil && run.personalKeys == nil }

// mergeAndPrefetch calls merge, and meanwhile reads the versions that follow those of the step. It returns nil if there are none, or if
// merge fails. It never waits for memory, since the task holds some (D9).
func (run *tableRun) mergeAndPrefetch(ctx context.Context, merge func() error) (kept *prefetch, err error) {
	i := slices.IndexFunc(run.inputs, (*bronzeInput).stepEndsEarly)
	if i < 0 || !run.mayPrefetch() {
		return nil, merge()
	}

	input := run.inputs[i]
	table, cache, id, cfg := input.table, input.cache, input.identity.id, input.cfg
	first, last := input.readUpTo+1, input.newest

	// The goroutine gets its own share of the node's memory for decoding, which the next step takes over.
	ahead := &prefetch{versions: map[versionID]decodedVersion{}, memory: run.decodeMemory.Sibling()}
	run.downloads.keepFrom(versionID{table, first}, &run.decodeMemory)
	run.decodeMemory.Pass(run.downloads.bytes(), &ahead.memory)

	var merged atomic.Bool
	ctx, cancel := context.WithCancel(ctx)
	reader := guard.New()
	defer func() { // also if merge panics, since the room belongs to the node
		cancel()
		_ = reader.Wait()
		if kept == nil {
			ahead.memory.Release()
		}
	}()

	reader.Go(func() error {
		var dec connectors.Decoder // the run's decoders may be in use
		for v, bytes := first, int64(0); v <= last && bytes < run.decodeBudget(); v++ {
			if v > first && merged.Load() {
				return nil
			}
			if cached, isCached := cache.Cached(id, v); isCached {
				bytes += cached.Bytes
				continue
			}

			run.download(ctx, input, v, last, run.decodeBudget()-bytes, &ahead.memory)

			var err error
			if dec == nil {
				dec, err = run.env.Decoder(cfg)
			}
			if err != nil {
				return err
			}

			decoded, err := run.decodeVersion(ctx, versionID{table, v}, cfg, dec, &ahead.memory, true)
			if err != nil {
				return err
			}
			ahead.versions[versionID{table, v}] = decoded
			bytes += decoded.bytes
		}

		return nil
	})

	err = merge()
	if err != nil {
		cancel()
	}

	merged.Store(true)
	_ = reader.Wait() // for the version that it is reading
	if err != nil {
		return nil, err
	}
	if len(ahead.versions)+len(run.downloads) == 0 {
		return nil, nil
	}
	return ahead, nil
}

// stepEndsEarly reports whether the current step takes some versions of the input's table, and leaves others.
func (input *bronzeInput) stepEndsEarly() bool {
	return !input.readsBacklog() && input.Merged.Load() < input.readUpTo && input.readUpTo < input.newest
}

// releaseStepMemory frees the memory of a step, and keeps what was read ahead for the next one. ahead may be nil.
func (run *tableRun) releaseStepMemory(ahead *prefetch) {
	run.decodeMemory.Release()
	run.prefetched, run.decodedBytes = nil, 0
	if ahead != nil {
		run.prefetched, run.decodeMemory = ahead.versions, ahead.memory
	} else {
		clear(run.downloads)
	}
}
