package js

import (
	"sync"

	"sluice.io/sluice/connectors"
)

// maxPoolBytes limits a shapePool (D9). A shape takes about shapeBytes, and each name takes nameBytes besides its text.
const maxPoolBytes, shapeBytes, nameBytes = 4 << 20, 128, 16

// shapePool has shapes by the hashes of their names. It is emptied when it is full, and is safe for concurrent use.
type shapePool struct {
	mu     sync.Mutex
	shapes map[uint64]*connectors.Shape
	bytes  int
}

// pooledShapes serves the Readers whose own caches have overflowed. A dozen optional members make thousands of shapes, which would take too
// much memory if each partition kept them for itself.
var pooledShapes shapePool

// get returns a shape with a hash, or nil.
func (p *shapePool) get(hash uint64) *connectors.Shape {
	p.mu.Lock()
	defer p.mu.Unlock()

	return p.shapes[hash]
}

func (p *shapePool) put(hash uint64, shape *connectors.Shape) {
	size := shapeBytes
	for _, name := range shape.Names {
		size += nameBytes + len(name)
	}

	p.mu.Lock()
	defer p.mu.Unlock()

	if p.shapes == nil {
		p.shapes = map[uint64]*connectors.Shape{}
	}
	p.shapes[hash] = shape
	p.bytes += size

	if p.bytes > maxPoolBytes {
		clear(p.shapes)
		p.bytes = 0
	}
}
