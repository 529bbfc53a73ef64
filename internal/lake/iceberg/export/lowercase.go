package export

import (
	"fmt"
	"strings"
)

// Athena cannot query a table of S3 Tables if the name of a field has an upper-case letter. An entry with lakeformat.EntryLowerCase
// shows all names in lower case. The files keep theirs, since readers find a field by its ID, or through the name mapping.

// lowerNames converts the names of some fields and of their members. taken has the original of each converted path.
func lowerNames(fields []field, prefix string, taken map[string]string) error {
	for i, f := range fields {
		path := prefix + f.Name
		if other, collides := taken[strings.ToLower(path)]; collides {
			return fmt.Errorf("%w: S3 Tables needs lower-case names, in which the columns %q and %q are the same; rename or exclude one of "+
				"them, and rebuild the table", ErrInexpressible, other, path)
		}

		taken[strings.ToLower(path)] = path
		fields[i].Name = strings.ToLower(f.Name)
		if err := lowerNames(membersOf(f.Type), path+".", taken); err != nil {
			return err
		}
	}

	return nil
}

// membersOf returns the fields of a struct, the element of a list, or the key and value of a map.
func membersOf(typ any) []field {
	nested, _ := typ.(object)
	members, _ := nested["fields"].([]field)
	for _, name := range []string{"element", "key", "value"} {
		if nested[name] != nil {
			members = append(members, field{Name: name, Type: nested[name]})
		}
	}
	return members
}

// shownName returns the name that a field has in Iceberg.
func (ex *exporter) shownName(name string) string {
	if ex.lowersNames {
		return strings.ToLower(name)
	}
	return name
}
