package mongo

import (
	"slices"
	"strings"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/x/bsonx/bsoncore"
)

// withoutFields returns a document without the fields at some paths. As in MongoDB's queries, a path that leads through an array applies
// to each of its elements, or to the one whose index it has. An excluded element becomes null, so that the others keep their indexes.
func withoutFields(whole bson.Raw, paths []string) bson.Raw {
	if whole == nil || len(paths) == 0 {
		return whole
	}
	return appendWithout(make([]byte, 0, len(whole)), whole, paths, false)
}

// appendWithout appends a document or an array without the fields at some paths.
func appendWithout(b, raw []byte, paths []string, isArray bool) []byte {
	start, b := bsoncore.AppendDocumentStart(b)
	elements, _ := bsoncore.Document(raw).Elements() // what cannot be read is left out
	for _, element := range elements {
		name, value := element.Key(), element.Value()
		if slices.Contains(paths, name) {
			if isArray {
				b = bsoncore.AppendNullElement(b, name)
			}
			continue
		}

		inner := pathsBelow(name, paths)
		if isArray {
			inner = append(inner, paths...)
		}

		isNested := value.Type == bsoncore.TypeEmbeddedDocument || value.Type == bsoncore.TypeArray
		if !isNested || len(inner) == 0 {
			b = append(b, element...)
			continue
		}
		b = appendWithout(bsoncore.AppendHeader(b, value.Type, name), value.Data, inner, value.Type == bsoncore.TypeArray)
	}

	b, _ = bsoncore.AppendDocumentEnd(b, start) // start is in b
	return b
}

// pathsBelow returns the rest of those paths that lead through a field.
func pathsBelow(field string, paths []string) (below []string) {
	for _, path := range paths {
		if rest, ok := strings.CutPrefix(path, field+"."); ok {
			below = append(below, rest)
		}
	}
	return below
}
