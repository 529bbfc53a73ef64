package capture

import (
	"fmt"
	"strings"
)

// ParseFields returns the entries of field.exclude.list. Each is DATABASE.COLLECTION.PATH, and * stands for any database or collection.
func ParseFields(list string) (entries []string, err error) {
	for entry := range strings.SplitSeq(list, ",") {
		entry = strings.TrimSpace(entry)
		if entry == "" {
			continue
		}
		parts := strings.Split(entry, ".")
		if len(parts) < 3 {
			return nil, fmt.Errorf("%s does not name a field of a collection: write it as DATABASE.COLLECTION.FIELD", entry)
		}

		for i, part := range parts {
			isWildcard := i < 2 && part == "*"
			if part == "" || (!isWildcard && strings.ContainsAny(part, `*\`)) {
				return nil, fmt.Errorf("%s is not DATABASE.COLLECTION.FIELD: write plain names, or * for a whole database or collection", entry)
			}
		}

		if parts[2] == "_id" {
			return nil, fmt.Errorf("%s is needed to identify documents: mask it in the sink, or exclude the collection", entry)
		}
		entries = append(entries, entry)
	}

	return entries, nil
}

// FieldIn returns the path that an entry of field.exclude.list names in a collection, and reports whether the entry applies to it.
func FieldIn(id TableID, entry string) (path string, ok bool) {
	for _, prefix := range []string{id.String(), id.Schema + ".*", "*." + id.Name, "*.*"} {
		if path, ok := strings.CutPrefix(entry, prefix+"."); ok {
			return path, true
		}
	}
	return "", false
}

// ExcludedFieldsOf returns the paths of the fields that are left out of the documents of a collection.
func (o *Options) ExcludedFieldsOf(id TableID) (paths []string) {
	for _, entry := range o.ExcludedFields {
		if path, ok := FieldIn(id, entry); ok {
			paths = append(paths, path)
		}
	}
	return paths
}
