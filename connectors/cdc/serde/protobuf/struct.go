package protobuf

import (
	"math"
	"strconv"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"

	"sluice.io/sluice/connectors/cdc/serde/connect"
)

// freeJSON maps the messages of google/protobuf/struct.proto, which stand for JSON, to the way they are read.
var freeJSON = map[protoreflect.FullName]op{
	"google.protobuf.Struct":    opJSONObject,
	"google.protobuf.ListValue": opJSONArray,
	"google.protobuf.Value":     opJSONValue,
}

// json converts one of these messages to the JSON that it stands for.
func (r *run) json(o op, in []byte) bool {
	r.depth++
	if r.depth > connect.MaxDepth {
		return r.fail("nested deeper than %d", connect.MaxDepth)
	}
	defer func() { r.depth-- }()

	if o == opJSONValue {
		return r.jsonValue(in)
	}
	brackets := "[]"
	if o == opJSONObject {
		brackets = "{}"
	}

	r.out = append(r.out, brackets[0])
	start := len(r.out)
	ok := r.each(in, func(num protowire.Number, s spot) bool {
		if num != 1 {
			return true
		}
		if len(r.out) > start {
			r.out = append(r.out, ',')
		}
		if o == opJSONArray {
			return r.json(opJSONValue, s.val)
		}

		var entry [3]spot // by field number
		if !r.last(s.val, entry[:]) {
			return false
		}
		r.out = append(connect.AppendString(r.out, entry[1].val), ':')
		return r.json(opJSONValue, entry[2].val)
	})

	r.out = append(r.out, brackets[1])
	return ok
}

// jsonValue converts a google.protobuf.Value, whose field number is its kind.
func (r *run) jsonValue(in []byte) bool {
	var kind protowire.Number
	var s spot
	if !r.each(in, func(num protowire.Number, x spot) bool {
		if num <= 6 {
			kind, s = num, x
		}
		return true
	}) {
		return false
	}

	switch f := math.Float64frombits(s.num); {
	case kind == 2 && f == math.Trunc(f) && math.Abs(f) < 1e21: // JSON's integers are doubles here
		r.out = strconv.AppendFloat(r.out, f, 'f', -1, 64)
	case kind == 2:
		r.out = connect.AppendFloat(r.out, f, 64)
	case kind == 3:
		r.out = connect.AppendString(r.out, s.val)
	case kind == 4:
		r.out = strconv.AppendBool(r.out, s.num != 0)
	case kind == 5:
		return r.json(opJSONObject, s.val)
	case kind == 6:
		return r.json(opJSONArray, s.val)
	default:
		r.out = append(r.out, "null"...)
	}

	return true
}
