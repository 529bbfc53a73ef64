// Package schematest makes Delta schemas for tests.
package schematest

import (
	"fmt"
	"uuid"

	"github.com/apache/arrow/go/v17/arrow"

	"sluice.io/sluice/connectors/schema"
)

// FromArrow returns the Delta type for an Arrow type. Timestamps of any unit become microseconds.
func FromArrow(t arrow.DataType) (schema.Type, error) {
	switch t := t.(type) {
	case *arrow.NullType:
		return schema.Of(schema.Void), nil
	case *arrow.BooleanType:
		return schema.Of(schema.Boolean), nil
	case *arrow.Int8Type:
		return schema.Of(schema.Byte), nil
	case *arrow.Int16Type, *arrow.Uint8Type:
		return schema.Of(schema.Short), nil
	case *arrow.Int32Type, *arrow.Uint16Type:
		return schema.Of(schema.Integer), nil
	case *arrow.Int64Type, *arrow.Uint32Type:
		return schema.Of(schema.Long), nil
	case *arrow.Float32Type:
		return schema.Of(schema.Float), nil
	case *arrow.Float64Type:
		return schema.Of(schema.Double), nil
	case *arrow.Decimal128Type:
		if t.Precision < 1 || t.Precision > 38 || t.Scale < 0 || t.Scale > t.Precision {
			return schema.Type{}, fmt.Errorf("type %s has no Delta equivalent", t)
		}
		return schema.DecimalOf(int(t.Precision), int(t.Scale)), nil
	case *arrow.StringType, *arrow.LargeStringType:
		return schema.Of(schema.String), nil
	case *arrow.BinaryType, *arrow.LargeBinaryType, *arrow.FixedSizeBinaryType:
		return schema.Of(schema.Binary), nil
	case *arrow.Date32Type, *arrow.Date64Type:
		return schema.Of(schema.Date), nil
	case *arrow.TimestampType:
		if t.TimeZone == "" {
			return schema.Of(schema.TimestampNTZ), nil
		}
		return schema.Of(schema.Timestamp), nil
	case *arrow.MapType:
		k, err := FromArrow(t.KeyType())
		if err != nil {
			return schema.Type{}, err
		}
		v, err := FromArrow(t.ItemType())
		if err != nil {
			return schema.Type{}, err
		}
		return schema.Type{Kind: schema.Map, Key: &k, Elem: &v, ElemNullable: t.ItemField().Nullable}, nil
	case arrow.ListLikeType:
		e, err := FromArrow(t.Elem())
		if err != nil {
			return schema.Type{}, err
		}
		return schema.Type{Kind: schema.Array, Elem: &e, ElemNullable: t.ElemField().Nullable}, nil
	case *arrow.StructType:
		out := schema.Type{Kind: schema.Struct}
		for _, f := range t.Fields() {
			ft, err := FromArrow(f.Type)
			if err != nil {
				return schema.Type{}, fmt.Errorf("column %q: %w", f.Name, err)
			}
			out.Fields = append(out.Fields, schema.Field{Name: f.Name, Type: ft, Nullable: f.Nullable})
		}
		return out, nil
	case *arrow.DictionaryType:
		return FromArrow(t.ValueType)
	case arrow.ExtensionType:
		return FromArrow(t.StorageType())
	}

	return schema.Type{}, fmt.Errorf("type %s has no Delta equivalent", t)
}

// FromArrowSchema returns the Delta schema of an Arrow schema.
func FromArrowSchema(s *arrow.Schema) (schema.Schema, error) {
	t, err := FromArrow(arrow.StructOf(s.Fields()...))
	return schema.Schema{Fields: t.Fields}, err
}

// RandomName returns a physical name that no other column has. It is an argument of rows.MapColumns.
func RandomName(*schema.Field, int) string { return "col-" + uuid.New().String() }
