package export

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"time"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lakeformat"
)

// metadata is the metadata file of an Iceberg table. It has one partition spec, which all its snapshots share.
type metadata struct {
	FormatVersion   int               `json:"format-version"`
	UUID            string            `json:"table-uuid"`
	Location        string            `json:"location"`
	LastSequence    int64             `json:"last-sequence-number"`
	LastUpdatedMs   int64             `json:"last-updated-ms"`
	LastColumnID    int               `json:"last-column-id"`
	SchemaID        int               `json:"current-schema-id"`
	Schemas         []tableSchema     `json:"schemas"` // the current one is first, where 43d0d747 looks for it
	SpecID          int               `json:"default-spec-id"`
	Specs           [1]partitionSpec  `json:"partition-specs"`
	LastPartitionID int               `json:"last-partition-id"`
	SortOrderID     int               `json:"default-sort-order-id"`
	SortOrders      []sortOrder       `json:"sort-orders"`
	Properties      map[string]string `json:"properties"`
	SnapshotID      int64             `json:"current-snapshot-id"`
	Refs            object            `json:"refs"`
	Snapshots       []snapshot        `json:"snapshots"` // the current one is last
	SnapshotLog     []logEntry        `json:"snapshot-log"`
	MetadataLog     []object          `json:"metadata-log"`
}

type tableSchema struct {
	Type   string          `json:"type"`
	ID     int             `json:"schema-id"`
	Fields json.RawMessage `json:"fields"`
}

type partitionSpec struct {
	ID     int             `json:"spec-id"`
	Fields json.RawMessage `json:"fields"`
}

type partitionField struct {
	Name      string `json:"name"`
	Transform string `json:"transform"`
	SourceID  int    `json:"source-id"`
	ID        int    `json:"field-id"`

	column *schema.Field
}

type snapshot struct {
	ID           int64             `json:"snapshot-id"`
	ParentID     int64             `json:"parent-snapshot-id,omitempty"`
	Sequence     int64             `json:"sequence-number"`
	TimestampMs  int64             `json:"timestamp-ms"`
	ManifestList string            `json:"manifest-list"`
	SchemaID     int               `json:"schema-id"`
	Summary      map[string]string `json:"summary"`
	// In format version 3, the snapshot has given IDs to AddedRows rows, beginning with FirstRowID.
	FirstRowID *int64 `json:"first-row-id,omitempty"`
	AddedRows  *int64 `json:"added-rows,omitempty"`
}

// logEntry says from which time on a snapshot was current. Readers use the log for time travel.
type logEntry struct {
	ID          int64 `json:"snapshot-id"`
	TimestampMs int64 `json:"timestamp-ms"`
}

const (
	// formatKey is the entry of a summary with the version of the export. Version 1 has no such entry, and is dated a minute early.
	formatKey      = lakeformat.SummaryFormat
	format         = "2"
	nameMappingKey = "schema.name-mapping.default"
	gcKey          = "gc.enabled"
	// versionKey is the entry of a summary with the version of the Delta table.
	versionKey = "delta.version"
	// readAtKey is the entry of a summary with the time just before the Delta snapshot was read, in milliseconds.
	readAtKey = lakeformat.SummaryReadAt
	// wholeKey is the entry of a summary that is true if a state named the version.
	wholeKey = lakeformat.SummaryWhole

	firstPartitionID = 1000
)

// version returns the version of the Delta table that the snapshot shows.
func (s *snapshot) version() int64 { return s.Sequence - 1 }

func (s *snapshot) whole() bool { return s.Summary[wholeKey] == "true" }

func (s *snapshot) readAt() time.Time {
	ms, _ := strconv.ParseInt(s.Summary[readAtKey], 10, 64) // without it the snapshot is old
	return time.UnixMilli(ms)
}

func (m *metadata) current() *snapshot { return &m.Snapshots[len(m.Snapshots)-1] }

// describe begins the metadata with the schema and the partitions. earlier is the export before, or nil.
func (ex *exporter) describe(earlier *metadata) error {
	var names []mapped
	lastID := 0
	if earlier != nil {
		lastID = earlier.LastColumnID
		_ = json.Unmarshal([]byte(earlier.Properties[nameMappingKey]), &names) // without it all ids are new
	}
	if err := ex.describeWith(names, lastID); err != nil {
		return err
	}

	m := ex.metadata
	if earlier != nil {
		m.follow(earlier, ex.readAt)
		if ex.continuesLog(earlier) {
			m.continueLog(earlier)
		}
	}

	m.Schemas[0].ID, m.Specs[0].ID = m.SchemaID, m.SpecID
	m.SnapshotLog = append(m.SnapshotLog, logEntry{ex.id, m.LastUpdatedMs})
	return nil
}

// describeWith begins metadata without a history. Fields keep the ids of an earlier name mapping, and others follow lastID.
func (ex *exporter) describeWith(earlierNames []mapped, lastID int) (err error) {
	s := ex.snapshot
	ex.mapping, err = rows.MappingOf(s.Metadata)
	if err != nil {
		return err
	}

	columns, mapping, err := withDerivedIDs(s, ex.mapping)
	if err != nil {
		return err
	}
	if mapping == columnar.MapNone {
		earlierNames, lastID = withFixedIDs(columns, earlierNames, lastID)
	}

	t := translator{mapping: mapping, lastID: lastID, lowersNames: ex.lowersNames}
	fields, names, err := t.fields(columns.Fields, earlierNames)
	if err != nil {
		return err
	}

	ex.ids = make([]int, len(s.Schema().Fields))
	for _, f := range fields {
		if !slices.Contains(ex.omitted, f.Name) {
			ex.ids[s.Schema().Index(f.Name)] = f.ID
		}
	}

	renameAmbiguous(fields, s.Schema().Fields)
	if ex.lowersNames {
		if err := lowerNames(fields, "", map[string]string{}); err != nil {
			return err
		}
	}

	ex.partition = []partitionField{}
	for _, name := range s.Metadata.PartitionColumns {
		i := s.Schema().IndexFold(name)
		if i < 0 || ex.ids[i] == 0 {
			return fmt.Errorf("%w: the partition column %q has no type", ErrInexpressible, name)
		}
		column := &s.Schema().Fields[i]
		source := fields[slices.IndexFunc(fields, func(f field) bool { return f.ID == ex.ids[i] })]
		ex.partition = append(ex.partition, partitionField{source.Name, identity, ex.ids[i], firstPartitionID + len(ex.partition), column})
	}

	ex.hidePeriods(fields)
	isHidden := func(id int) bool { return !slices.Contains(ex.ids, id) }
	fields = slices.DeleteFunc(fields, func(f field) bool { return isHidden(f.ID) })
	names = slices.DeleteFunc(names, func(m mapped) bool { return isHidden(m.ID) })
	names = append(names, ex.hiddenPeriodNames()...)

	m := &metadata{
		FormatVersion:   2,
		UUID:            s.Metadata.ID,
		Location:        ex.location(),
		LastSequence:    ex.sequence(),
		LastColumnID:    t.lastID,
		LastPartitionID: firstPartitionID + len(ex.partition) - 1,
		SnapshotID:      ex.id,
		Refs:            object{"main": object{"snapshot-id": ex.id, "type": "branch"}},
		MetadataLog:     []object{},
		// The commit has happened by now, even if the clock of the object store is ahead.
		LastUpdatedMs: min(s.Timestamp.UnixMilli(), time.Now().UnixMilli()),
		Properties: map[string]string{
			nameMappingKey: jsonText(names),
			gcKey:          "false", // the maintenance of an engine must not delete Delta's files
			// Upper bounds of timestamps are rounded up, so Spark must not answer max() from them.
			"write.metadata.metrics.default": "counts",
		},
	}

	m.Schemas = []tableSchema{{Type: "struct", Fields: []byte(jsonText(fields))}}
	m.Specs[0].Fields = []byte(jsonText(ex.partition))
	ex.metadata = m
	ex.describeSortOrder()
	return nil
}
