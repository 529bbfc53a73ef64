package expr

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"

	"sluice.io/sluice/internal/lakeformat/pgcolumn"
	"sluice.io/sluice/internal/sql/internal/pgtype"
	"sluice.io/sluice/internal/sql/vec"
	"sluice.io/sluice/internal/text/jsontext"
	"sluice.io/sluice/internal/text/redact"
)

func isJSONB(e *Expr) bool { return pgtype.Name(e.Type) == pgcolumn.JSONB }

// pgJSON binds x -> key and x ->> key. A key is never a path.
func pgJSON(unquote bool, args []*Expr) (*Expr, error) {
	if !whole(args[1].Type) {
		return jsonPart("member", unquote, 2, args, func(doc string, r *row) string { return jsonMember(doc, r.s[1]) })
	}
	binary := isJSONB(args[0])
	return jsonPart(fmt.Sprint("element ", binary), unquote, 1, args, func(doc string, r *row) string {
		return jsonElement(doc, r.ints[1], binary)
	})
}

// pgJSONPath binds x #> path and x #>> path. The keys are the arguments after the first.
func pgJSONPath(unquote bool, args []*Expr) (*Expr, error) {
	return jsonPart("path", unquote, len(args), args, func(doc string, r *row) string {
		for _, key := range r.s[1:] {
			if doc == "" {
				break
			}
			if index, err := strconv.ParseInt(key, 10, 32); err == nil && doc[0] == '[' {
				doc = jsonElement(doc, index, false)
			} else {
				doc = jsonMember(doc, key)
			}
		}

		return doc
	})
}

// jsonPart returns the part of a document that find selects, with the spelling that it has there. The first count arguments are texts.
func jsonPart(name string, unquote bool, count int, args []*Expr, find func(doc string, r *row) string) (e *Expr, err error) {
	if vec.ClassOf(args[0].Type) == vec.Nested {
		args[0], err = toJSON(args[0])
		if err != nil {
			return nil, err
		}
	}

	t := pgtype.Text(pgcolumn.JSON)
	if unquote {
		t = text
	} else if pgtype.IsJSON(args[0].Type) {
		t = args[0].Type
	}

	e, err = texts(fmt.Sprint("JSON ", name, unquote), t, count, args, func(r *row) error {
		doc := strings.TrimSpace(r.s[0])
		if !json.Valid([]byte(doc)) {
			return redact.Errorf("%.40q is not JSON: write CASE WHEN json_valid(x) THEN … END", redact.Value(doc))
		}

		switch part := find(doc, r); {
		case part == "" || (unquote && part == "null"):
			r.out.SetNull(r.i)
		case unquote && part[0] == '"':
			r.out.Strs[r.i] = jsontext.Unquote(part)
		default:
			r.out.Strs[r.i] = part
		}

		return nil
	})
	if err == nil && !unquote {
		e.unquoted, err = jsonPart(name, true, count, args, find)
	}
	return e, err
}

// jsonMember returns the value of a key in an object, or "". Of equal keys the last counts.
func jsonMember(doc, name string) (part string) {
	for key, value := range jsontext.Members(doc) {
		if key != "" && jsontext.Unquote(key) == name {
			part = value
		}
	}
	return part
}

// jsonElement returns an element of an array, or "". A scalar of jsonb counts as an array that has only it.
func jsonElement(doc string, index int64, binary bool) (part string) {
	if binary && doc[0] != '{' && doc[0] != '[' && (index == 0 || index == -1) {
		return doc
	}
	jsontext.Index(index).Find(doc, func(found string) { part = found })
	return part
}
