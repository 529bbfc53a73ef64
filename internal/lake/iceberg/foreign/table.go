// Package foreign reads the Iceberg tables of other writers, and describes their columns and files in the terms of Delta.
package foreign

import (
	"encoding/json"
	"fmt"
	"slices"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lakeformat/period"
)

// Unsupported is the error about a table that cannot be continued. It says how to change that.
type Unsupported string

// Error implements error.
func (u Unsupported) Error() string { return string(u) }

func unsupportedf(format string, args ...any) error { return Unsupported(fmt.Sprintf(format, args...)) }

// Table is the metadata of an Iceberg table.
type Table struct {
	FormatVersion int    `json:"format-version"`
	UUID          string `json:"table-uuid"`
	Location      string
	Properties    map[string]string
	LastColumnID  int `json:"last-column-id"`
	SchemaID      int `json:"current-schema-id"`
	Schemas       []struct {
		ID     int `json:"schema-id"`
		Fields []icebergField
	}
	SpecID int `json:"default-spec-id"`
	Specs  []struct {
		ID     int `json:"spec-id"`
		Fields []specField
	} `json:"partition-specs"`
	SortOrderID int         `json:"default-sort-order-id"`
	SortOrders  []sortOrder `json:"sort-orders"`
	SnapshotID  int64       `json:"current-snapshot-id"`
	Snapshots   []Snapshot

	// The following fields are derived.

	// Stored has the columns of the data files, with their field IDs and their names in files as the metadata of column mapping. Columns
	// also has those of hidden partitions, which have no metadata.
	Stored, Columns schema.Schema `json:"-"`
	// PartitionBy has the default spec as entries of silver.partition.by.
	PartitionBy []string `json:"-"`
	// Differences has a sentence for each part of the table that Delta describes in another way.
	Differences []string `json:"-"`

	isMapped bool
	// parts has an element for each of the Stored columns, leafIDs for each of their Leaves, and partitions for each of PartitionBy.
	parts      []part
	leafIDs    []int32
	partitions []partition
	// names has the name in new files of each field that keeps its ID. Elements, keys and values have an empty one.
	names   map[int32]string
	mapping []mappedField
}

const identity = "identity"

// partition is a field of the default spec that Delta can express.
type partition struct {
	specField
	source Leaf
	column schema.Field
}

// Snapshot is a snapshot of a Table.
type Snapshot struct {
	ID           int64  `json:"snapshot-id"`
	ParentID     int64  `json:"parent-snapshot-id"`
	TimestampMs  int64  `json:"timestamp-ms"`
	ManifestList string `json:"manifest-list"`
	Summary      map[string]string
}

type specField struct {
	Name      string
	SourceID  int32 `json:"source-id"`
	Transform string
}

type icebergField struct {
	ID   int32
	Name string
	Type json.RawMessage
}

// Parse reads the metadata of a table. isMapped says whether the Delta table will have column mapping.
func Parse(metadata []byte, isMapped bool) (*Table, error) {
	t := &Table{isMapped: isMapped, names: map[int32]string{}}
	if err := json.Unmarshal(metadata, t); err != nil {
		return nil, fmt.Errorf("read its metadata: %w", err)
	}
	if t.FormatVersion != 2 {
		return nil, unsupportedf("it has format version %d, and Sluice writes version 2. For version 1, set its property format-version to 2",
			t.FormatVersion)
	}
	t.SnapshotID = max(t.SnapshotID, 0) // Some writers store -1 for none.

	for _, s := range t.Schemas {
		if s.ID != t.SchemaID {
			continue
		}
		fields, parts, err := t.fields("", s.Fields)
		if err != nil {
			return nil, err
		}
		t.Stored.Fields, t.parts = fields, parts
	}

	t.Columns.Fields = slices.Clone(t.Stored.Fields)
	for _, leaf := range Leaves(t.Stored.Fields) {
		t.leafIDs = append(t.leafIDs, partAt(t.parts, leaf.Indexes).id)
	}

	if err := t.readMapping(); err != nil {
		return nil, err
	}
	if err := t.addPartitions(); err != nil {
		return nil, err
	}

	t.noteCatalogNames()
	return t, nil
}

// Current returns the current snapshot, or nil.
func (t *Table) Current() *Snapshot { return t.snapshot(t.SnapshotID) }

func (t *Table) snapshot(id int64) *Snapshot {
	i := slices.IndexFunc(t.Snapshots, func(s Snapshot) bool { return s.ID == id })
	if i < 0 {
		return nil
	}
	return &t.Snapshots[i]
}

func (t *Table) spec(id int) []specField {
	for _, s := range t.Specs {
		if s.ID == id {
			return s.Fields
		}
	}
	return nil
}

// addPartitions sets PartitionBy, and adds the columns that Delta needs for it. It leaves out the fields that Delta cannot express.
func (t *Table) addPartitions() error {
	leaves := Leaves(t.Stored.Fields)
	for _, f := range t.spec(t.SpecID) {
		i := slices.Index(t.leafIDs, f.SourceID)
		if i < 0 || f.Transform == "void" { // Its column was dropped, or it is always NULL.
			continue
		}

		source := leaves[i]
		entry := f.Transform + "(" + source.Name + ")"
		_, typ := period.Source(entry)
		if f.Transform == identity {
			entry, typ = source.Name, source.Type
		}

		// The type is Void for a transform that is not a period of time, such as bucket[16].
		if typ.Kind == schema.Void || typ.Kind == schema.Binary {
			t.Differences = append(t.Differences, "The partition "+entry+" is left out, because Delta cannot express it.")
			continue
		}

		name := period.Columns([]string{entry})[0]
		if t.Columns.IndexFold(name) < 0 {
			t.Columns.Fields = append(t.Columns.Fields, schema.Field{Name: name, Type: typ, Nullable: true})
		} else if name != entry {
			return unsupportedf("it has a column %s, and Sluice needs that name for the partition %s: drop that partition field", name, entry)
		}

		t.PartitionBy = append(t.PartitionBy, entry)
		t.partitions = append(t.partitions, partition{f, source, t.Columns.Fields[t.Columns.IndexFold(name)]})
	}

	return nil
}

// noteCatalogNames adds a difference for each column to whose name package export will append underscores (yieldToKeptSpecs and
// renameAmbiguous). For example, a partition column tod of the type time gets a new ID, and the old partition field keeps the name tod.
func (t *Table) noteCatalogNames() {
	for i := range t.Stored.Fields {
		column := &t.Stored.Fields[i]
		if name := t.catalogName(column, column.Name); name != column.Name {
			t.Differences = append(t.Differences, fmt.Sprintf("The column %s is called %s in the catalog while the old writer's snapshots "+
				"exist, because their partition field keeps its name. Change the queries that use it.", column.Name, name))
		}
	}

	for _, p := range t.partitions {
		if p.Transform == identity && len(p.source.Indexes) > 1 {
			name := t.catalogName(&p.column, p.column.Name+"_")
			t.Differences = append(t.Differences, fmt.Sprintf("The partition %s adds the column %s in the catalog.", p.source.Name, name))
		}
	}
}

// catalogName appends underscores to a name for a column until it belongs neither to another column nor to a partition field of another.
func (t *Table) catalogName(column *schema.Field, name string) string {
	taken := map[string]bool{}
	for _, other := range t.Stored.Fields {
		taken[other.Name] = other.Name != column.Name
	}

	id, _ := columnar.ColumnID(column)
	for _, s := range t.Specs {
		for _, f := range s.Fields {
			taken[f.Name] = taken[f.Name] || f.SourceID != id
		}
	}

	for taken[name] {
		name += "_"
	}
	return name
}
