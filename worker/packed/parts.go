package packed

import (
	"unsafe"
	"weak"

	"sluice.io/sluice/connectors"
)

// longArray refers to the unpacked elements of a long array for as long as somebody uses them. Several steps of a merge unpack the same
// change, and would otherwise hold a copy each, at ten times the packed size.
type longArray struct {
	first weak.Pointer[connectors.Value]
	end   int // the index in content.entries after the last element
}

// readParts returns the n parts of an array, map or struct that begin at an index of p.entries, and the index after them.
func (p *content) readParts(at, n int) (parts []connectors.Value, end int) {
	if n < manyParts {
		parts = make([]connectors.Value, n)
		return parts, p.readValues(at, parts)
	}

	if cached, ok := p.longArrays.Load(at); ok {
		array := cached.(longArray)
		if first := array.first.Value(); first != nil {
			return unsafe.Slice(first, n), array.end
		}
	}

	parts = make([]connectors.Value, n)
	end = p.readValues(at, parts)
	p.longArrays.Store(at, longArray{first: weak.Make(&parts[0]), end: end})
	return parts, end
}
