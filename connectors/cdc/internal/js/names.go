package js

// Names recognises the members of objects whose members are known in advance. It expects them in the order of the
// previous object, which makes the usual case fast.
type Names struct {
	ids map[string]uint8
	raw [][]byte // "name": in the order of the previous object
	id  []uint8
}

// NewNames returns Names that numbers the given names 1, 2, …; 0 stands for any other member.
func NewNames(names ...string) *Names {
	n := &Names{ids: make(map[string]uint8, len(names))}
	for i, name := range names {
		n.ids[name] = uint8(i + 1)
	}
	return n
}

// Alias gives a second name to the member id.
func (n *Names) Alias(name string, id uint8) { n.ids[name] = id }

// Read reads the name of the k-th member at i and returns its identifier and the index of its value.
func (n *Names) Read(s string, i, k int) (id uint8, next int) {
	if k < len(n.raw) {
		if raw := n.raw[k]; len(s)-i > len(raw) && s[i:i+len(raw)] == string(raw) {
			i += len(raw)
			if s[i] <= ' ' {
				i = Space(s, i)
			}
			return n.id[k], i
		}
	}

	name, _, next := Member(s, i)
	if next < 0 {
		return 0, -1
	}

	id = n.ids[name]
	if k < 64 && k <= len(n.raw) && len(name) < 256 {
		if k == len(n.raw) {
			n.raw = append(n.raw, nil)
			n.id = append(n.id, 0)
		}
		n.raw[k] = append(append(n.raw[k][:0], s[i:i+len(name)+2]...), ':')
		n.id[k] = id
	}

	return id, next
}
