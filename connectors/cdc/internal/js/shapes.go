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
		if hasNames(s, names) {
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

	return r.sharedShape(names, hash, true)
}

// sharedShape returns the cached shape of some names, or a new one. That shares their texts unless they are borrowed.
func (r *Reader) sharedShape(names []string, hash uint64, areBorrowed bool) *connectors.Shape {
	if shape := r.shapes[hash]; hasNames(shape, names) {
		return shape
	}
	if r.shapes == nil {
		r.shapes = map[uint64]*connectors.Shape{}
	}

	if len(r.shapes) >= maxShapes {
		clear(r.shapes)
		clear(r.recent[:])
		r.usesPool = true
	}

	shape := r.uncachedShape(names, hash, areBorrowed)
	r.shapes[hash] = shape
	return shape
}

// uncachedShape is sharedShape for names that the Reader's own cache lacks.
func (r *Reader) uncachedShape(names []string, hash uint64, areBorrowed bool) *connectors.Shape {
	if r.usesPool {
		if shape := pooledShapes.get(hash); hasNames(shape, names) {
			return shape
		}
	}

	shape := &connectors.Shape{Names: append([]string{}, names...)}
	if areBorrowed {
		for i, name := range names {
			shape.Names[i] = strings.Clone(name)
		}
	}

	if r.usesPool {
		pooledShapes.put(hash, shape)
	}
	return shape
}

func hasNames(shape *connectors.Shape, names []string) bool {
	return shape != nil && slices.Equal(shape.Names, names)
}
