package postgres

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"sluice.io/sluice/connectors/capture"
)

// The oids of built-in types, which are the same in all versions.
const (
	oidBool        = 16
	oidBytea       = 17
	oidInt8        = 20
	oidInt2        = 21
	oidInt4        = 23
	oidText        = 25
	oidOID         = 26
	oidJSON        = 114
	oidXML         = 142
	oidPoint       = 600
	oidFloat4      = 700
	oidFloat8      = 701
	oidMoney       = 790
	oidChar        = 1042
	oidVarchar     = 1043
	oidDate        = 1082
	oidTime        = 1083
	oidTimestamp   = 1114
	oidTimestampTZ = 1184
	oidInterval    = 1186
	oidTimeTZ      = 1266
	oidBit         = 1560
	oidVarbit      = 1562
	oidNumeric     = 1700
	oidUUID        = 2950
	oidTsvector    = 3614
	oidJSONB       = 3802
)

const debeziumData = "io.debezium.data."

// shape is a table with the functions that convert its values. A column that events do not need has none.
type shape struct {
	table    *capture.Table
	appends  []capture.Append
	members  []byte // see tableMembers
	anyBytes bool   // as in conn
	enums    []enum
	// sendsShapes is false for a table without a key. Its rows are found by their values, and earlier releases have stored no shapes.
	sendsShapes bool
}

func newShape(ctx context.Context, c *conn, o *capture.Options, id capture.TableID, oid uint32, from []attribute,
	key []string) (*shape, error) {
	s := &shape{appends: make([]capture.Append, len(from)), members: tableMembers(id), anyBytes: c.anyBytes}
	columns := make([]capture.Column, len(from))
	var err error
	for i, a := range from {
		columns[i] = capture.Column{Name: a.Name, Nullable: !a.NotNull}
		if a.Dimensions > 1 {
			a.Type = oidText
		}
		columns[i].Type, s.appends[i], err = c.typeOf(ctx, o.Modes, a.Type, a.Modifier)
		if err != nil {
			return nil, err
		}
	}

	s.table, err = o.NewTable(id, columns, key)
	if err != nil {
		return nil, err
	}
	s.describeTable(c, oid, from)
	s.sendsShapes = !o.LosesShapes && len(s.table.Key) > 0

	for i := range s.appends {
		if !s.table.Needs(i) {
			s.appends[i] = nil
		}
	}

	return s, nil
}

// fill converts the values of a row.
func (s *shape) fill(row *capture.Row, cells []cell) error {
	row.Reset()
	for i, c := range cells {
		switch {
		case s.appends[i] == nil || (c.text == nil && !c.omitted):
			row.AddNull()
		case c.omitted:
			row.AddOmitted()
		default:
			buf, err := s.appends[i](row.Buf(), c.text)
			hasResult := err == nil || errors.Is(err, errFlattened)
			if hasResult && s.anyBytes && !utf8.Valid(c.text) {
				err = errEncoding
			}
			if err != nil {
				if err := s.noteLoss(row, i, err); err != nil {
					return err
				}
			}
			row.Add(buf)
		}
	}

	return nil
}

var errEncoding = errors.New("a text is not UTF-8")

// noteLoss adds the error of a conversion to the row's shapes or losses. If the conversion has no result, it returns a Finding.
func (s *shape) noteLoss(row *capture.Row, i int, err error) error {
	loss := capture.Loss{Column: s.table.Columns[i].Name}
	if lost, hasShape := errors.AsType[*shapeError](err); hasShape && s.sendsShapes && !slices.Contains(s.table.Key, i) {
		row.SetShape(loss.Column, lost.shape)
		return nil
	}

	switch {
	case errors.Is(err, errLeadingZeros):
		loss.Text = "a bit string with leading zeros, which is sent without them"
	case errors.Is(err, capture.ErrNotFinite):
		loss.Text = "NaN or Infinity, which is sent as NULL"
	case errors.Is(err, errEncoding):
		loss.Text = "a text that is not UTF-8, which is sent with U+FFFD for each wrong byte"
	case errors.Is(err, errFlattened):
		loss.Text = "an array that has several dimensions or does not start at 1, which is sent as a flat list"
	default:
		return &capture.Finding{
			Table: s.table.ID,
			Text: fmt.Sprintf("column %s of table %s: %v. To continue without the column, add it to "+
				"column.exclude.list", loss.Column, s.table.ID, err),
		}
	}

	row.Losses = append(row.Losses, loss)
	return nil
}

// pgType is an entry of pg_type.
type pgType struct {
	// Output is the function that prints values. It identifies the types of extensions, whatever their oids and schemas.
	Output        string
	Base, Element uint32
	Modifier      int32
	Dimensions    int
	Delimiter     string
	Labels        []string
}

// typeOf returns the type of Kafka Connect for a column, and the function for its text. An unknown type is its text, and so is one
// that has been dropped since.
func (c *conn) typeOf(ctx context.Context, modes capture.Modes, oid uint32, modifier int32) (capture.Type, capture.Append, error) {
	if t, f := builtIn(modes, oid, int(modifier), c.moneyScale); f != nil {
		return t, f, nil
	}

	p := c.types[oid]
	if p == nil {
		found, err := query[*pgType](ctx, c, `SELECT (SELECT proname FROM pg_proc WHERE oid = typoutput) AS output, typbasetype::int8 AS base,
			typelem::int8 AS element, typtypmod AS modifier, typndims AS dimensions, typdelim AS delimiter,
			(SELECT json_agg(enumlabel ORDER BY enumsortorder) FROM pg_enum WHERE enumtypid = t.oid) AS labels
			FROM pg_type t WHERE oid = %d`, oid)
		if err != nil {
			return capture.Type{}, nil, err
		}
		p = append(found, &pgType{})[0]
		c.types[oid] = p
	}

	switch {
	case p.Dimensions > 1:
	case p.Base != 0:
		return c.typeOf(ctx, modes, p.Base, p.Modifier)
	case p.Output == "array_out" && p.Delimiter == ",":
		t, f, err := c.typeOf(ctx, modes, p.Element, modifier)
		return capture.ArrayOf(t), arrayOf(f), err
	}

	t, f := extension(modes, p)
	return t, f, nil
}

// builtIn returns no function for a type that it does not know.
func builtIn(modes capture.Modes, oid uint32, modifier, moneyScale int) (capture.Type, capture.Append) {
	digits := modifier
	if digits < 0 {
		digits = 6
	}

	switch oid {
	case oidBool:
		return capture.Boolean, appendBool
	case oidInt2:
		return capture.Int16, appendInteger
	case oidInt4:
		return capture.Int32, appendInteger
	case oidInt8, oidOID:
		return capture.Int64, appendInteger
	case oidFloat4:
		return capture.Float, appendFloat
	case oidFloat8:
		return capture.Double, appendFloat
	case oidText, oidVarchar, oidChar:
		return capture.String, appendText
	case oidJSON, oidJSONB:
		return capture.Named("string", debeziumData+"Json"), appendText
	case oidUUID:
		return capture.Named("string", debeziumData+"Uuid"), appendText
	case oidXML:
		return capture.Named("string", debeziumData+"Xml"), appendText
	case oidTsvector:
		return capture.Named("string", debeziumData+"Tsvector"), appendText
	case oidNumeric:
		if modifier < 0 {
			t, f := modes.VariableDecimal()
			if t.Base == "struct" {
				f = shortest(f)
			}
			return t, f
		}
		packed := modifier - 4 // the precision, and a scale of 11 bits with a sign
		return modes.DecimalOf(packed>>16&0xFFFF, (packed&0x7FF^0x400)-0x400)
	case oidMoney:
		t, f := modes.DecimalOf(0, moneyScale)
		return t, moneyOf(moneyScale, f)
	case oidBytea:
		t, f := modes.BinaryOf()
		return t, byteaOf(f)
	case oidDate:
		return modes.DateOf()
	case oidTime:
		return modes.TimeOf(digits)
	case oidTimestamp:
		return modes.TimestampOf(digits)
	case oidTimestampTZ:
		return capture.ZonedOf(digits)
	case oidTimeTZ:
		return capture.Named("string", "io.debezium.time.ZonedTime"), appendZonedTime
	case oidInterval:
		if modes.Interval == "string" {
			return capture.Named("string", "io.debezium.time.Interval"), appendInterval
		}
		return capture.Named("int64", "io.debezium.time.MicroDuration"), appendDuration
	case oidBit, oidVarbit:
		if oid == oidBit && modifier == 1 {
			return capture.Boolean, appendBool
		}

		bits := capture.Named("bytes", debeziumData+"Bits", "length", strconv.Itoa(modifier&(1<<31-1)))
		if oid == oidVarbit {
			return bits, appendVaryingBits
		}
		return bits, appendBits
	case oidPoint:
		return capture.Type{
			Base: "struct",
			Name: debeziumData + "geometry.Point",
			Doc:  "Geometry (POINT)",
			Fields: []capture.Field{
				{Name: "x", Type: capture.Double}, {Name: "y", Type: capture.Double},
				{Name: "wkb", Type: capture.Bytes, Optional: true}, {Name: "srid", Type: capture.Int32, Optional: true}},
		}, appendPoint
	}

	return capture.Type{}, nil
}

// extension returns the type and the function for an enum, a type of an extension, or an unknown type.
func extension(modes capture.Modes, p *pgType) (capture.Type, capture.Append) {
	geometry := func(name string) capture.Type {
		return capture.Type{
			Base:   "struct",
			Name:   debeziumData + "geometry." + name,
			Doc:    name,
			Fields: []capture.Field{{Name: "wkb", Type: capture.Bytes}, {Name: "srid", Type: capture.Int32, Optional: true}},
		}
	}

	switch p.Output {
	case "enum_out":
		return capture.Named("string", debeziumData+"Enum", "allowed", strings.Join(p.Labels, ",")), appendText
	case "ltree_out":
		return capture.Named("string", debeziumData+"Ltree"), appendText
	case "hstore_out":
		if modes.Hstore == "map" {
			return capture.Type{Base: "map", Items: &capture.String}, appendHstore
		}
		return capture.Named("string", debeziumData+"Json"), appendHstoreText
	case "geometry_out":
		return geometry("Geometry"), appendGeometry
	case "geography_out":
		return geometry("Geography"), appendGeometry
	case "vector_out":
		return capture.Type{Base: "array", Name: debeziumData + "DoubleVector", Items: &capture.Double}, appendVector
	case "halfvec_out":
		return capture.Type{Base: "array", Name: debeziumData + "FloatVector", Items: &capture.Float}, appendVector
	}

	return capture.String, appendText
}
