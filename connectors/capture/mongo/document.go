package mongo

import (
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"strconv"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/x/bsonx/bsoncore"

	"sluice.io/sluice/connectors/capture"
)

// emptySize is the number of bytes of an empty document or array.
const emptySize = 5

func newTable(id capture.TableID) *capture.Table {
	return &capture.Table{
		ID:       id,
		Document: true,
		Key:      []int{0},
		Columns: []capture.Column{{Name: "id", Type: capture.String},
			{Name: "document", Type: capture.Named("string", "io.debezium.data.Json"), Nullable: true}},
	}
}

// document is a row of a collection.
type document struct {
	capture.Row
	text []byte
}

// fill sets the key and the document, which is nil in a delete.
func (d *document) fill(id bson.RawValue, whole bson.Raw) error {
	if id.IsZero() {
		return errors.New("MongoDB has sent a document without _id")
	}

	d.Reset()
	d.text = appendValue(d.text[:0], id)
	d.Add(capture.AppendString(d.Buf(), d.text))
	if whole == nil {
		d.AddNull()
		return nil
	}

	d.text = appendElements(d.text[:0], whole, "{}")
	d.Add(capture.AppendString(d.Buf(), d.text))
	return nil
}

// appendElements appends a document or an array, as the brackets say.
func appendElements(b, raw []byte, brackets string) []byte {
	b = append(b, brackets[0])
	for rest, first := raw[min(4, len(raw)):], true; len(rest) > 1; first = false {
		element, after, ok := bsoncore.ReadElement(rest)
		if !ok {
			break
		}

		rest = after
		if !first {
			b = append(b, ',')
		}
		if brackets == "{}" {
			b = append(capture.AppendString(b, element.KeyBytes()), ": "...)
		}
		v := element.Value()
		b = appendValue(b, bson.RawValue{Type: bson.Type(v.Type), Value: v.Data})
	}

	return append(b, brackets[1])
}

func appendText(b []byte, text string) []byte { return capture.AppendString(b, []byte(text)) }

// appendValue appends extended JSON in the strict form of version 1, as Debezium does. Unlike there, the result is always JSON: NaN
// and the infinities have the form of version 2.
func appendValue(b []byte, v bson.RawValue) []byte {
	switch v.Type {
	case bson.TypeString:
		return capture.AppendString(b, v.Value[4:len(v.Value)-1])
	case bson.TypeEmbeddedDocument:
		return appendElements(b, v.Value, "{}")
	case bson.TypeArray:
		return appendElements(b, v.Value, "[]")
	case bson.TypeBoolean:
		return strconv.AppendBool(b, v.Boolean())
	case bson.TypeInt32:
		return strconv.AppendInt(b, int64(v.Int32()), 10)
	case bson.TypeInt64:
		return append(strconv.AppendInt(append(b, `{"$numberLong": "`...), v.Int64(), 10), `"}`...)
	case bson.TypeDouble:
		return appendDouble(b, v.Double())
	case bson.TypeDecimal128:
		return append(appendText(append(b, `{"$numberDecimal": `...), v.Decimal128().String()), '}')
	case bson.TypeObjectID:
		return append(hex.AppendEncode(append(b, `{"$oid": "`...), v.Value), `"}`...)
	case bson.TypeDateTime:
		return append(strconv.AppendInt(append(b, `{"$date": `...), v.DateTime(), 10), '}')
	case bson.TypeBinary:
		subtype, data := v.Binary()
		return fmt.Appendf(capture.AppendBase64(append(b, `{"$binary": `...), data), `,"$type": "%02X"}`, subtype)
	case bson.TypeTimestamp:
		seconds, increment := v.Timestamp()
		return fmt.Appendf(b, `{"$timestamp": {"t": %d,"i": %d}}`, seconds, increment)
	case bson.TypeRegex:
		pattern, flags := v.Regex()
		return append(appendText(append(appendText(append(b, `{"$regex": `...), pattern), `,"$options": `...), flags), '}')
	case bson.TypeJavaScript:
		return append(appendText(append(b, `{"$code": `...), v.JavaScript()), '}')
	case bson.TypeCodeWithScope:
		code, scope := v.CodeWithScope()
		return append(appendElements(append(appendText(append(b, `{"$code": `...), code), `,"$scope": `...), scope, "{}"), '}')
	case bson.TypeSymbol:
		return append(appendText(append(b, `{"$symbol": `...), v.Symbol()), '}')
	case bson.TypeDBPointer:
		collection, id := v.DBPointer()
		return fmt.Appendf(appendText(append(b, `{"$ref": `...), collection), `,"$id": {"$oid": "%s"}}`, id.Hex())
	case bson.TypeUndefined:
		return append(b, `{"$undefined": true}`...)
	case bson.TypeMinKey:
		return append(b, `{"$minKey": 1}`...)
	case bson.TypeMaxKey:
		return append(b, `{"$maxKey": 1}`...)
	}

	return append(b, "null"...)
}

func appendDouble(b []byte, f float64) []byte {
	format := byte('f')
	switch size := math.Abs(f); {
	case math.IsNaN(f):
		return append(b, `{"$numberDouble": "NaN"}`...)
	case math.IsInf(f, 1):
		return append(b, `{"$numberDouble": "Infinity"}`...)
	case math.IsInf(f, -1):
		return append(b, `{"$numberDouble": "-Infinity"}`...)
	case size >= 1e7 || (size < 1e-3 && f != 0):
		format = 'E'
	}

	var room [32]byte
	return capture.AppendFloat(b, strconv.AppendFloat(room[:0], f, format, -1, 64))
}
