package expr

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/sql/internal/numeral"
	"sluice.io/sluice/internal/sql/internal/pgtype"
	"sluice.io/sluice/internal/sql/syntax"
	"sluice.io/sluice/internal/text/jsontext"
	"sluice.io/sluice/internal/text/redact"
)

// asJSONB is the advice for making JSON of a value. Unlike to_json, it works in every dialect.
const asJSONB = "jsonb_build_object('v', x) -> 'v'"

// toJSONB casts text to JSON in the form in which PostgreSQL prints jsonb, and the lake stores it.
func toJSONB(x *Expr, try bool) (*Expr, error) {
	if x.Type.Kind != schema.String && x.Type.Kind != schema.Void {
		return nil, fmt.Errorf("%s can't become jsonb: write %s", x.Type, asJSONB)
	}

	e, err := texts(fmt.Sprint("to jsonb ", try), text, 1, []*Expr{x}, func(r *row) error {
		if err := r.meter.take(0, 16*int64(len(r.s[0]))); err != nil { // about the size of its tree
			return err
		}

		var document any
		d := json.NewDecoder(strings.NewReader(r.s[0]))
		d.UseNumber()
		if !json.Valid([]byte(r.s[0])) || d.Decode(&document) != nil {
			return misfit(false, try, r.s[0], "JSON", r.out, r.i)
		}
		r.out.Strs[r.i] = string(appendJSONB(nil, document))
		return nil
	})
	if err != nil {
		return nil, err
	}

	e.json = true
	return e, nil
}

// appendJSONB appends a decoded document. Shorter keys come first.
func appendJSONB(b []byte, document any) []byte {
	switch x := document.(type) {
	case map[string]any:
		b = append(b, '{')
		byLength := func(a, b string) int { return cmp.Or(len(a)-len(b), strings.Compare(a, b)) }
		for i, key := range slices.SortedFunc(maps.Keys(x), byLength) {
			if i > 0 {
				b = append(b, ", "...)
			}
			b = appendJSONB(append(jsontext.AppendString(b, key), ": "...), x[key])
		}
		return append(b, '}')
	case []any:
		b = append(b, '[')
		for i, element := range x {
			if i > 0 {
				b = append(b, ", "...)
			}
			b = appendJSONB(b, element)
		}
		return append(b, ']')
	case string:
		return jsontext.AppendString(b, x)
	case json.Number:
		number := numeralOf(string(x))
		if strings.Trim(number, "-0.") == "" {
			number = strings.TrimPrefix(number, "-")
		}
		return append(b, number...)
	case bool:
		return strconv.AppendBool(b, x)
	}

	return append(b, "null"...)
}

// hasKey is doc ? 'key': the text is a key of an object, an element of an array, or the whole document.
func hasKey(args []*Expr) (*Expr, error) {
	return texts("?", boolean, 2, args, func(r *row) error {
		document := strings.TrimSpace(r.s[0])
		if !json.Valid([]byte(document)) {
			return redact.Errorf("%.40q is not JSON: write CASE WHEN json_valid(x) THEN … END", redact.Value(document))
		}

		is := func(value string) bool { return value[0] == '"' && jsontext.Unquote(value) == r.s[1] }
		found := is(document)
		for key, value := range jsontext.Members(document) {
			found = found || is(cmp.Or(key, value))
		}
		r.out.Ints[r.i] = bit(found)
		return nil
	})
}

// jsonEqual reports whether two documents have the same values. 1.0 equals 1, and the order of keys does not count.
func jsonEqual(args []*Expr) (*Expr, error) {
	return jsonTest("jsonb =", args, func(_ *matcher, a, b any) bool { return sameDocument(a, b) })
}

func sameDocument(a, b any) bool {
	switch a := a.(type) {
	case map[string]any:
		members, ok := b.(map[string]any)
		return ok && maps.EqualFunc(a, members, sameDocument)
	case []any:
		elements, ok := b.([]any)
		return ok && slices.EqualFunc(a, elements, sameDocument)
	case json.Number:
		n, ok := b.(json.Number)
		return ok && numeral.Compare(numeralOf(string(a)), numeralOf(string(n))) == 0
	}

	return a == b // a is a string, a boolean or nil, so this cannot panic
}

// atKeys is doc #> '{a,0}' and doc #>> '{a,0}'. The keys are the arguments after the first. A number is an index in an array.
func (b *Binder) atKeys(n *syntax.Call, args []*Expr) (*Expr, error) {
	t := text
	if pgtype.IsJSON(args[0].Type) {
		t = args[0].Type
	}

	// The part is put into an array, so that -> and ->> of the dialect decide how it is printed.
	found, err := texts("at keys", t, len(args), args, func(r *row) error {
		part := strings.TrimSpace(r.s[0])
		if !json.Valid([]byte(part)) {
			return redact.Errorf("%.40q is not JSON: write CASE WHEN json_valid(x) THEN … END", redact.Value(part))
		}

		for keys := r.s[1:]; len(keys) > 0 && part != ""; keys = keys[1:] {
			if index, err := strconv.ParseInt(keys[0], 10, 32); err == nil && part[0] == '[' {
				part = jsonElement(part, index, false)
			} else {
				part = jsonMember(part, keys[0])
			}
		}

		r.out.Strs[r.i] = "[" + part + "]"
		return nil
	})
	if err != nil {
		return nil, err
	}

	arrow := map[string]string{"#>": "json_extract", "#>>": "json_extract_string"}[n.Name]
	first := &syntax.Literal{At: n.At, Kind: syntax.Number, Text: "0"}
	return b.Compose(&syntax.Call{At: n.At, Name: arrow, Args: []syntax.Node{Given(n.Place(), found), first}})
}

// jsonUnquote is MySQL's json_unquote: the text of a JSON string. It leaves other text as it is.
func jsonUnquote(args []*Expr) (*Expr, error) {
	return textFunc("json_unquote", 1, args, func(s []string, _ []int64) (string, error) {
		switch value := s[0]; {
		case len(value) < 2 || value[0] != '"' || value[len(value)-1] != '"':
			return value, nil
		case !json.Valid([]byte(value)):
			return "", redact.Errorf("%.40q is not a valid JSON string: write CASE WHEN json_valid(x) THEN … END", redact.Value(value))
		default:
			return jsontext.Unquote(value), nil
		}
	})
}

// uuidText matches the spellings of a UUID that PostgreSQL accepts, without their braces.
var uuidText = regexp.MustCompile(`^([0-9a-fA-F]{4}-?){7}[0-9a-fA-F]{4}$`)

// toUUID casts text to a UUID in lower case and with four hyphens, as the lake stores it.
func toUUID(x *Expr, try bool) (*Expr, error) {
	if x.Type.Kind != schema.String && x.Type.Kind != schema.Void {
		return nil, fmt.Errorf("%s can't become a uuid", x.Type)
	}

	return texts(fmt.Sprint("to uuid ", try), text, 1, []*Expr{x}, func(r *row) error {
		s := r.s[0]
		if strings.HasPrefix(s, "{") && strings.HasSuffix(s, "}") {
			s = s[1 : len(s)-1]
		}
		if !uuidText.MatchString(s) {
			return misfit(false, try, r.s[0], "a uuid", r.out, r.i)
		}

		s = strings.ToLower(strings.ReplaceAll(s, "-", ""))
		r.out.Strs[r.i] = s[:8] + "-" + s[8:12] + "-" + s[12:16] + "-" + s[16:20] + "-" + s[20:]
		return nil
	})
}
