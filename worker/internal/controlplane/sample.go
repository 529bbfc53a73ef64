package controlplane

import (
	"context"
	"errors"
	"maps"
	"regexp"
	"slices"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/delta"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/connectors/store/mem"
	"sluice.io/sluice/internal/capture"
	"sluice.io/sluice/internal/ownership"
	"sluice.io/sluice/worker/internal/class/sink"
	"sluice.io/sluice/worker/internal/sink/layout"
	"sluice.io/sluice/worker/internal/source/pipe"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/table"
)

// Sample shows what a sink would make of the newest records of a topic.
type Sample struct {
	// Records is the number of records that were tried, Letters how many of them would be dead letters, and Reason why the first would.
	Records int    `json:"records"`
	Letters int    `json:"dead_letters"`
	Reason  string `json:"dead_letter_reason,omitempty"`
	// Record is the newest of them that has a value, or nil.
	Record *SampleRecord `json:"record"`
	// Table is the path of the silver table. Columns is empty if no record has become a row.
	Table   string         `json:"table,omitempty"`
	Key     []string       `json:"key,omitempty"`
	Columns []delta.Column `json:"columns,omitempty"`
	// Timestamps names the columns of text in which every value is a time, so that silver.columns.types can make them timestamps.
	Timestamps []string `json:"timestamps,omitempty"`
}

// SampleRecord is a record of a Sample.
type SampleRecord struct {
	Partition int32  `json:"partition"`
	Offset    int64  `json:"offset"`
	Key       []byte `json:"key"`
	Value     []byte `json:"value"`
}

// A sample has at most sampleRecords records, and waits at most sampleWait for those of a partition.
const sampleRecords, sampleWait = 20, 5 * time.Second

// Sample merges the newest records of a topic into a table in memory. It writes nothing to Kafka or to the lake.
func (cs *Connectors) Sample(ctx context.Context, formats *cdc.Registry, cfg *config.Sink, topic string) (*Sample, error) {
	client, err := cs.Kafka(ctx, cfg.ConsumerOverride)
	if err != nil {
		return nil, err
	}

	records, err := newestRecords(ctx, client, topic)
	if errors.Is(err, kafka.ErrDirect) {
		records, err = cs.newestInBronze(ctx, formats, pipe.Of(client).Sinks(), topic)
	}
	if errors.Is(err, kafka.ErrUnknownTopic) {
		return nil, ownership.Errorf(ownership.ErrNotFound, "the broker has no topic %s", topic)
	}
	if err != nil {
		return nil, err
	}

	cfg = cfg.For(topic)
	dec, err := sink.Decoder(formats, cfg)
	if err != nil {
		return nil, ownership.Errorf(ownership.ErrInvalid, "%w", err)
	}

	s := &Sample{Records: len(records)}
	var changes []connectors.Change
	for i := range records {
		r := &records[i]
		if r.Value != nil {
			s.Record = &SampleRecord{r.Partition, r.Offset, r.Key, r.Value}
		}

		more, err := dec.Decode(nil, r)
		if poison, ok := connectors.IsPoison(err); ok {
			s.refuse(poison.Letter(r, cfg.Name))
		} else if err != nil {
			return nil, ownership.Errorf(ownership.ErrInvalid, "the record %s cannot be read: %w", r.EventID(), err)
		} else {
			changes = append(changes, more...)
		}
	}

	if !cfg.SilverEnabled {
		return s, nil
	}
	s.Table = cfg.SilverTable(topic)

	if sampled := layout.Of(cfg, topic); sampled.HasManyTables() { // show the table of the last change
		changes = slices.DeleteFunc(changes, func(c connectors.Change) bool { return c.Source == nil || c.After.IsZero() })
		if len(changes) > 0 {
			s.Table = sampled.TableOf(&changes[len(changes)-1])
			changes = slices.DeleteFunc(changes, func(c connectors.Change) bool { return sampled.TableOf(&c) != s.Table })
		}
	}

	if err := s.merge(ctx, cfg, changes); err != nil {
		return nil, ownership.Errorf(ownership.ErrInvalid, "%w", err)
	}
	s.Timestamps = textTimestamps(s.Columns, changes)
	return s, nil
}

// isoTimestamp matches the start of a date with a time in ISO 8601.
var isoTimestamp = regexp.MustCompile(`^\d{4}-\d\d-\d\d[Tt ]\d\d:\d\d`)

// textTimestamps returns Sample.Timestamps, with the names that the events have.
func textTimestamps(columns []delta.Column, changes []connectors.Change) (names []string) {
	for _, column := range columns {
		name := evolve.UnescapeName(column.Name)
		times, others := 0, 0
		for i := range changes {
			v := changes[i].After.Get(name)
			if _, isTime := smt.TimeOf(v); isTime && isoTimestamp.MatchString(v.Str) {
				times++
			} else if v.State == connectors.Present {
				others++
			}
		}

		if times > 0 && others == 0 {
			names = append(names, name)
		}
	}

	return names
}

func (s *Sample) refuse(letters ...connectors.DeadLetter) {
	if s.Letters == 0 && len(letters) > 0 {
		s.Reason = letters[0].Reason
	}
	s.Letters += len(letters)
}

// merge sets the columns and the key from a table that has the changes.
func (s *Sample) merge(ctx context.Context, cfg *config.Sink, changes []connectors.Change) error {
	if len(changes) == 0 {
		return nil
	}

	lake := mem.New("sample")
	m, err := silver.Open(ctx, silver.Options{
		Bucket:      lake,
		Path:        s.Table,
		Connector:   cfg.Name,
		Config:      cfg,
		DeadLetters: func(_ context.Context, letters []connectors.DeadLetter) error { s.refuse(letters...); return nil },
	})
	if err != nil {
		return err
	}

	_, err = m.Merge(ctx, []silver.Batch{{Feed: "sample", Changes: changes}})
	if err = errors.Join(err, m.Close(ctx)); err != nil {
		return err
	}

	t, err := delta.Open(ctx, lake, s.Table)
	if errors.Is(err, delta.ErrNotTable) {
		return nil // no change has become a row
	}
	if err != nil {
		return err
	}

	s.Columns = delta.Describe(t.Cached()).Columns
	if text, ok := t.Cached().Property(table.PropKeys); ok {
		s.Key, err = table.DecodeKeys(text)
	}
	return err
}

// newestRecords returns the last records of the first partition that has some.
func newestRecords(ctx context.Context, client *kafka.Client, topic string) (records []connectors.Record, err error) {
	all, err := client.AllOffsets(ctx, topic)
	if err != nil {
		return nil, err
	}

	for _, p := range slices.Sorted(maps.Keys(all)) {
		limited, cancel := context.WithTimeout(ctx, sampleWait)
		err = client.Scan(limited, topic, p, max(all[p].Start, all[p].End-sampleRecords), all[p].End, func(more []connectors.Record) error {
			records = append(records, more...)
			return nil
		})

		cancel()
		if len(records) > 0 {
			return records, nil // the rest may belong to an open transaction
		}
		if err != nil {
			return nil, err
		}
	}

	return nil, nil
}

// tableLister is a connector that can list the tables of its database.
type tableLister interface {
	Tables(ctx context.Context) ([]capture.Entry, error)
}

// DatabaseTables returns the tables that a source selects in its database. The connector does not have to exist.
func (cs *Connectors) DatabaseTables(ctx context.Context, c ownership.Connector) ([]capture.Entry, error) {
	conn, err := able[tableLister](cs, c, "tables in a database")
	if err != nil {
		return nil, err
	}
	return conn.Tables(ctx)
}
