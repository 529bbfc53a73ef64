package query

import (
	"math"
	"net/url"
	"regexp"
	"strconv"
	"strings"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/sql/agg"
	"sluice.io/sluice/internal/sql/syntax"
)

// request is a request of PostgREST as a query.
type request struct {
	syntax.Select
	// columnsOfTable reads the table's schema. Few requests need it.
	columnsOfTable func() schema.Schema
}

// selectOf reads the parameters of a request. The table's name is not among them.
func selectOf(raw string, columns func() schema.Schema) (*request, error) {
	s := &request{syntax.Select{Limit: -1, From: []syntax.Source{{Version: -1}}}, columns}
	given := false
	for pair := range strings.SplitSeq(raw, "&") {
		if pair == "" {
			continue
		}

		k, v, _ := strings.Cut(pair, "=")
		key, err1 := url.QueryUnescape(k)
		value, err2 := url.QueryUnescape(v)
		if err1 != nil || err2 != nil {
			return nil, wrong("PGRST100", "the parameter %q is not percent-encoded", pair)
		}
		if isLatestOption(key, value) {
			continue
		}

		var err error
		switch key {
		case "select":
			given = true
			err = s.columns(value)
		case "order":
			err = s.order(value)
		case "limit":
			s.Limit, err = count(key, value)
		case "offset":
			s.Offset, err = count(key, value)
		case "columns", "on_conflict": // of writes
		case "and", "or", "not.and", "not.or":
			err = s.filter(s.group(key, value))
		default:
			err = s.filter(s.condition(key, value, func(v string) string { return v }))
		}

		if err != nil {
			return nil, err
		}
	}

	if !given {
		s.Items = []syntax.Item{{}}
	}
	return s, nil
}

func count(key, value string) (int64, error) {
	n, err := strconv.ParseInt(value, 10, 64)
	if err != nil || n < 0 {
		return 0, wrong("PGRST100", "%s is %q, but must be an integer", key, value)
	}
	return n, nil
}

// page reads a Range header: which rows, counted from 0. With limit or offset, these are the rows that both select.
func (s *request) page(header string) error {
	from, to, ok := strings.Cut(strings.TrimPrefix(header, "items="), "-")
	first, err := strconv.ParseInt(from, 10, 64)
	if !ok || err != nil || s.Limit == 0 {
		return nil // there is none, or it has another unit
	}

	last, err := strconv.ParseInt(to, 10, 64)
	if err != nil {
		last = math.MaxInt64
	}
	if s.Limit > 0 && s.Limit-1 <= last-s.Offset {
		last = s.Offset + s.Limit - 1
	}

	s.Offset = max(s.Offset, first)
	if last < s.Offset {
		return &fault{status: 416, Code: "PGRST103", Message: "Requested range not satisfiable"}
	}
	if last < math.MaxInt64 {
		s.Limit = last - s.Offset + 1
	}
	return nil
}

func (s *request) filter(n syntax.Node, err error) error {
	if err != nil {
		return err
	}
	if s.Where != nil {
		n = &syntax.Binary{Op: "AND", L: s.Where, R: n}
	}
	s.Where = n
	return nil
}

// braced matches the operators whose values are in braces or square brackets.
var braced = regexp.MustCompile(`(\.(cs|cd|ov)|\((any|all)\))\.$`)

// split splits a text at separators outside of brackets and quotes.
func split(text string, sep byte) []string {
	var out []string
	depth := 0
	braces := 0
	quoted := false

	from := 0
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case quoted && c == '\\':
			i++
		case c == '"':
			quoted = !quoted
		case quoted:
		case c == '(':
			depth++
		case (c == '{' || c == '[') && (braces > 0 || braced.MatchString(text[max(i-6, 0):i])):
			braces++
		case (c == '}' || c == ']') && braces > 0:
			braces--
		case c == ')':
			depth--
		case c == sep && depth == 0 && braces == 0:
			out = append(out, text[from:i])
			from = i + 1
		}
	}

	return append(out, text[from:])
}

// unquote removes double quotes and the backslashes inside of them.
func unquote(text string) string {
	if len(text) < 2 || text[0] != '"' || text[len(text)-1] != '"' {
		return text
	}

	var b strings.Builder
	for i := 1; i < len(text)-1; i++ {
		if text[i] == '\\' && i < len(text)-2 {
			i++
		}
		b.WriteByte(text[i])
	}

	return b.String()
}

// columns parses select: names, alias:name, name::type, name.sum() and count().
func (s *request) columns(text string) error {
	grouped := false
	var plain []syntax.Node
	for _, part := range split(text, ',') {
		part = strings.TrimSpace(part)
		if part == "" {
			continue
		}
		if part == "*" {
			s.Items = append(s.Items, syntax.Item{})
			continue
		}

		it, total, err := s.item(part)
		if err != nil {
			return err
		}
		grouped = grouped || total
		if !total {
			plain = append(plain, it.X)
		}
		s.Items = append(s.Items, it)
	}

	if len(s.Items) == 0 {
		s.Items = []syntax.Item{{}}
	}
	if grouped {
		s.GroupBy = plain
		if plain == nil {
			s.GroupBy = []syntax.Node{}
		}
	}

	return nil
}

func (s *request) item(part string) (it syntax.Item, total bool, err error) {
	text := part
	if pieces := split(strings.ReplaceAll(text, "::", "\x00\x00"), ':'); len(pieces) == 2 {
		it.As, text = unquote(pieces[0]), strings.ReplaceAll(pieces[1], "\x00\x00", "::")
	}

	text, cast, _ := strings.Cut(text, "::")
	switch call := strings.LastIndex(text, "("); {
	case text == "count()":
		it.X, total = &syntax.Call{Name: "count", Star: true}, true
		if it.As == "" {
			it.As = "count"
		}
	case call < 0:
		it.X = s.column(text)
		if _, plain := it.X.(*syntax.Name); it.As == "" && (!plain || cast != "") {
			parts := steps(text)
			it.As = parts[len(parts)-1]
		}
	default:
		dot := strings.LastIndexByte(text[:call], '.')
		if dot < 0 || text[call:] != "()" || !agg.Is(text[dot+1:call]) {
			return it, false, wrong("PGRST200", "%q would embed another table, which is not supported: use a JOIN at /sluice/v1/sql, or "+
				"create a gold table", part)
		}
		it.X, total = &syntax.Call{Name: text[dot+1 : call], Args: []syntax.Node{s.column(text[:dot])}}, true
		if it.As == "" {
			it.As = text[dot+1 : call]
		}
	}

	if cast != "" {
		t, err := schema.ParsePrimitive(typeNames(cast))
		if err != nil {
			return it, false, wrong("42704", "unknown type %q", cast)
		}
		it.X = &syntax.Cast{X: it.X, Type: t}
	}
	return it, total, nil
}

// typeNames returns our name for a type of PostgreSQL.
func typeNames(name string) string {
	if other, ok := map[string]string{
		"text":        "string",
		"int":         "integer",
		"int4":        "integer",
		"int8":        "long",
		"bigint":      "long",
		"float8":      "double",
		"numeric":     "decimal(38,10)",
		"bool":        "boolean",
		"timestamptz": "timestamp",
	}[name]; ok {
		return other
	}

	return name
}

// order reads column.desc.nullslast, as often as it likes.
func (s *request) order(text string) error {
	for _, part := range split(text, ',') {
		words := split(part, '.')
		o := syntax.Order{}
		nulls := ""
		for len(words) > 1 {
			switch last := words[len(words)-1]; last {
			case "asc":
			case "desc":
				o.Desc = true
			case "nullsfirst", "nullslast":
				nulls = last
			default:
				return wrong("PGRST100", "%q in order is neither asc, desc, nullsfirst nor nullslast; put a column name that contains a dot "+
					"in double quotes", last)
			}

			words = words[:len(words)-1]
		}

		o.X = s.column(words[0])
		o.NullsFirst = nulls == "nullsfirst" || (nulls == "" && o.Desc)
		if isJSON(o.X) {
			s.OrderBy = append(s.OrderBy, syntax.Order{X: numberIn(o.X), Desc: o.Desc, NullsFirst: o.NullsFirst})
			o.X = &syntax.Call{Name: "json_extract_string", Args: o.X.(*syntax.Call).Args}
		}
		s.OrderBy = append(s.OrderBy, o)
	}

	return nil
}

const maxNested = 50

// group reads (a.eq.1,or(b.is.null,c.gt.2)) under the name and, or, not.and or not.or.
func (s *request) group(key, value string) (syntax.Node, error) { return s.grouped(key, value, 0) }

func (s *request) grouped(key, value string, depth int) (syntax.Node, error) {
	if depth > maxNested {
		return nil, wrong("PGRST100", "the filter is nested deeper than %d", maxNested)
	}
	if len(value) < 2 || value[0] != '(' || value[len(value)-1] != ')' {
		return nil, wrong("PGRST100", "%s needs filters in parentheses: %s=(id.eq.5,total.gt.10)", key, key)
	}

	op := strings.ToUpper(strings.TrimPrefix(key, "not."))
	var out syntax.Node
	for _, part := range split(value[1:len(value)-1], ',') {
		n, err := s.member(strings.TrimSpace(part), depth)
		if err != nil {
			return nil, err
		}
		if out != nil {
			n = &syntax.Binary{Op: op, L: out, R: n}
		}
		out = n
	}

	if strings.HasPrefix(key, "not.") {
		out = &syntax.Unary{Op: "NOT", X: out}
	}
	return out, nil
}

func (s *request) member(part string, depth int) (syntax.Node, error) {
	for _, k := range []string{"and", "or", "not.and", "not.or"} {
		if rest, ok := strings.CutPrefix(part, k); ok && strings.HasPrefix(rest, "(") {
			return s.grouped(k, rest, depth+1)
		}
	}

	words := split(part, '.')
	if len(words) < 3 {
		return nil, wrong("PGRST100", "%q is not a filter: column.eq.value", part)
	}
	return s.condition(words[0], part[len(words[0])+1:], unquote)
}

// quantified reads like(any).{a%,b%}: the operator holds for any of the values, or for all.
func (s *request) quantified(name, op, how, value string) (syntax.Node, error) {
	join := map[string]string{"any": "OR", "all": "AND"}[how]
	knownOperator := operators[op] != "" || op == "like" || op == "ilike"
	isList := len(value) >= 3 && value[0] == '{' && value[len(value)-1] == '}'
	if join == "" || !knownOperator || !isList {
		return nil, wrong("PGRST100", "%s=%s(%s).%s is not a filter: %s=like(any).{a*,b*}", name, op, how, value, name)
	}

	var out syntax.Node
	for _, v := range split(value[1:len(value)-1], ',') {
		n, err := s.condition(name, op+"."+unquote(v), func(v string) string { return v })
		if err != nil {
			return nil, err
		}
		if out != nil {
			n = &syntax.Binary{Op: join, L: out, R: n}
		}
		out = n
	}

	return out, nil
}

var operators = map[string]string{"eq": "=", "neq": "<>", "gt": ">", "gte": ">=", "lt": "<", "lte": "<="}

// condition parses operator.value for a column. Quotes are part of the value, except in groups, where plain removes
// them.
func (s *request) condition(name, text string, plain func(string) string) (syntax.Node, error) {
	op, value, ok := strings.Cut(text, ".")
	if op == "not" && ok {
		n, err := s.condition(name, value, plain)
		return &syntax.Unary{Op: "NOT", X: n}, err
	}
	if base, how, some := strings.Cut(op, "("); some && ok {
		return s.quantified(name, base, strings.TrimSuffix(how, ")"), value)
	}

	x := s.column(name)
	switch {
	case !ok:
	case operators[op] != "":
		return s.compare(x, operators[op], plain(value))
	case op == "isdistinct":
		return s.compare(x, "IS DISTINCT FROM", plain(value))
	case op == "cs" || op == "cd" || op == "ov":
		return s.containment(name, op, plain(value))
	case op == "like" || op == "ilike":
		return &syntax.Like{X: x, Pattern: literal(strings.ReplaceAll(plain(value), "*", "%")), Fold: op == "ilike", Escape: `\`}, nil
	case op == "in":
		if len(value) < 2 || value[0] != '(' || value[len(value)-1] != ')' {
			return nil, wrong("PGRST100", `the operator "in" needs values in parentheses: %s=in.(1,2)`, name)
		}
		in := &syntax.In{X: x}
		if value == "()" { // as clients write an empty list
			return in, nil
		}

		for _, v := range split(value[1:len(value)-1], ',') {
			in.List = append(in.List, s.value(x, unquote(v)))
		}
		return in, nil
	case op == "is":
		switch strings.ToLower(value) {
		case "null", "unknown":
			return &syntax.IsNull{X: x}, nil
		case "not_null":
			return &syntax.Unary{Op: "NOT", X: &syntax.IsNull{X: x}}, nil
		case "true", "false":
			return &syntax.Unary{
				Op: "NOT",
				X: &syntax.Binary{
					Op: "IS DISTINCT FROM",
					L:  x,
					R: &syntax.Literal{
						Kind: syntax.Bool,
						Text: strings.ToLower(value),
					},
				},
			}, nil
		}

		return nil, wrong("PGRST100", `the operator "is" needs null, not_null, true, false or unknown, not %q`, value)
	}

	return nil, wrong("PGRST100", "%s=%s is not a filter: %s=eq.VALUE; the operators are eq, neq, gt, gte, lt, lte, like, ilike, in, is, "+
		"isdistinct, cs, cd and ov, each optionally preceded by not.", name, text, name)
}
