package js

import (
	"hash/maphash"
	"math/bits"
	"slices"
	"strings"

	"sluice.io/sluice/connectors"
)

// maxShapes is the number of shapes that a Reader caches. When it is exceeded, the cache is emptied. Rows with many optional members
// hardly ever repeat a shape, so a new one must be cheap for all its users.
const maxShapes = 512

var nameSeed = maphash.MakeSeed()

func hashName(name string) uint64 { return maphash.String(nameSeed, name) }

// extendHash returns the hash of a list of names with a further one.
func extendHash(list, name uint64) uint64 { return 31*bits.RotateLeft64(list, 7) + name }

// ShapeOf returns the shape of columns without declared types. Equal lists share one shape.
func (r *Reader) ShapeOf(names []string) *connectors.Shape {
	for _, s := range r.recent {
		if s != nil && slices.Equal(s.Names, names) {
			return s
		}
	}

	shape := r.shape(names)
	copy(r.recent[1:], r.recent[:])
	r.recent[0] = shape
	return shape
}

// shape returns the shape of some names, which may point into a record.
func (r *Reader) shape(names []string) *connectors.Shape {
	var hash uint64
	for _, name := range names {
		hash = extendHash(hash, hashName(name))
	}

	shape, isNew := r.sharedShape(names, hash)
	if isNew {
		for i, name := range names {
			shape.Names[i] = strings.Clone(name)
		}
	}
	return shape
}

// sharedShape returns the cached shape of some names, or a new one that shares their texts.
func (r *Reader) sharedShape(names []string, hash uint64) (_ *connectors.Shape, isNew bool) {
	if shape := r.shapes[hash]; shape != nil && slices.Equal(shape.Names, names) {
		return shape, false
	}
	if r.shapes == nil {
		r.shapes = map[uint64]*connectors.Shape{}
	}
	if len(r.shapes) >= maxShapes {
		clear(r.shapes)
		clear(r.recent[:])
	}

	shape := &connectors.Shape{Names: append([]string{}, names...)}
	r.shapes[hash] = shape
	return shape, true
}
