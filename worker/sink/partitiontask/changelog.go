package partitiontask

import (
	"context"
	"errors"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/cdc/generic"
	"sluice.io/sluice/connectors/cdc/outbox"
	"sluice.io/sluice/connectors/config"
)

// A new sink often finds that Kafka has deleted the start of a topic. If the topic is the change log of a database, rows are then missing,
// and a snapshot brings them. If it has an application's events, the sink has lost nothing, and no snapshot exists.

// sampleRecords is the number of records that decide whether a topic is a change log.
const sampleRecords = 16

// topicKind says what the records of a topic are.
type topicKind int

const (
	unknownKind topicKind = iota // only its records can tell
	changeLog
	eventStream
)

// kindOfFormat returns what a value of cdc.format says about a topic.
func kindOfFormat(format string) topicKind {
	switch format {
	case config.AppendFormat, outbox.Name:
		return eventStream
	case cdc.AutoName, generic.Name:
		return unknownKind
	}
	return changeLog
}

// sampleTimeout limits the wait for the records of another partition, which may have nothing but an open transaction.
const sampleTimeout = 10 * time.Second

// kindOfTopic returns the kind of the reader's topic, or unknownKind if the first records of its partition are to decide.
func (p *partitionReader) kindOfTopic(ctx context.Context) (topicKind, error) {
	if kind := kindOfFormat(p.cfg.Format); kind != unknownKind {
		return kind, nil
	}
	log, err := p.client.Offsets(ctx, p.topic.Name, p.partition)
	if err != nil || log[p.partition].Start < log[p.partition].End {
		return unknownKind, err
	}

	// The partition may never get another record.
	var all []int32
	for id := range p.topic.Partitions {
		all = append(all, id)
	}
	logs, err := p.client.Offsets(ctx, p.topic.Name, all...)
	if err != nil {
		return unknownKind, err
	}

	for _, id := range all {
		if logs[id].Start < logs[id].End {
			return p.kindOfPartition(ctx, id, logs[id].Start)
		}
	}

	if p.cfg.Format == cdc.AutoName && len(p.cfg.SilverKeys) == 0 { // nothing suggests that the records will be plain
		return changeLog, nil
	}
	return unknownKind, nil
}

// kindOfPartition returns what the records of a partition from an offset on say about the topic.
func (p *partitionReader) kindOfPartition(ctx context.Context, id int32, from int64) (topicKind, error) {
	limited, cancel := context.WithTimeout(ctx, sampleTimeout)
	defer cancel()
	reader := p.client.Read(p.topic.Name, id, from, p.topic.ID)
	defer reader.Close()

	for {
		batch, err := reader.Next(limited)
		if err != nil { // the reader of that partition reports it
			return unknownKind, ctx.Err()
		}
		if len(batch.Records) == 0 {
			batch.Release()
			continue
		}

		isLog, err := p.isChangeLog(ctx, batch.Records)
		batch.Release()
		if isLog {
			return changeLog, err
		}
		return eventStream, err
	}
}

// isChangeLog reports whether the first records of a partition are changes of a database's rows.
func (p *partitionReader) isChangeLog(ctx context.Context, records []connectors.Record) (bool, error) {
	dec, err := p.env.Decoder(p.cfg)
	if err != nil {
		return false, err
	}
	for i := range min(len(records), sampleRecords) {
		if changed, err := p.isChangeOfRow(ctx, dec, records[i].Clone()); changed || err != nil {
			return changed, err
		}
	}

	return false, nil
}

// isChangeOfRow reports whether a record is a change of a database's row. One that cannot be read may be.
func (p *partitionReader) isChangeOfRow(ctx context.Context, dec connectors.Decoder, rec *connectors.Record) (bool, error) {
	rec.JoinValue()
	found := cdc.Detect(rec)
	if p.cfg.Format == cdc.AutoName && found.Format != "" {
		return kindOfFormat(found.Format) == changeLog, nil
	}

	for {
		changes, err := dec.Decode(nil, rec)
		if missing, ok := errors.AsType[connectors.Awaited](err); ok {
			if err := missing.Await(ctx, func(string) {}); err != nil {
				return false, err
			}
			continue
		}

		if err != nil || len(changes) == 0 {
			isPlainJSON := found.Encoding == "json" || found.Encoding == "json-schema"
			return err != nil && !isPlainJSON, nil
		}
		c := &changes[0]
		fromDatabase := (c.Source != nil && c.Source.DB != "") || c.Position != "" || c.Snapshot.InitialSnapshot()
		return fromDatabase || c.Op == connectors.Delete || !c.Before.IsZero(), nil
	}
}
