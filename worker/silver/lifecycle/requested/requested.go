// Package requested passes a snapshot that a sink has requested from Debezium on to the task of its silver table.
//
// Sluice's own sources mark a generation with headers. Debezium's records have none, so its generations begin at offsets instead.
package requested

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lake/lakejson"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/silver/table/mergestate"
)

// Snapshot says where the rows of a snapshot are. Its offsets are those of bronze. Fields are only added.
type Snapshot struct {
	Topic string `json:"topic"`
	// Database and Table are set if the rows come from MySQL, and all belong to this table, whichever one they name.
	Database string `json:"database,omitempty"`
	Table    string `json:"table,omitempty"`
	// From has the first offset of each partition, and Until the one after the last row. Until is nil while rows may still arrive.
	From  map[int32]int64 `json:"from"`
	Until map[int32]int64 `json:"until"`
	// CompletedMs is 0 unless all rows have arrived. It identifies the snapshot, and is later than the timestamps of earlier records.
	CompletedMs int64 `json:"completed_ms,omitempty"`
	Rows        int64 `json:"rows,omitempty"`
	// Refusal is why the table's task has kept the old table.
	Refusal string `json:"refusal,omitempty"`
}

// IsUsable reports whether a table may be replaced with the snapshot. s may be nil.
func (s *Snapshot) IsUsable() bool { return s != nil && s.CompletedMs != 0 && s.Refusal == "" }

// Is reports whether two complete snapshots are the same. s may be nil.
func (s *Snapshot) Is(other *Snapshot) bool { return s != nil && s.CompletedMs == other.CompletedMs }

// Supersedes reports whether a record precedes a complete snapshot. s may be nil.
//
// The timestamp protects new records if offsets start again, because both the topic and its bronze table were recreated.
func (s *Snapshot) Supersedes(r *connectors.Record) bool {
	return s != nil && r.Offset < s.From[r.Partition] && r.Topic == s.Topic && r.TimestampMs <= s.CompletedMs
}

// Spans reports whether a record is within the offsets of the snapshot. s may be nil.
func (s *Snapshot) Spans(r *connectors.Record) bool {
	if s == nil || r.Topic != s.Topic || r.Offset < s.From[r.Partition] {
		return false
	}
	return s.Until == nil || r.Offset < s.Until[r.Partition]
}

type stored struct {
	Version int `json:"version"`
	Snapshot
}

func (s *Snapshot) encode() []byte {
	text, _ := json.Marshal(stored{lakejson.RequestedSnapshot.Version, *s}) // Texts and numbers cannot fail.
	return text
}

// decode returns nil for a damaged or unknown format. The table then takes the snapshot like one that nobody has requested.
func decode(text []byte) *Snapshot {
	s, _ := lakejson.Decode[stored](lakejson.RequestedSnapshot, "", text) // This kind refuses nothing.
	if s == nil {
		return nil
	}
	return &s.Snapshot
}

func objectKey(table string) string { return table + "/" + lakeformat.Copy }

// Offer stores a snapshot for the silver table at a path. The table's task looks for a complete one when it starts.
func Offer(ctx context.Context, lake objstore.Bucket, table string, s *Snapshot) error {
	if err := lake.Put(ctx, objectKey(table), s.encode()); err != nil {
		return fmt.Errorf("record the snapshot of %s: %w", table, err)
	}
	return nil
}

// Offered returns the snapshot that is stored for a table, or nil.
func Offered(ctx context.Context, lake objstore.Bucket, table string) (*Snapshot, error) {
	text, err := lake.Get(ctx, objectKey(table))
	if errors.Is(err, objstore.ErrNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("check for a snapshot of %s: %w", table, err)
	}
	return decode(text), nil
}

// Finish deletes the offer, which tells the sink that the table has the snapshot.
func Finish(ctx context.Context, lake objstore.Bucket, table string) error {
	return lake.Delete(ctx, objectKey(table))
}

// originFinding is the finding with the snapshot from which a table is made. It is no notice.
const originFinding = "requested-snapshot"

// Origin returns the snapshot from which a table is made, or nil.
func Origin(l mergestate.Findings) *Snapshot {
	f, ok := l.Get(originFinding, "")
	if !ok {
		return nil
	}
	return decode([]byte(f.Text))
}

// SetOrigin makes a table ignore the records before a snapshot, and reports whether that is a change. s may be nil.
func SetOrigin(l *mergestate.Findings, s *Snapshot) bool {
	return s != nil && l.Put(mergestate.Finding{Kind: originFinding, Text: string(s.encode())})
}
