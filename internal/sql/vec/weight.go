package vec

import "sluice.io/sluice/connectors"

// partBytes is about the size of a nested value, or of one of its parts, without its text.
const partBytes = 64

// Weight returns the size of the texts and nested values if each were copied, however many of them share memory. It
// may stop counting above most.
func (v *Vec) Weight(most int64) (n int64) {
	for _, s := range v.Strs {
		n += int64(len(s))
	}
	for i := 0; i < len(v.Nested) && n <= most; i++ {
		n += weight(&v.Nested[i])
	}
	return n
}

func weight(x *connectors.Value) int64 {
	n, kids := partBytes+int64(len(x.Str)), x.Kids()
	for i := range kids {
		n += weight(&kids[i])
	}
	return n
}
