package readertest

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"strconv"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/cdc/formats"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/compact"
	"sluice.io/sluice/worker/silver/table/progress"
)

// events writes an appended table that is partitioned by day. The events are numbered from 1 to offset.
type events struct {
	*pipeline
	decoder connectors.Decoder
	now     time.Time
}

func newEvents(t *testing.T, lake objstore.Bucket, settings ...string) *events {
	p := &pipeline{t: t, lake: lake, settings: map[string]string{}}
	p.set("name=c", "topics=t", "lake.url=mem://lake", "connector.class="+config.LakehouseClass)
	p.set("cdc.format=append", "silver.partition.by=day(at)")
	p.set(settings...)

	format, err := formats.Default().New(config.AppendFormat, cdc.OptionsOf(p.config()))
	p.must(err)
	chain, err := p.config().Chain()
	p.must(err)
	return &events{pipeline: p, decoder: smt.Wrap(format, chain), now: time.Now()}
}

func (e *events) openAs(role silver.Role, writer string) *silver.Merger {
	merger, err := silver.Open(e.t.Context(), silver.Options{
		Bucket:      e.lake,
		Path:        silverPath,
		Connector:   "c",
		Config:      e.config(),
		Role:        role,
		Writer:      writer,
		Maintenance: compact.Options{Manual: role != silver.SoleWriter},
		Now:         func() time.Time { return e.now },
	})

	e.must(err)
	return merger
}

// next returns the changes of a new event. Under zstd, its random id and its url with a common prefix are compressed in different ways.
func (e *events) next(partition int32) []connectors.Change {
	e.offset++
	id := sha256.Sum256([]byte(strconv.FormatInt(e.offset, 10)))
	at := e.now.Format(time.RFC3339)
	value := fmt.Appendf(nil, `{"n":%d,"id":"%x","url":"https://example.org/items/%[1]d","at":%[3]q}`, e.offset, id, at)

	record := &connectors.Record{Topic: "t", Partition: partition, Offset: e.offset, TimestampMs: e.now.UnixMilli(), Value: value}
	changes, err := e.decoder.Decode(nil, record)
	e.must(err)
	return changes
}

// mergeFromBronze commits one event.
func (e *events) mergeFromBronze(merger *silver.Merger) {
	changes := e.next(0)
	_, err := merger.Merge(e.t.Context(), []silver.Batch{{ProgressKey: "bronze/t", Version: e.offset, Changes: changes}})
	e.must(err)
}

// appendWithoutBronze lets two writers take turns, and the owner compact their files. A last file stays as its writer has encoded it.
func (e *events) appendWithoutBronze() {
	e.set("bronze.enabled=false")
	maintainer := e.openAs(silver.Maintainer, "keeper")
	writers := []*silver.Merger{e.openAs(silver.Contributor, "a"), e.openAs(silver.Contributor, "b")}
	// The first commit changes the table's properties, so the rows that were encoded before it are read again.
	first := e.offset
	if err := e.appendChunk(writers[0], 0); errors.Is(err, silver.ErrOutdated) {
		e.offset = first
	} else {
		e.must(err)
	}

	for round := range 16 {
		e.must(e.appendChunk(writers[round%2], int32(round%2)))
	}

	_, err := maintainer.Refresh(e.t.Context())
	e.must(err)
	for isBusy := true; isBusy; {
		isBusy, err = maintainer.Maintain(e.t.Context())
		e.must(err)
	}
	if maintainer.Stats().Compactions == 0 {
		e.t.Error("the owner has not compacted the files of the writers")
	}

	e.must(e.appendChunk(writers[0], 0))
	for _, merger := range append(writers, maintainer) {
		e.must(merger.Close(e.t.Context()))
	}
}

// appendChunk encodes some events of a partition as its reader does, and commits them.
func (e *events) appendChunk(writer *silver.Merger, partition int32) error {
	ctx := e.t.Context()
	_, err := writer.Refresh(ctx)
	e.must(err)

	var rowEncoders []*silver.RowEncoder
	if layout := writer.Layout("t"); layout != nil {
		rowEncoders = append(rowEncoders, layout.NewRowEncoder(partition))
	}

	batch := silver.Batch{ProgressKey: progress.AppendedKey("t", partition)}
	for range 200 {
		changes := e.next(partition)
		needsMerge := true
		for _, encoder := range rowEncoders {
			needsMerge, err = encoder.Add(changes)
			e.must(err)
		}
		if needsMerge {
			batch.Changes = append(batch.Changes, changes...)
		}
	}

	batch.Version = e.offset + 1

	files, err := silver.Encode(ctx, rowEncoders)
	e.must(err)
	e.must(files.Upload(ctx))
	_, err = writer.Append(ctx, []silver.Batch{batch}, files)
	return err
}
