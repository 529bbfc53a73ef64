package evolve

import (
	"encoding/json"
	"maps"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
)

// retype gives a field a type that has grown from its present one.
//
// Under column mapping, each element, key and value needs an ID, or the table cannot be published as Iceberg. A type can gain such parts:
// a column that has only had [] becomes a list of lists with [[1]]. Only those get an ID here. An older part without one stays so, since
// its files lack the ID too.
func (c *Columns) retype(f *schema.Field, have, want schema.Type) {
	// settle makes the source's type valid for a column, for example by escaping the names of new members.
	f.Type = c.settle(&have, want)
	if _, hasID := columnar.ColumnID(f); !hasID || !c.policy.Mapped {
		return
	}

	paths := newParts(columnar.PhysicalName(f, columnar.MapName), &have, &f.Type)
	if len(paths) == 0 {
		return
	}

	ids := map[string]int{}
	maps.Copy(ids, partIDs(f))
	for _, path := range paths {
		c.maxID++
		ids[path] = c.maxID
	}

	f.Metadata = maps.Clone(f.Metadata)
	f.Metadata[columnar.KeyNestedIDs], _ = json.Marshal(ids) // It cannot fail for numbers.
}

// partIDs returns the IDs of a field's elements, keys and values by their paths.
func partIDs(f *schema.Field) (ids map[string]int) {
	_ = json.Unmarshal(f.Metadata[columnar.KeyNestedIDs], &ids) // Only lists and maps have them.
	return ids
}

// newParts returns the paths of the parts that a type has gained, down to the next struct. old is nil if the part at path is new itself.
func newParts(path string, old, grown *schema.Type) (paths []string) {
	if old == nil {
		paths = []string{path}
	}
	if old == nil || old.Kind != grown.Kind {
		old = &schema.Type{}
	}

	switch grown.Kind {
	case schema.Array:
		paths = append(paths, newParts(path+".element", old.Elem, grown.Elem)...)
	case schema.Map:
		paths = append(paths, newParts(path+".key", old.Key, grown.Key)...)
		paths = append(paths, newParts(path+".value", old.Elem, grown.Elem)...)
	}

	return paths
}
