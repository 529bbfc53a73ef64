package tabletask

import (
	"context"
	"errors"
	"slices"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/internal/packed"
	"sluice.io/sluice/worker/internal/sinktask"
	"sluice.io/sluice/worker/silver"
)

// errNoRoom means that a version must be read from files, and that there is no room for it beside the changes collected
// before.
var errNoRoom = errors.New("no room to read another version")

// collect returns the changes of a version, from memory if possible and otherwise from its files. It waits for room, unless more is
// set, which means that there are other changes to merge first.
func (t *tableRun) collect(ctx context.Context, x *follower, version int64, more bool) ([]silver.Batch, int64, error) {
	if hot, ok := x.feed.Has(x.of.id, version); ok && !t.outdated(hot) {
		packs := hot.Packs
		if len(packs) > 0 && !t.hasTopic(packs[0].At(0).Template().Record.Topic) { // a version has one topic
			packs = nil
		}
		return batchesOf(x.path, version, packs), hot.Bytes, nil
	}
	files, began := int64(0), time.Now()
	defer func() { t.read += time.Since(began) }()
	read := bronze.ReadOptions{
		Topics:  t.hasTopic,
		Omitted: t.lacks.inAll,
		Admit: func(bytes int64) error {
			files = bytes
			return admitted(t.cold.Admit(ctx, bytes, more))
		},
		AdmitDecoded: func(bytes int64) error { return admitted(t.cold.Raise(ctx, bytes, more)) },
	}
	dec, err := t.decoder(x.firstTopic)
	if err != nil {
		return nil, 0, err
	}
	packer := t.newPacker()
	refused, err := bronze.PackVersion(ctx, x.table, version, dec, packer, bronze.PackOptions{
		ReadOptions: read,
		Slots:       t.u.Runner.ColdRoom.Decoding,
		NewDecoder:  func() (connectors.Decoder, error) { return t.u.Decoder(x.cfg) },
	})
	if err != nil {
		return nil, 0, err
	}
	if files > 0 { // a version that only records progress has none
		t.u.Runner.Statistics.Cold.Add(1)
	}
	if err := t.refused(ctx, refused); err != nil {
		return nil, 0, err
	}
	bytes := packer.Bytes()
	t.cold.Correct(files, bytes)
	return batchesOf(x.path, version, packer.Take()), bytes, nil
}

// admitted returns the error for an answer of a ColdShare.
func admitted(ok bool, err error) error {
	if err == nil && !ok {
		return errNoRoom
	}
	return err
}

// newPacker returns a Packer for changes that are read from bronze.
func (t *tableRun) newPacker() *packed.Packer {
	return &packed.Packer{Strip: true, Unpacked: t.mergesUnpacked()}
}

func (t *tableRun) mergesUnpacked() bool {
	return slices.ContainsFunc(t.u.Task.Topics, func(topic string) bool { return sinktask.MergesUnpacked(t.cfg.For(topic)) })
}

// batchesOf returns a batch for each pack of a version. Without packs it returns an empty batch, so that the progress moves.
func batchesOf(feed string, version int64, packs []*packed.Pack) []silver.Batch {
	if len(packs) == 0 {
		return []silver.Batch{{Feed: feed, Version: version}}
	}
	out := make([]silver.Batch, len(packs))
	for i, p := range packs {
		out[i] = silver.Batch{Feed: feed, Version: version, Pack: p}
	}
	return out
}
