package appends

import (
	"encoding/base64"
	"strings"
	"unicode"
	"unicode/utf8"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc/internal/event"
	"sluice.io/sluice/connectors/cdc/internal/js"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/config/props"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lakeformat"
)

// metadata adds the columns of format.append.metadata to rows.
type metadata struct {
	columns []props.MetadataColumn
	shapes  map[*connectors.Shape]*connectors.Shape // by the shape of the event
	keys    schemas
}

// origin is where an event comes from.
type origin struct {
	reader   *event.Reader
	record   *connectors.Record
	typeName string
	index    int
}

// extend returns a row with the metadata after the columns of the event.
func (m *metadata) extend(row connectors.Row, from origin) (connectors.Row, error) {
	shape, err := m.shapeFor(row.Shape)
	if err != nil {
		return row, err
	}

	values := from.reader.R.Values(len(shape.Names))
	own := copy(values, row.Values)
	for i, column := range m.columns {
		values[own+i], err = m.value(column, from)
		if err != nil {
			return row, err
		}
	}

	row.Shape, row.Values = shape, values
	return row, nil
}

// shapeFor returns a shape with the metadata columns. Their types are declared, so the table has them even while they are NULL.
func (m *metadata) shapeFor(from *connectors.Shape) (*connectors.Shape, error) {
	if shape := m.shapes[from]; shape != nil {
		return shape, nil
	}

	shape := extensible(from)
	for _, column := range m.columns {
		if from.Index(column.Name) >= 0 {
			return nil, connectors.Poison(connectors.ClassBadValue, "the event has a field %q, which is also a column of %s: give that "+
				"column another name", column.Name, config.AppendMetadataKey)
		}
		t := schema.Of(kindOf(column.Part))
		shape.Names = append(shape.Names, column.Name)

		if from.Types != nil {
			shape.Types = append(shape.Types, t)
		} else {
			shape.Declared[column.Name] = connectors.Declaration{Type: t}
		}

		if from.Forms != nil {
			shape.Forms = append(shape.Forms, "")
		}
	}

	if len(m.shapes) >= maxCached {
		clear(m.shapes)
	}
	m.shapes[from] = shape
	return shape, nil
}

func kindOf(part props.MetadataPart) schema.Kind {
	switch part {
	case props.MetadataTimestamp:
		return schema.Timestamp
	case props.MetadataPartition, props.MetadataIndex:
		return schema.Integer
	case props.MetadataOffset:
		return schema.Long
	}
	return schema.String
}

func (m *metadata) value(column props.MetadataColumn, from origin) (connectors.Value, error) {
	rec := from.record
	switch column.Part {
	case props.MetadataKey:
		return m.key(from)
	case props.MetadataHeader:
		if header, _ := rec.Header(column.Header); header != nil {
			return headerText(header), nil
		}
	case props.MetadataTimestamp:
		if rec.TimestampMs >= 0 {
			return connectors.Int(schema.Timestamp, rec.TimestampMs*1000), nil
		}
	case props.MetadataTopic:
		return connectors.Text(rec.Topic), nil
	case props.MetadataPartition:
		return connectors.Int(schema.Integer, int64(rec.Partition)), nil
	case props.MetadataOffset: // as Kafka has it, also in a topic that was recreated
		return connectors.Int(schema.Long, rec.Offset-lakeformat.GenerationFloor(rec.Offset)), nil
	case props.MetadataType:
		if from.typeName != "" {
			return connectors.Text(from.typeName), nil
		}
	case props.MetadataIndex:
		return connectors.Int(schema.Integer, int64(from.index)), nil
	}

	return connectors.NullValue(), nil
}

// headerText returns the text of a header, or Base64 if it is binary.
func headerText(header []byte) connectors.Value {
	if isBinary(js.Text(header)) {
		return connectors.Text(base64.StdEncoding.EncodeToString(header))
	}
	if len(header) == 0 {
		return connectors.Text("")
	}
	return connectors.Text(js.HeaderText(header))
}

func isBinary(s string) bool {
	return !utf8.ValidString(s) || strings.ContainsFunc(s, func(r rune) bool { return unicode.IsControl(r) && !unicode.IsSpace(r) })
}

// key returns the key of the record as text, since 17 may be followed by A-17. A key with several members is JSON.
func (m *metadata) key(from origin) (connectors.Value, error) {
	key := js.Text(from.record.Key)
	if from.record.Key == nil {
		return connectors.NullValue(), nil
	}
	if isBinary(key) {
		return connectors.Value{}, connectors.Poison(connectors.ClassMalformed, "the record's key is needed and cannot be read (%s)",
			props.KeyConverterAdvice(from.record.Key))
	}
	if key == "" || js.Skip(key, 0) != len(key) {
		return connectors.Text(key), nil
	}

	payload, _, err := m.keys.unwrap(key)
	if err != nil || payload == "null" {
		return connectors.NullValue(), err
	}
	return connectors.Text(from.reader.Str(payload)), nil
}
