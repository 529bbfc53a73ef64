package nestedjson

import (
	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
)

// maxPooled limits the memory that a pool keeps, in values.
const maxPooled = 2048

// pool provides nested values. Once recycle has been called, it keeps them for reuse, so that rows of the usual sizes allocate nothing.
type pool struct {
	// spare has the values that are not in use, by the number of their parts. It is nil until the first call of recycle.
	spare [][]connectors.Value
	lent  []connectors.Value
	// size counts the values in both, and their parts.
	size int
}

// get returns a struct, list or map with n absent parts.
func (p *pool) get(kind schema.Kind, n int) connectors.Value {
	if n < len(p.spare) && len(p.spare[n]) > 0 {
		last := len(p.spare[n]) - 1
		v := p.spare[n][last]
		v.Kind = kind
		p.spare[n] = p.spare[n][:last]
		p.lent = append(p.lent, v)
		return v
	}

	v := connectors.Nested(kind, make([]connectors.Value, n))
	if p.spare != nil && p.size+n < maxPooled {
		p.size += n + 1
		p.lent = append(p.lent, v)
	}
	return v
}

// recycle takes back the values that get has returned.
func (p *pool) recycle() {
	if p.spare == nil {
		p.spare = [][]connectors.Value{}
	}

	for _, v := range p.lent {
		parts := v.Kids()
		clear(parts)
		for len(p.spare) <= len(parts) {
			p.spare = append(p.spare, nil)
		}
		p.spare[len(parts)] = append(p.spare[len(parts)], v)
	}

	p.lent = p.lent[:0]
}
