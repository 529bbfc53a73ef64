package export

import (
	"errors"

	"sluice.io/sluice/internal/lake/iceberg/avroread"
)

// This file walks through the Avro records of manifests that Sluice has written earlier. It finds the bytes of fields without decoding
// them, so that they can be copied into a new manifest.

var errDamaged = errors.New("the manifest is damaged")

// avroField is a field of a record in an Avro schema.
type avroField struct{ Name, Type any }

// fieldsOf returns the fields of a record type.
func fieldsOf(typ any) (fields []avroField) {
	t, _ := typ.(object)
	list, _ := t["fields"].([]any)
	for _, f := range list {
		members, _ := f.(object)
		fields = append(fields, avroField{members["name"], members["type"]})
	}
	return fields
}

func readOptionalLong(r *avroread.Reader) *int64 {
	if r.Long() == null {
		return nil
	}
	return new(r.Long())
}

// skipFields skips the values of some fields, and returns their bytes.
func skipFields(r *avroread.Reader, fields []avroField) []byte {
	start := r.Rest()
	for _, f := range fields {
		skip(r, f.Type)
	}
	return start[:len(start)-len(r.Rest())]
}

// skip skips one value. typ is its Avro type as decoded JSON: a list for a union such as ["null","long"], an object, or a name.
func skip(r *avroread.Reader, typ any) {
	switch t := typ.(type) {
	case []any:
		branch := r.Long()
		if branch < 0 || branch >= int64(len(t)) {
			r.Fail()
			return
		}
		skip(r, t[branch])
	case object:
		skipComplex(r, t)
	case string:
		switch t {
		case "int", "long":
			r.Long()
		case "string", "bytes":
			r.Take(r.Long())
		default:
			r.Take(fixedSizes[t])
		}
	}
}

var fixedSizes = map[string]int64{"null": 0, "boolean": 1, "float": 4, "double": 8}

func skipComplex(r *avroread.Reader, t object) {
	switch t["type"] {
	case "record":
		list, _ := t["fields"].([]any)
		for _, f := range list {
			members, _ := f.(object)
			skip(r, members["type"])
		}
	case "fixed":
		size, _ := t["size"].(float64)
		r.Take(int64(size))
	case "array":
		r.Items(func() { skip(r, t["items"]) })
	default:
		skip(r, t["type"])
	}
}

// eachRecord calls read for each record of a container that this package has written. read must consume the whole record.
func eachRecord(c *avroread.Container, read func(*avroread.Reader)) error {
	err := c.EachBlock(func(records *avroread.Reader, count int64) error {
		for ; count > 0 && !records.IsDamaged(); count-- {
			read(records)
		}
		if records.IsDamaged() || len(records.Rest()) > 0 {
			return errDamaged
		}
		return nil
	})
	if err != nil { // A block that cannot be decompressed is damage too.
		return errDamaged
	}
	return nil
}
