package delta

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/valyala/fastjson"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta/dv"
)

// Protocol describes what software must support to read and to write the table.
type Protocol struct {
	MinReaderVersion, MinWriterVersion int
	// ReaderFeatures are set exactly if MinReaderVersion is 3, and WriterFeatures if MinWriterVersion is 7.
	ReaderFeatures, WriterFeatures []string
}

// HasReaderFeature reports whether readers must know the feature by name.
func (p *Protocol) HasReaderFeature(name string) bool { return slices.Contains(p.ReaderFeatures, name) }

// HasWriterFeature reports whether writers must know the feature by name.
func (p *Protocol) HasWriterFeature(name string) bool { return slices.Contains(p.WriterFeatures, name) }

// Format is the file format of a table: always parquet.
type Format struct {
	Provider string
	Options  map[string]string
}

// Metadata describes the table. A new Metadata replaces the old one completely.
type Metadata struct {
	ID                string // a GUID, never changed
	Name, Description string // "": absent
	Format            Format
	SchemaString      string
	PartitionColumns  []string // logical names
	Configuration     map[string]string
	CreatedTime       int64 // ms since the epoch; 0: absent
}

// Clone returns a copy that can be changed.
func (m *Metadata) Clone() *Metadata {
	c := *m
	c.PartitionColumns = slices.Clone(m.PartitionColumns)
	c.Configuration = make(map[string]string, len(m.Configuration))
	maps.Copy(c.Configuration, m.Configuration)
	return &c
}

// parse parses the schema. If there is none, which the protocol forbids, the table has no columns, as in Spark. So its
// history and files can still be examined.
func (m *Metadata) parse() (schema.Schema, error) {
	if m.SchemaString == "" {
		return schema.Schema{}, nil
	}
	return schema.Parse(m.SchemaString)
}

// Add is a logical file of the table: a data file without the rows of its deletion vector. Snapshots share their Adds:
// copy one before changing it.
type Add struct {
	// Path is a URI relative to the table's folder (percent-encoded once), or absolute.
	Path             string
	PartitionValues  Partition
	Size             int64 // bytes
	ModificationTime int64 // ms since the epoch
	// DataChange is false if the commit only rearranged rows.
	DataChange bool
	// Stats is the JSON described in DESIGN.md, Statistics, or "".
	Stats                   string
	Tags                    map[string]string
	DeletionVector          *dv.Descriptor
	BaseRowID               *int64
	DefaultRowCommitVersion *int64
	ClusteringProvider      string
	// Written is what the writer of a new file guarantees. If it is nil, the commit examines the file in the store.
	// Snapshots never have it.
	Written *Written
}

// DVID returns the unique id of the deletion vector, or "". Path and DVID together identify a logical file.
func (a *Add) DVID() string {
	if a.DeletionVector == nil {
		return ""
	}
	return a.DeletionVector.UniqueID()
}

// NumRecords returns the number of rows in the Parquet file, including deleted ones, if the statistics have it.
func (a *Add) NumRecords() (int64, bool) { return statsNumRecords(a.Stats) }

// LiveRecords returns the number of rows that are not deleted.
func (a *Add) LiveRecords() (int64, bool) {
	n, ok := a.NumRecords()
	if ok && a.DeletionVector != nil {
		n -= a.DeletionVector.Cardinality
	}
	return n, ok
}

func statsNumRecords(stats string) (int64, bool) {
	if rest, ok := strings.CutPrefix(stats, `{"numRecords":`); ok { // nearly always the first member
		i := 0
		for i < len(rest) && rest[i] >= '0' && rest[i] <= '9' {
			i++
		}
		if i > 0 && i < len(rest) && (rest[i] == ',' || rest[i] == '}') {
			n, err := strconv.ParseInt(rest[:i], 10, 64)
			return n, err == nil
		}
	}

	if stats == "" {
		return 0, false
	}
	var p fastjson.Parser
	v, err := p.Parse(stats)
	if err != nil {
		return 0, false
	}

	n := v.Get("numRecords")
	if n == nil {
		return 0, false
	}
	i, err := n.Int64()
	return i, err == nil && i >= 0
}

// Remove removes a logical file from the table. As a tombstone it protects the file from vacuum for a while.
type Remove struct {
	Path                    string
	DeletionTimestamp       int64 // ms since the epoch; 0: absent
	DataChange              bool
	ExtendedFileMetadata    bool
	PartitionValues         Partition
	Size                    int64 // -1: absent
	Stats                   string
	Tags                    map[string]string
	DeletionVector          *dv.Descriptor
	BaseRowID               *int64
	DefaultRowCommitVersion *int64

	written int64 // modification time of the file in ms since the epoch, if a snapshot has seen the file; else 0
}

// DVID is the unique id of the deletion vector that the removed file had.
func (r *Remove) DVID() string {
	if r.DeletionVector == nil {
		return ""
	}
	return r.DeletionVector.UniqueID()
}

// AddCDC is a file of change rows (change data feed).
type AddCDC struct {
	Path            string
	PartitionValues Partition
	Size            int64
	Tags            map[string]string
}

// Txn is the progress of an application, which is stored in the table itself (D1).
type Txn struct {
	AppID       string
	Version     int64
	LastUpdated int64 // ms since the epoch; 0: absent
}

// DomainMetadata is a named configuration of a feature or a user.
type DomainMetadata struct {
	Domain, Configuration string
	Removed               bool
}

// CommitInfo says who made a commit and why. Only in-commit timestamps and TxnID have an effect.
type CommitInfo struct {
	// Timestamp is the writer's clock in ms.
	Timestamp int64
	Operation string
	// OperationParameters appear in DESCRIBE HISTORY. The values are strings, in which Spark stores JSON.
	OperationParameters map[string]string
	// OperationMetrics are numbers as strings, like in Spark.
	OperationMetrics  map[string]string
	ReadVersion       *int64
	IsolationLevel    string
	IsBlindAppend     *bool
	EngineInfo        string
	TxnID             string
	UserMetadata      string
	Tags              map[string]string
	InCommitTimestamp *int64
}

// CheckpointMetadata is the first action of a V2 checkpoint.
type CheckpointMetadata struct {
	Version int64
	Tags    map[string]string
}

// Sidecar refers to a file of a V2 checkpoint.
type Sidecar struct {
	Path                          string
	SizeInBytes, ModificationTime int64
	Tags                          map[string]string
}

// Actions are the actions of a commit or of a checkpoint file.
type Actions struct {
	CommitInfo *CommitInfo
	Protocol   *Protocol
	Metadata   *Metadata
	Txns       []*Txn
	Adds       []*Add
	Removes    []*Remove
	CDC        []*AddCDC
	Domains    []*DomainMetadata

	// Checkpoint and Sidecars occur only in V2 checkpoints.
	Checkpoint *CheckpointMetadata
	Sidecars   []*Sidecar

	// sum is the checksum of a commit's bytes (sumOf). It is 0 if the actions are not one complete commit.
	sum uint64
}

// CommitEntry is a commit of the log.
type CommitEntry struct {
	Version int64
	// Timestamp is the in-commit timestamp if there is one, else the time of the file in a listing, else the writer's
	// clock.
	Timestamp time.Time
	*Actions
}

func timeOfMs(ms int64) time.Time { return time.UnixMilli(ms).UTC() }
