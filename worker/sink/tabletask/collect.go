package tabletask

import (
	"context"
	"errors"
	"slices"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/packed"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/sink/sinktask"
)

// The changes of a version of bronze come from the first of three places that has them:
//
//  1. The change cache, if this node has appended the version and still caches its decoded changes.
//  2. The versions that were prefetched from their files during the previous merge.
//  3. The Parquet files of the version, whose records are then decoded again.
//
// All three give the same changes (D7). They arrive in packs, which are a compact form of changes in memory.

// errNoMemory means that a version must be decoded from its files, and that there is no memory for it beside the changes that the step
// has read before.
var errNoMemory = errors.New("no room to read another version")

// readVersion returns the changes of a version and their size. If it must decode them, it waits for memory. A caller that holdsMemory must
// not wait, and gets errNoMemory instead. The versions up to last may be downloaded together with this one.
func (run *tableRun) readVersion(ctx context.Context, input *bronzeInput, version, last int64,
	holdsMemory bool) ([]silver.Batch, int64, error) {
	cached, isCached := input.cache.Cached(input.identity.id, version)
	if isCached && !run.containsErasedRows(cached) && !run.decodesMasked() {
		return batchesOf(input.path, version, run.ownPacks(cached.Packs)), cached.Bytes, nil
	}

	began := time.Now()
	defer func() { run.readTime.Add(int64(time.Since(began))) }()

	id := versionID{input.table, version}
	decoded, isPrefetched := run.prefetched[id]
	if !isPrefetched {
		decoder, err := run.decoder(input.firstTopic)
		if err != nil {
			return nil, 0, err
		}

		if version < last {
			run.download(ctx, input, version, last, run.decodeBudget()-run.decodedBytes, &run.decodeMemory)
		}

		decoded, err = run.decodeVersion(ctx, id, input.cfg, decoder, &run.decodeMemory, holdsMemory)
		if errors.Is(err, errNoMemory) && !holdsMemory && run.downloads.bytes() > 0 { // It may wait once it has given up the files (D9).
			run.downloads.keepFrom(versionID{}, &run.decodeMemory)
			decoded, err = run.decodeVersion(ctx, id, input.cfg, decoder, &run.decodeMemory, false)
		}
		if err != nil {
			return nil, 0, err
		}
	}

	if decoded.fileBytes > 0 { // a version that only records progress has no files
		run.env.Runner.Statistics.Cold.Add(1)
	}
	// Omitted records are dead letters already, and a rebuild reports their number. Refused ones were just rejected by a transform.
	run.missingRecords.countForAll(decoded.omitted)
	if err := run.storeRefused(ctx, decoded.refused); err != nil {
		return nil, 0, err
	}

	run.decodedBytes += decoded.bytes
	return batchesOf(input.path, version, decoded.packs), decoded.bytes, nil
}

// ownPacks returns the packs of a version, or nil if they are for another task. Topics with different silver tables can share a bronze
// table, but each of its versions has the records of one topic.
func (run *tableRun) ownPacks(packs []*packed.Pack) []*packed.Pack {
	if len(packs) == 0 {
		return nil
	}

	topic := packs[0].At(0).Template().Record.Topic
	if !run.hasTopic(topic) {
		return nil
	}
	return packs
}

// decodeVersion decodes the files of a version, and charges the result to memory. It may run during a merge, which it does not affect.
//
// The size of the changes is known only afterwards. The reservation therefore starts as an estimate from the size of the files, is raised
// if their metadata shows that they are larger, and is corrected at the end.
func (run *tableRun) decodeVersion(ctx context.Context, id versionID, cfg *config.Sink, decoder connectors.Decoder,
	memory *sinktask.ColdShare, holdsMemory bool) (decodedVersion, error) {
	var decoded decodedVersion
	var reserved int64 // for files that are downloaded already
	options := bronze.PackOptions{
		Topics:  run.hasTopic,
		Omitted: func(records int) { decoded.omitted += records },
		Admit: func(fileBytes int64) error {
			decoded.fileBytes = fileBytes
			return reservationError(memory.Admit(ctx, fileBytes, holdsMemory))
		},
		AdmitDecoded: func(bytes int64) error { return reservationError(memory.Raise(ctx, bytes-reserved, holdsMemory)) },
		Slots:        run.env.Runner.Pools.BronzeReads.Decoding,
		NewDecoder:   func() (connectors.Decoder, error) { return run.env.Decoder(cfg) },
	}

	if files := run.downloads[id]; files != nil {
		options.Downloaded = &files.VersionFiles
		reserved = files.reserved
	}

	packer := run.newPacker()
	refused, err := bronze.PackVersion(ctx, id.table, id.version, decoder, packer, options)
	if err != nil {
		return decodedVersion{}, err
	}

	decoded.refused = refused
	decoded.bytes = packer.Bytes()
	decoded.packs = packer.Take()
	memory.Correct(decoded.fileBytes, decoded.bytes)
	run.downloads.drop(id, memory)
	return decoded, nil
}

// reservationError converts the answer to a request for memory into an error.
func reservationError(granted bool, err error) error {
	if err != nil {
		return err
	}
	if !granted {
		return errNoMemory
	}
	return nil
}

// newPacker returns a Packer for changes that are read from bronze.
func (run *tableRun) newPacker() *packed.Packer {
	// Strip saves memory by leaving out the parts of records that bronze has in its columns.
	return &packed.Packer{Strip: true, Unpacked: run.mergesUnpacked()}
}

// mergesUnpacked reports whether the settings of a topic make a merge unpack all its changes, which then take more memory.
func (run *tableRun) mergesUnpacked() bool {
	return slices.ContainsFunc(run.env.Task.Topics, func(topic string) bool { return sinktask.MergesUnpacked(run.cfg.For(topic)) })
}

// batchesOf returns a batch for each pack of a version. Without packs it returns one empty batch, so that the progress moves nevertheless.
// progressKey is the name under which silver stores that progress, which is usually the path of the bronze table.
func batchesOf(progressKey string, version int64, packs []*packed.Pack) []silver.Batch {
	if len(packs) == 0 {
		return []silver.Batch{{ProgressKey: progressKey, Version: version}}
	}

	batches := make([]silver.Batch, len(packs))
	for i, pack := range packs {
		batches[i] = silver.Batch{ProgressKey: progressKey, Version: version, Pack: pack}
	}
	return batches
}
