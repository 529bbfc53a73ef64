package columnar

import (
	"errors"
	"fmt"

	"github.com/apache/arrow/go/v17/arrow"

	"sluice.io/sluice/connectors/schema"
)

// ErrType is wrapped by errors about types without counterpart.
var ErrType = errors.New("type does not fit")

var (
	tsUTC = &arrow.TimestampType{Unit: arrow.Microsecond, TimeZone: "UTC"}
	tsNTZ = &arrow.TimestampType{Unit: arrow.Microsecond}
)

// variantFields are the members of an unshredded variant in Parquet.
var variantFields = []schema.Field{
	{Name: "metadata", Type: schema.Of(schema.Binary)},
	{Name: "value", Type: schema.Of(schema.Binary)},
}

// ArrowType returns the Arrow type of a column: int8…int64, float32, float64, decimal128, utf8, binary, date32,
// timestamp in microseconds (in UTC, or without zone for timestamp_ntz), list, map or struct. It returns null for void,
// and for a variant a struct of its two binaries.
func ArrowType(t schema.Type) (arrow.DataType, error) {
	switch t.Kind {
	case schema.Void:
		return arrow.Null, nil
	case schema.Boolean:
		return arrow.FixedWidthTypes.Boolean, nil
	case schema.Byte:
		return arrow.PrimitiveTypes.Int8, nil
	case schema.Short:
		return arrow.PrimitiveTypes.Int16, nil
	case schema.Integer:
		return arrow.PrimitiveTypes.Int32, nil
	case schema.Long:
		return arrow.PrimitiveTypes.Int64, nil
	case schema.Float:
		return arrow.PrimitiveTypes.Float32, nil
	case schema.Double:
		return arrow.PrimitiveTypes.Float64, nil
	case schema.Decimal:
		if t.Precision < 1 || t.Precision > 38 {
			return nil, fmt.Errorf("%w: %s", ErrType, t)
		}
		return &arrow.Decimal128Type{Precision: int32(t.Precision), Scale: int32(t.Scale)}, nil
	case schema.String:
		return arrow.BinaryTypes.String, nil
	case schema.Binary:
		return arrow.BinaryTypes.Binary, nil
	case schema.Date:
		return arrow.FixedWidthTypes.Date32, nil
	case schema.Timestamp:
		return tsUTC, nil
	case schema.TimestampNTZ:
		return tsNTZ, nil
	case schema.Variant:
		return structType(variantFields)
	case schema.Struct:
		return structType(t.Fields)
	case schema.Array:
		if t.Elem == nil {
			return nil, fmt.Errorf("%w: array without element", ErrType)
		}
		e, err := ArrowType(*t.Elem)
		if err != nil {
			return nil, err
		}
		return arrow.ListOfField(arrow.Field{Name: "element", Type: e, Nullable: t.ElemNullable}), nil
	case schema.Map:
		if t.Elem == nil || t.Key == nil {
			return nil, fmt.Errorf("%w: map without key or value", ErrType)
		}
		k, err := ArrowType(*t.Key)
		if err != nil {
			return nil, err
		}

		v, err := ArrowType(*t.Elem)
		if err != nil {
			return nil, err
		}
		m := arrow.MapOf(k, v)
		m.SetItemNullable(t.ElemNullable)
		return m, nil
	}

	return nil, fmt.Errorf("%w: %s", ErrType, t)
}

func structType(fields []schema.Field) (arrow.DataType, error) {
	af, err := arrowFields(fields)
	if err != nil {
		return nil, err
	}
	return arrow.StructOf(af...), nil
}

func arrowFields(fields []schema.Field) ([]arrow.Field, error) {
	out := make([]arrow.Field, len(fields))
	for i, f := range fields {
		t, err := ArrowType(f.Type)
		if err != nil {
			return nil, fmt.Errorf("column %q: %w", f.Name, err)
		}
		out[i] = arrow.Field{Name: f.Name, Type: t, Nullable: f.Nullable || f.Type.Kind == schema.Void}
	}
	return out, nil
}

// ArrowSchema returns the Arrow schema of a table's or file's schema.
func ArrowSchema(s schema.Schema) (*arrow.Schema, error) {
	f, err := arrowFields(s.Fields)
	if err != nil {
		return nil, err
	}
	return arrow.NewSchema(f, nil), nil
}
