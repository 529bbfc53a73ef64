package rows

import (
	"encoding/json"
	"hash/maphash"
	"slices"
)

// ColumnDifference says in how many pairs of rows with the same key a column differs.
type ColumnDifference struct {
	Name     string
	Rows     int64
	Examples []ValueDifference
}

// ValueDifference has a key as a JSON object, and the values of a column in both snapshots as canonical JSON.
type ValueDifference struct{ Key, A, B string }

// examplesOfColumn limits ColumnDifference.Examples.
const examplesOfColumn = 3

// cells splits lines of canonical JSON into their members.
type cells struct {
	names   []string // sorted, as in the lines
	key     []int    // indexes in names
	members [][]byte // "name":value, of the last line
	text    []byte
}

func newCells(columns, key []string) *cells {
	c := &cells{names: slices.Sorted(slices.Values(columns))}
	for i, name := range c.names {
		if slices.Contains(key, name) {
			c.key = append(c.key, i)
		}
	}
	return c
}

// split sets the members to those of a line.
func (c *cells) split(line []byte) {
	c.members = c.members[:0]
	depth, from, quoted := 0, 1, false
	for i := 1; i < len(line); i++ {
		switch b := line[i]; {
		case quoted && b == '\\':
			i++
		case b == '"':
			quoted = !quoted
		case quoted:
		case depth == 0 && (b == ',' || b == '}'):
			c.members, from = append(c.members, line[from:i]), i+1
		case b == '{' || b == '[':
			depth++
		case b == '}' || b == ']':
			depth--
		}
	}
}

// keyText returns the key of the last line as a JSON object. It is valid until the next call.
func (c *cells) keyText() []byte {
	c.text = append(c.text[:0], '{')
	for _, i := range c.key {
		c.text = append(append(c.text, c.members[i]...), ',')
	}
	c.text[len(c.text)-1] = '}'
	return c.text
}

// value returns a value of the last line.
func (c *cells) value(i int) string {
	var one map[string]json.RawMessage
	_ = json.Unmarshal(slices.Concat([]byte("{"), c.members[i], []byte("}")), &one) // canonical JSON is valid
	return string(one[c.names[i]])
}

// pairs matches rows that only the first snapshot has with those of the same key that only the second has. It keeps hashes, not values.
type pairs struct {
	*cells
	seed    maphash.Seed
	waiting map[rowHash][]unpaired // by key
	columns []ColumnDifference
	changed int64
	// wanted are the examples that lack their value in the first snapshot, by its row.
	wanted map[rowHash][]exampleAt
}

type unpaired struct {
	row    rowHash
	values []uint64
}

type exampleAt struct{ column, index int }

func newPairs(c *cells) *pairs {
	return &pairs{
		cells:   c,
		seed:    maphash.MakeSeed(),
		waiting: map[rowHash][]unpaired{},
		columns: make([]ColumnDifference, len(c.names)),
		wanted:  map[rowHash][]exampleAt{},
	}
}

// rowsEach returns how many rows of DiffOptions.MemoryRows a waiting row counts as.
func (p *pairs) rowsEach() int64 { return 5 + int64(len(p.names))/3 }

// add keeps the last line, which is of the first snapshot.
func (p *pairs) add(key, row rowHash) {
	values := make([]uint64, len(p.members))
	for i, m := range p.members {
		values[i] = maphash.Bytes(p.seed, m)
	}
	p.waiting[key] = append(p.waiting[key], unpaired{row, values})
}

// match compares the last line, which is of the second snapshot, with a waiting one.
func (p *pairs) match(key rowHash) {
	waiting := p.waiting[key]
	if len(waiting) == 0 {
		return
	}
	p.waiting[key] = waiting[1:]
	p.changed++

	for i, m := range p.members {
		if maphash.Bytes(p.seed, m) == waiting[0].values[i] {
			continue
		}
		c := &p.columns[i]
		c.Rows++
		if len(c.Examples) < examplesOfColumn {
			p.wanted[waiting[0].row] = append(p.wanted[waiting[0].row], exampleAt{i, len(c.Examples)})
			c.Examples = append(c.Examples, ValueDifference{Key: string(p.keyText()), B: p.value(i)})
		}
	}
}

// complete adds the values of a row of the first snapshot to its examples.
func (p *pairs) complete(row rowHash, line []byte) {
	for _, at := range p.wanted[row] {
		p.split(line)
		p.columns[at.column].Examples[at.index].A = p.value(at.column)
	}
}

// result returns the columns that differ, by name.
func (p *pairs) result() (out []ColumnDifference) {
	for i, c := range p.columns {
		c.Name = p.names[i]
		if c.Rows > 0 {
			out = append(out, c)
		}
	}
	return out
}
