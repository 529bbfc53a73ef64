package export

import (
	"bytes"
	"compress/flate"
	"crypto/rand"
	"encoding/binary"
	"encoding/json"
	"maps"
	"slices"
)

// avro is data in Avro's binary encoding.
type avro []byte

// Branches of a union with null. The empty array has the same byte as null.
const (
	null    = 0
	present = 1
)

func (a *avro) long(numbers ...int64) {
	for _, n := range numbers {
		*a = binary.AppendVarint(*a, n)
	}
}

func (a *avro) optionalLong(n *int64) {
	if n == nil {
		a.long(null)
	} else {
		a.long(present, *n)
	}
}

func (a *avro) text(s string) {
	a.long(int64(len(s)))
	*a = append(*a, s...)
}

// array is an array that is being encoded.
type array struct {
	n     int64
	items avro
}

// next begins an item.
func (l *array) next() *avro {
	l.n++
	return &l.items
}

// optionalArray appends l, which is then empty again.
func (a *avro) optionalArray(l *array) {
	a.long(present)
	if l.n > 0 {
		a.long(l.n)
		*a = append(*a, l.items...)
	}
	a.long(0)
	l.n, l.items = 0, l.items[:0]
}

// container is an Avro object container file that is being written.
type container struct {
	header map[string]string
	blocks avro
	marker [16]byte
	block  array
	packer *flate.Writer
}

// blockSize is the number of bytes after which a block of a container ends.
const blockSize = 1 << 20

func newContainer(recordSchema object, header map[string]string) *container {
	c := &container{header: header}
	c.packer, _ = flate.NewWriter(nil, flate.BestSpeed) // the level is valid
	_, _ = rand.Read(c.marker[:])                       // it never fails
	header["avro.schema"], header["avro.codec"] = jsonText(recordSchema), "deflate"
	return c
}

// next begins a record.
func (c *container) next() *avro {
	if len(c.block.items) >= blockSize {
		c.endBlock()
	}
	return c.block.next()
}

func (c *container) endBlock() {
	var packed bytes.Buffer
	c.packer.Reset(&packed)
	_, _ = c.packer.Write(c.block.items) // a buffer takes everything
	_ = c.packer.Close()
	c.blocks.long(c.block.n, int64(packed.Len()))
	c.blocks = append(append(c.blocks, packed.Bytes()...), c.marker[:]...)
	c.block.n, c.block.items = 0, c.block.items[:0]
}

// bytes returns the complete file.
func (c *container) bytes() []byte {
	if c.block.n > 0 {
		c.endBlock()
	}

	head := avro("Obj\x01")
	head.long(int64(len(c.header)))
	for _, k := range slices.Sorted(maps.Keys(c.header)) {
		head.text(k)
		head.text(c.header[k])
	}
	head.long(0)
	return slices.Concat(head, c.marker[:], c.blocks)
}

// object is a JSON object.
type object = map[string]any

// jsonText encodes what consists of texts, numbers, lists and objects, which cannot fail.
func jsonText(v any) string {
	text, _ := json.Marshal(v)
	return string(text)
}

// The following functions describe Avro schemas with Iceberg's field ids.

func record(name string, fields ...object) object {
	return object{"type": "record", "name": name, "fields": append([]object{}, fields...)}
}

func addFields(record object, fields ...object) {
	earlier, _ := record["fields"].([]object)
	record["fields"] = append(earlier, fields...)
}

func required(id int, name string, typ any) object {
	return object{"field-id": id, "name": name, "type": typ}
}

func optional(id int, name string, typ any) object {
	return object{"field-id": id, "name": name, "type": []any{"null", typ}, "default": nil}
}

func listOf(elementID int, items any) object {
	return object{"type": "array", "items": items, "element-id": elementID}
}
