package partitiontask

import (
	"context"
	"errors"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/cdc/generic"
	"sluice.io/sluice/connectors/cdc/outbox"
)

// A new sink often finds that Kafka has deleted the start of a topic. If the topic is the change log of a database, rows are then missing,
// and a snapshot brings them. If it has an application's events, the sink has lost nothing, and no snapshot exists.

// appendFormat is the value of cdc.format that makes each record a row.
const appendFormat = "append"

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
	case appendFormat, outbox.Name:
		return eventStream
	case cdc.AutoName, generic.Name:
		return unknownKind
	}
	return changeLog
}

// isChangeLog reports whether the first records of a partition are changes of a database's rows.
func (p *pump) isChangeLog(ctx context.Context, records []connectors.Record) (bool, error) {
	dec, err := p.u.Decoder(p.cfg)
	if err != nil {
		return false, err
	}
	for i := range min(len(records), sampleRecords) {
		if changed, err := isChangeOfRow(ctx, dec, records[i].Clone()); changed || err != nil {
			return changed, err
		}
	}
	return false, nil
}

// isChangeOfRow reports whether a record is a change of a database's row. One that cannot be read may be.
func isChangeOfRow(ctx context.Context, dec connectors.Decoder, rec *connectors.Record) (bool, error) {
	rec.JoinValue()
	found := cdc.Detect(rec)
	if found.Format != "" {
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
		fromDatabase := c.Source != nil && c.Source.DB != "" || c.Snapshot.InitialSnapshot()
		return fromDatabase || c.Op == connectors.Delete || !c.Before.IsZero(), nil
	}
}
