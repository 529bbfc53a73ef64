package flat

import "sluice.io/sluice/connectors"

// metadata has what a record says besides its row. That is so little that a list is faster than a map.
type metadata struct{ members []member }

type member struct {
	name  string
	value connectors.Value
}

// get returns an absent value if the record does not have the name.
func (m *metadata) get(name string) connectors.Value {
	if i := m.index(name); i >= 0 {
		return m.members[i].value
	}
	return connectors.Value{}
}

func (m *metadata) set(name string, v connectors.Value) {
	if i := m.index(name); i >= 0 {
		m.members[i].value = v
		return
	}
	m.members = append(m.members, member{name, v})
}

func (m *metadata) index(name string) int {
	for i := range m.members {
		if m.members[i].name == name {
			return i
		}
	}
	return -1
}

func (m *metadata) reset() {
	clear(m.members)
	m.members = m.members[:0]
}
