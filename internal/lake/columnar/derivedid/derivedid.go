// Package derivedid has the field IDs of published tables without column mapping, which their data files and all Iceberg schemas share.
//
// A reader of Iceberg that finds IDs in a file ignores the name mapping, so files and schemas must agree. Delta identifies such a column by
// its name, so the ID is a hash of the name, of the parent's ID, and of the type as far as Iceberg cannot widen it. No numbering is stored,
// and so none can be lost or contradicted by a rebuild, a restore, a failed commit or another engine. A reader with any other numbering
// finds no column at all, rather than a wrong one. Only a table that continues another writer's stores IDs, which never change (Keep).
//
// A table has these IDs from the version that sets Property.
// Tables store the results of the hash, which therefore must never change.
package derivedid

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"maps"
	"strconv"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lakeformat"
)

const (
	// Property marks a table whose files may have derived IDs. Its value is the version of the hash.
	Property = lakeformat.PropFieldIDs
	version  = "1"

	// The range is above the IDs that are counted from 1 and those of partition fields. It leaves room for the IDs that column mapping adds
	// later, below those that Iceberg reserves.
	firstID = 1_000_000
	idCount = 2_000_000_000
)

// Enabled reports whether a table with some properties has derived IDs.
func Enabled(properties map[string]string) bool { return properties[Property] == version }

// Enable returns a copy of a table's properties with derived IDs.
func Enable(properties map[string]string) map[string]string {
	enabled := map[string]string{Property: version}
	maps.Copy(enabled, properties)
	enabled[Property] = version
	return enabled
}

// ForFile returns the schema and the options with which a file of a table is written.
func ForFile(properties map[string]string, s schema.Schema, o columnar.WriterOptions) (schema.Schema, columnar.WriterOptions) {
	if o.Mapping != columnar.MapNone || !Enabled(properties) {
		return s, o
	}
	numbered, err := NumberFor(properties, s)
	if err != nil { // The file gets no IDs, and the export to Iceberg reports the reason.
		return s, o
	}
	o.Mapping = columnar.MapName
	return numbered, o
}

type numbering struct {
	paths map[int]string // by ID
	kept  keptIDs
	err   error
}

func (n *numbering) fields(parent int, prefix string, list []schema.Field) []schema.Field {
	out := make([]schema.Field, len(list))
	for i, f := range list {
		id := n.assign(parent, prefix, f.Name, f.Type)
		nested := map[string]int{}
		f.Type = n.parts(id, prefix, f.Name, f.Type, nested)
		metadata := map[string]json.RawMessage{}
		maps.Copy(metadata, f.Metadata)
		delete(metadata, columnar.KeyPhysicalName)
		delete(metadata, columnar.KeyNestedIDs)
		metadata[columnar.KeyColumnID] = json.RawMessage(strconv.Itoa(id))
		if len(nested) > 0 {
			metadata[columnar.KeyNestedIDs], _ = json.Marshal(nested) // It cannot fail for numbers.
		}

		f.Metadata = metadata
		out[i] = f
	}

	return out
}

// parts numbers what a type contains. path begins at the nearest field, and nested gets the IDs of its elements, keys and values.
func (n *numbering) parts(id int, prefix, path string, t schema.Type, nested map[string]int) schema.Type {
	part := func(name string, typ *schema.Type) *schema.Type {
		partID := n.assign(id, prefix+path+".", name, *typ)
		nested[path+"."+name] = partID
		return new(n.parts(partID, prefix, path+"."+name, *typ, nested))
	}

	switch t.Kind {
	case schema.Struct:
		t.Fields = n.fields(id, prefix+path+".", t.Fields)
	case schema.Array:
		t.Elem = part("element", t.Elem)
	case schema.Map:
		t.Key = part("key", t.Key)
		t.Elem = part("value", t.Elem)
	}

	return t
}

func (n *numbering) assign(parent int, prefix, name string, t schema.Type) int {
	input := identity(parent, name, t)
	sum := sha256.Sum256([]byte(input))
	id := cmp.Or(n.kept[input], firstID+int(binary.BigEndian.Uint64(sum[:])%idCount))
	if other, taken := n.paths[id]; taken {
		n.err = fmt.Errorf("the columns %q and %q have the same field ID", other, prefix+name)
	}
	n.paths[id] = prefix + name
	return id
}

// family is the same for the types between which Iceberg can widen a column. After any other change, Iceberg needs a new ID.
func family(t schema.Type) string {
	switch t.Kind {
	case schema.Byte, schema.Short, schema.Integer, schema.Long:
		return "long"
	case schema.Float, schema.Double:
		return "double"
	case schema.Decimal:
		return fmt.Sprintf("decimal(%d)", t.Scale)
	case schema.Struct:
		return "struct"
	case schema.Array:
		return "list"
	case schema.Map:
		return "map"
	}

	return t.String()
}
