package foreign

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/parquet"
	"sluice.io/sluice/internal/lakeformat/period"
)

// This file decides whether a data file of an Iceberg table can be copied into a Delta table as it is. If the column zip was renamed to
// code, for example, Iceberg still finds it in old files by its field ID, but Delta would read NULL. Such a file is read here as Iceberg
// reads it, and written again. This applies to each part, be it a column or nested in one. A *constant* is a value that all rows of a file
// have by their partition.

const mappingProperty = "schema.name-mapping.default"

// mappedField is an entry of the name mapping, by which Iceberg finds the columns of files without field IDs.
type mappedField struct {
	ID     int32 `json:"field-id"`
	Names  []string
	Fields []mappedField
}

// readMapping reads the table's name mapping. Without one, the present names apply.
func (t *Table) readMapping() error {
	text := t.Properties[mappingProperty]
	if text == "" {
		t.mapping = mappingOf(t.Stored.Fields, t.parts)
		return nil
	}
	if err := json.Unmarshal([]byte(text), &t.mapping); err != nil {
		return unsupportedf("its property %s cannot be read (%v): correct it", mappingProperty, err)
	}
	return nil
}

func mappingOf(fields []schema.Field, parts []part) (mapping []mappedField) {
	for i, f := range fields {
		names := []string{f.Name, nameInFiles(f.Name)}
		mapping = append(mapping, mappedField{ID: parts[i].id, Names: names, Fields: mappingOf(fieldsOf(f.Type), parts[i].parts)})
	}
	return mapping
}

// fieldsOf returns what a type contains, under the names of a name mapping.
func fieldsOf(t schema.Type) []schema.Field {
	switch t.Kind {
	case schema.Array:
		return []schema.Field{{Name: "element", Type: *t.Elem}}
	case schema.Map:
		return []schema.Field{{Name: "key", Type: *t.Key}, {Name: "value", Type: *t.Elem}}
	}
	return t.Fields
}

// fileNames has the names in one file, by the field IDs that Iceberg takes them for. A column that it ignores has unknownID.
type fileNames map[int32]string

const unknownID = -1

func (names fileNames) addByID(parent *parquet.Node) {
	for _, n := range parent.Children {
		if n.HasFieldID {
			names[n.FieldID] = n.Name
		} else if n.IsLeaf() {
			names[unknownID] = n.Name
		}
		names.addByID(n)
	}
}

func (names fileNames) addByMapping(fields []schema.Field, mapping []mappedField) {
	for _, f := range fields {
		i := slices.IndexFunc(mapping, func(m mappedField) bool { return slices.Contains(m.Names, f.Name) })
		if i < 0 {
			names[unknownID] = f.Name
			continue
		}
		names[mapping[i].ID] = f.Name
		names.addByMapping(fieldsOf(f.Type), mapping[i].Fields)
	}
}

// typeOf returns the type with which a part is read from the file. Its members have the names that they have there.
func (names fileNames) typeOf(p part, t schema.Type) schema.Type {
	switch {
	case p.substitute != nil:
		return schema.Of(p.substitute.read)
	case t.Kind == schema.Array:
		return schema.ArrayOf(names.typeOf(p.parts[0], *t.Elem))
	case t.Kind == schema.Map:
		return schema.MapOf(names.typeOf(p.parts[0], *t.Key), names.typeOf(p.parts[1], *t.Elem))
	case t.Kind != schema.Struct:
		return t
	}

	fields := make([]schema.Field, len(p.parts))
	for i, member := range p.parts {
		// The file may have a dropped column with the name of one that it lacks.
		name := cmp.Or(names[member.id], fmt.Sprint("missing field ", member.id))
		fields[i] = schema.Field{Name: name, Type: names.typeOf(member, t.Fields[i].Type), Nullable: true}
	}
	return schema.StructOf(fields...)
}

// Reading says how one file is read as Iceberg reads it, which goes by field IDs. Delta goes by names.
type Reading struct {
	// Target is the schema with which the file is read. It has a column for each of the table's Stored ones.
	Target schema.Schema
	// NeedsRewrite means that Delta would read something else from a copy, or that the copy would keep the values of a dropped column.
	NeedsRewrite bool

	table *Table
	file  *File
	// constants has those of the file's constants whose columns it lacks.
	constants map[int]connectors.Value
}

// Read compares a file with the table.
func (t *Table) Read(f *File, content *columnar.File) (*Reading, error) {
	names, err := t.namesIn(content)
	if err != nil {
		return nil, unsupportedf("%s: %v: %s", f.URL, err, rewriteAdvice)
	}

	r := &Reading{table: t, file: f, NeedsRewrite: f.spansPartitions, constants: map[int]connectors.Value{}}
	r.Target.Fields = names.typeOf(part{parts: t.parts}, schema.StructOf(t.Stored.Fields...)).Fields
	for id, name := range names {
		// An ID is not kept if its field was dropped, or if it gets a substitute for a type that Delta lacks. Elements of lists, and keys
		// and values of maps, have no wanted name.
		wanted, isKept := t.names[id]
		r.NeedsRewrite = r.NeedsRewrite || !isKept || (wanted != "" && wanted != name)
	}

	for column, v := range f.constants {
		if names[t.parts[column].id] == "" {
			r.constants[column] = v
			r.NeedsRewrite = r.NeedsRewrite || !slices.Contains(t.PartitionBy, t.Stored.Fields[column].Name)
		}
	}

	return r, nil
}

func (t *Table) namesIn(content *columnar.File) (fileNames, error) {
	footer := content.Meta()
	for _, leaf := range footer.Leaves {
		if leaf.Logical == parquet.LogicalTime && leaf.Unit != parquet.Micros {
			return nil, fmt.Errorf("the times in %s are not microseconds, as Iceberg requires", leaf.Path())
		}
	}

	names := fileNames{}
	if slices.ContainsFunc(footer.Root.Children, func(n *parquet.Node) bool { return n.HasFieldID }) {
		names.addByID(footer.Root)
		return names, nil
	}

	columns, err := content.Schema()
	names.addByMapping(columns.Fields, t.mapping)
	return names, err
}

// Value returns the value of one of the Stored columns, for a row of a batch that was read with Target.
func (r *Reading) Value(b columnar.Batch, column, row int) connectors.Value {
	if v, isConstant := r.constants[column]; isConstant {
		return v
	}
	return r.table.parts[column].convert(columnar.ValueAt(b.Record.Column(column), r.Target.Fields[column].Type, row))
}

// convert gives a value the types that take the place of those that Delta lacks. It changes nested values in place.
func (p part) convert(v connectors.Value) connectors.Value {
	switch {
	case v.State != connectors.Present:
	case p.substitute != nil:
		return p.substitute.convert(v)
	case len(p.parts) > 0:
		kids := v.Kids()
		for i := range kids { // A list repeats its element, and a map its key and its value.
			kids[i] = p.parts[i%len(p.parts)].convert(kids[i])
		}
	}

	return v
}

// Partition returns the partition of a row in such a batch.
func (r *Reading) Partition(b columnar.Batch, row int) (delta.Partition, error) {
	if !r.file.spansPartitions {
		return r.file.Partition, nil
	}

	values := make([]connectors.Value, len(r.table.partitions))
	for i, p := range r.table.partitions {
		values[i] = p.source.In(r.Value(b, p.source.Indexes[0], row))
		if p.Transform != identity {
			values[i] = period.Of(p.Transform, values[i])
		}
	}
	return r.table.partitionWith(r.file.URL, values)
}
