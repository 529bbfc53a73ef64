package columnar

import (
	"encoding/json"
	"fmt"
	"strconv"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/parquet"
)

// Mapping is the way in which the columns of a table are found in its files (delta.columnMapping.mode).
type Mapping uint8

// Values of Mapping.
const (
	// MapNone: by the column's name.
	MapNone Mapping = iota
	// MapName: by the physical name of the field's metadata.
	MapName
	// MapID: by the field id of the field's metadata.
	MapID
)

// Metadata keys of a field under column mapping.
const (
	KeyPhysicalName = "delta.columnMapping.physicalName"
	KeyColumnID     = "delta.columnMapping.id"
	KeyNestedIDs    = "delta.columnMapping.nested.ids"
)

// PhysicalName returns the name of a field in files, statistics and partition values. Without mapping it is the field's
// name.
func PhysicalName(f *schema.Field, m Mapping) string {
	if m == MapNone {
		return f.Name
	}
	var name string
	if raw, ok := f.Metadata[KeyPhysicalName]; ok && json.Unmarshal(raw, &name) == nil && name != "" {
		return name
	}
	return f.Name
}

// ColumnID returns the field id of a field under column mapping.
func ColumnID(f *schema.Field) (int32, bool) {
	raw, ok := f.Metadata[KeyColumnID]
	if !ok {
		return 0, false
	}
	n, err := strconv.ParseInt(string(raw), 10, 32)
	return int32(n), err == nil
}

// fileSchema returns the Parquet schema for the files of a table: physical names, field ids if there is a mapping, and
// no void columns. Delta forbids void inside arrays and maps, and structs that contain nothing else.
func fileSchema(s schema.Schema, m Mapping) (*parquet.Node, error) {
	root := &parquet.Node{Name: "spark_schema", Rep: parquet.Required, Children: []*parquet.Node{}}
	for i := range s.Fields {
		n, err := fieldNode(&s.Fields[i], m)
		if err != nil {
			return nil, err
		}
		if n != nil {
			root.Children = append(root.Children, n)
		}
	}

	return root, nil
}

func fieldNode(f *schema.Field, m Mapping) (*parquet.Node, error) {
	nested := map[string]int32{}
	if m != MapNone {
		if raw, ok := f.Metadata[KeyNestedIDs]; ok {
			if err := json.Unmarshal(raw, &nested); err != nil {
				return nil, fmt.Errorf("column %q: metadata %s: %w", f.Name, KeyNestedIDs, err)
			}
		}
	}

	name := PhysicalName(f, m)
	n, err := typeNode(name, name, f.Type, f.Nullable, m, nested)
	if err != nil {
		return nil, fmt.Errorf("column %q: %w", f.Name, err)
	}
	if n != nil && m != MapNone {
		if id, ok := ColumnID(f); ok {
			n.FieldID, n.HasFieldID = id, true
		}
	}
	return n, nil
}

// typeNode returns the node for a type, or nil for void. path identifies it among the nested ids of its column.
func typeNode(name, path string, t schema.Type, nullable bool, m Mapping, nested map[string]int32) (*parquet.Node, error) {
	n := &parquet.Node{Name: name, Rep: parquet.Required}
	if nullable {
		n.Rep = parquet.Optional
	}
	if id, ok := nested[path]; ok {
		n.FieldID, n.HasFieldID = id, true
	}

	switch t.Kind {
	case schema.Void:
		return nil, nil
	case schema.Boolean:
		n.Type = parquet.Boolean
	case schema.Byte, schema.Short:
		n.Type = parquet.Int32
		n.Logical = parquet.LogicalInt
		n.BitWidth = 8
		n.Signed = true
		if t.Kind == schema.Short {
			n.BitWidth = 16
		}
	case schema.Integer:
		n.Type = parquet.Int32
	case schema.Long:
		n.Type = parquet.Int64
	case schema.Float:
		n.Type = parquet.Float
	case schema.Double:
		n.Type = parquet.Double
	case schema.Decimal:
		n.Logical = parquet.LogicalDecimal
		n.Precision = int32(t.Precision)
		n.Scale = int32(t.Scale)

		switch {
		case t.Precision <= 9:
			n.Type = parquet.Int32
		case t.Precision <= 18:
			n.Type = parquet.Int64
		default:
			n.Type, n.TypeLength = parquet.FixedLenByteArray, decimalBytes(t.Precision)
		}
	case schema.String:
		n.Type, n.Logical = parquet.ByteArray, parquet.LogicalString
	case schema.Binary:
		n.Type = parquet.ByteArray
	case schema.Date:
		n.Type, n.Logical = parquet.Int32, parquet.LogicalDate
	case schema.Timestamp, schema.TimestampNTZ:
		n.Type = parquet.Int64
		n.Logical = parquet.LogicalTimestamp
		n.Unit = parquet.Micros
		n.UTC = t.Kind == schema.Timestamp
	case schema.Array:
		e, err := typeNode("element", path+".element", *t.Elem, t.ElemNullable, m, nested)
		if err != nil {
			return nil, err
		}
		if e == nil {
			return nil, fmt.Errorf("%w: void inside an array cannot be written", ErrType)
		}
		n.Logical = parquet.LogicalList
		n.Children = []*parquet.Node{{Name: "list", Rep: parquet.Repeated, Children: []*parquet.Node{e}}}
	case schema.Map:
		k, err := typeNode("key", path+".key", *t.Key, false, m, nested)
		if err != nil {
			return nil, err
		}

		v, err := typeNode("value", path+".value", *t.Elem, t.ElemNullable, m, nested)
		if err != nil {
			return nil, err
		}
		if k == nil || v == nil {
			return nil, fmt.Errorf("%w: void inside a map cannot be written", ErrType)
		}
		n.Logical = parquet.LogicalMap
		n.Children = []*parquet.Node{{Name: "key_value", Rep: parquet.Repeated, Children: []*parquet.Node{k, v}}}
	case schema.Struct, schema.Variant:
		fields := t.Fields
		if t.Kind == schema.Variant {
			fields = variantFields
		}

		n.Children = []*parquet.Node{}
		for i := range fields {
			c, err := fieldNode(&fields[i], m)
			if err != nil {
				return nil, err
			}
			if c != nil {
				n.Children = append(n.Children, c)
			}
		}

		if len(n.Children) == 0 {
			return nil, fmt.Errorf("%w: a struct with only void fields cannot be written", ErrType)
		}
	default:
		return nil, fmt.Errorf("%w: %s", ErrType, t)
	}

	return n, nil
}

// decimalBytes returns the number of bytes that can hold any number of a precision.
func decimalBytes(precision int) int32 {
	// bytes for precision p: the smallest n with 2^(8n-1) > 10^p - 1.
	size := [...]int32{0, 1, 1, 2, 2, 3, 3, 4, 4, 4, 5, 5, 6, 6, 6, 7, 7, 8, 8, 9, 9, 9, 10, 10, 11, 11, 11, 12, 12, 13, 13, 13, 14, 14, 15,
		15, 16, 16, 16}
	return size[precision]
}
