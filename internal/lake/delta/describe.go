package delta

import "time"

// Column is a column of a table, for people.
type Column struct {
	Name     string `json:"name"`
	Type     string `json:"type"`
	Nullable bool   `json:"nullable"`
}

// Description describes a version of a table.
type Description struct {
	URL              string            `json:"url"`
	ID               string            `json:"id"`
	Name             string            `json:"name,omitempty"`
	Version          int64             `json:"version"`
	Committed        time.Time         `json:"committed"`
	Rows             int64             `json:"rows"`
	RowsExact        bool              `json:"rows_exact"`
	Files            int               `json:"files"`
	Bytes            int64             `json:"bytes"`
	DeletionVectors  int64             `json:"deletion_vectors"`
	Tombstones       int               `json:"tombstones"`
	MinReader        int               `json:"min_reader_version"`
	MinWriter        int               `json:"min_writer_version"`
	ReaderFeatures   []string          `json:"reader_features"`
	WriterFeatures   []string          `json:"writer_features"`
	PartitionColumns []string          `json:"partition_columns"`
	Configuration    map[string]string `json:"configuration"`
	Columns          []Column          `json:"columns"`
	Progress         map[string]int64  `json:"progress,omitempty"` // of writers; set by the caller
}

// Describe returns the description of a snapshot, without the progress of writers.
func Describe(s *Snapshot) Description {
	rows, exact := s.NumRecords()
	d := Description{
		URL:              s.Table().URL(),
		ID:               s.Metadata.ID,
		Name:             s.Metadata.Name,
		Version:          s.Version,
		Committed:        s.Timestamp,
		Rows:             rows,
		RowsExact:        exact,
		Files:            s.NumFiles(),
		Bytes:            s.SizeBytes(),
		DeletionVectors:  s.NumDeletionVectors(),
		Tombstones:       s.NumTombstones(),
		MinReader:        s.Protocol.MinReaderVersion,
		MinWriter:        s.Protocol.MinWriterVersion,
		ReaderFeatures:   s.Protocol.ReaderFeatures,
		WriterFeatures:   s.Protocol.WriterFeatures,
		PartitionColumns: s.Metadata.PartitionColumns,
		Configuration:    s.Metadata.Configuration,
	}

	for _, f := range s.Schema().Fields {
		d.Columns = append(d.Columns, Column{f.Name, f.Type.String(), f.Nullable})
	}
	return d
}

// CommitLine is an entry of a table's history in readable form.
type CommitLine struct {
	Version    int64             `json:"version"`
	Committed  time.Time         `json:"committed"`
	Operation  string            `json:"operation"`
	Parameters map[string]string `json:"parameters,omitempty"`
	Metrics    map[string]string `json:"metrics,omitempty"`
	Engine     string            `json:"engine,omitempty"`
	Added      int               `json:"files_added"`
	Removed    int               `json:"files_removed"`
	Rows       int64             `json:"rows_added"`
	Progress   map[string]int64  `json:"progress,omitempty"`
}

// Line returns the entry in readable form.
func (c HistoryEntry) Line() CommitLine {
	r := CommitLine{Version: c.Version, Committed: c.Timestamp, Added: c.Adds, Removed: c.Removes, Rows: c.Rows}
	if i := c.Info; i != nil {
		r.Operation = i.Operation
		r.Parameters = i.OperationParameters
		r.Metrics = i.OperationMetrics
		r.Engine = i.EngineInfo
	}

	for _, x := range c.Txns {
		if r.Progress == nil {
			r.Progress = map[string]int64{}
		}
		r.Progress[x.AppID] = x.Version
	}
	return r
}
