package controlplane

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/silver/table"
	"sluice.io/sluice/worker/sink/dryrun"
)

// Sample shows what a sink would make of the newest records of a topic.
type Sample struct {
	// Records is the number of records that were tried, Letters how many of them would be dead letters, and Reason why the first would.
	Records int    `json:"records"`
	Letters int    `json:"dead_letters"`
	Reason  string `json:"dead_letter_reason,omitempty"`
	// Record is the newest of them that has a value, without what was erased. It is nil if the sink hides or holds columns.
	Record *SampleRecord `json:"record"`
	// Table is the path of the silver table. Columns is empty if no record has become a row.
	Table   string         `json:"table,omitempty"`
	Key     []string       `json:"key,omitempty"`
	Columns []delta.Column `json:"columns,omitempty"`
	// Timestamps names the columns of text in which every value is a time, so that silver.columns.types can make them timestamps.
	Timestamps []string `json:"timestamps,omitempty"`
	// Preview has the rows, and the fate of each record.
	Preview samplePreview `json:"preview"`
}

type samplePreview struct {
	// Rows has a value for each of Sample.Columns as JSON text, which is cut off after maxValueLength characters.
	Rows  [][]string   `json:"rows"`
	Held  []string     `json:"held"`
	Fates []recordFate `json:"fates"`
}

type recordFate struct {
	Partition int32 `json:"partition"`
	Offset    int64 `json:"offset"`
	apitypes.ForecastOutcome
	Detail string `json:"detail,omitempty"`
}

const maxValueLength = 200

// SampleRecord is a record of a Sample.
type SampleRecord struct {
	Partition int32  `json:"partition"`
	Offset    int64  `json:"offset"`
	Key       []byte `json:"key"`
	Value     []byte `json:"value"`
}

// Sample takes the newest records of a topic through a sink, and shows their values. It writes nothing to Kafka or to the lake.
func (cs *Connectors) Sample(ctx context.Context, formats *cdc.Registry, cfg *config.Sink, topic string) (*Sample, error) {
	sampler, err := cs.newSampler(ctx, formats, cfg)
	if err != nil {
		return nil, err
	}

	found, err := sampler.client.Topics(ctx, topic)
	if err != nil {
		return nil, err
	}
	if len(found) == 0 {
		return nil, cluster.Errorf(cluster.ErrNotFound, "the broker has no topic %s", topic)
	}

	records, err := sampler.newestRecords(ctx, found[0])
	if err != nil {
		return nil, err
	}
	result, err := sampler.try(ctx, found[0], records)
	if err != nil {
		return nil, cluster.Errorf(cluster.ErrInvalid, "%w", err)
	}

	s := &Sample{Records: len(records), Table: cfg.SilverTable(topic)}
	var changes []connectors.Change
	for i, verdict := range result.Verdicts {
		s.addVerdict(&records[i], verdict)
		changes = append(changes, verdict.Changes...)
	}

	if result.Table != nil && result.Table.Snapshot != nil {
		if !layout.Of(cfg, topic).HasManyTables() { // The dry run may have split the topic.
			s.Table = result.Table.Path
		}
		if err := s.addTable(ctx, result.Table); err != nil {
			return nil, err
		}
	}

	s.Timestamps = textTimestamps(s.Columns, changes)
	return s, nil
}

// isoTimestamp matches the start of a date with a time in ISO 8601.
var isoTimestamp = regexp.MustCompile(`^\d{4}-\d\d-\d\d[Tt ]\d\d:\d\d`)

// textTimestamps returns Sample.Timestamps, with the names that the events have.
func textTimestamps(columns []delta.Column, changes []connectors.Change) (names []string) {
	for _, column := range columns {
		name := lakeformat.UnescapeColumn(column.Name)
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

func (s *Sample) addVerdict(original *connectors.Record, verdict dryrun.Verdict) {
	s.Preview.Fates = append(s.Preview.Fates, recordFate{original.Partition, original.Offset, verdict.ForecastOutcome, verdict.Detail})
	if r := verdict.Record; r != nil && r.Value != nil {
		s.Record = &SampleRecord{r.Partition, r.Offset, r.Key, r.Value}
	}
	if verdict.Fate == apitypes.FateDeadLetter {
		s.Letters++
		s.Reason = cmp.Or(s.Reason, verdict.Detail, "the records would "+verdict.Reason)
	}
}

// addTable adds the key, the columns and the first rows of a table, without its held columns.
func (s *Sample) addTable(ctx context.Context, t *dryrun.Table) (err error) {
	s.Table = t.Path
	s.Preview.Held = t.Held
	if text, ok := t.Snapshot.Property(table.PropKeys); ok {
		s.Key, err = table.DecodeKeys(text)
		if err != nil {
			return err
		}
	}

	isHeld := func(column delta.Column) bool { return slices.Contains(t.Held, lakeformat.UnescapeColumn(column.Name)) }
	s.Columns = slices.DeleteFunc(delta.Describe(t.Snapshot).Columns, isHeld)

	for batch, err := range rows.Scan(ctx, t.Snapshot, rows.Options{Parallel: 1}) {
		if err != nil {
			return err
		}

		for row := range min(int(batch.Record.NumRows()), sampleRecords-len(s.Preview.Rows)) {
			object, err := columnar.AppendCanonicalJSON(nil, batch.Record, t.Snapshot.Schema(), row)
			if err != nil {
				return err
			}
			if err := s.addRow(object); err != nil {
				return err
			}
		}
	}

	return nil
}

// addRow adds a row that is given as a JSON object. Its values stay text, since a browser would round large numbers.
func (s *Sample) addRow(object []byte) error {
	var members map[string]json.RawMessage
	if err := json.Unmarshal(object, &members); err != nil {
		return err
	}

	values := make([]string, len(s.Columns))
	for i, column := range s.Columns {
		whole := string(members[column.Name])
		values[i] = fmt.Sprintf("%.*s", maxValueLength, whole)
		if values[i] != whole {
			values[i] += "…"
		}
	}

	s.Preview.Rows = append(s.Preview.Rows, values)
	return nil
}

// tableLister is a connector that can list the tables of its database.
type tableLister interface {
	Tables(ctx context.Context) ([]capture.Entry, error)
}

// DatabaseTables returns the tables that a source selects in its database. The connector does not have to exist.
func (cs *Connectors) DatabaseTables(ctx context.Context, c cluster.Connector) ([]capture.Entry, error) {
	conn, err := able[tableLister](cs, c, "tables in a database")
	if err != nil {
		return nil, err
	}
	return conn.Tables(ctx)
}
