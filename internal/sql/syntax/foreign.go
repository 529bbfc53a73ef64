package syntax

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"sluice.io/sluice/connectors/schema"
)

const jsonElements = "write unnest(x -> '$.items[*]') AS u(item), which works only in the dialect sluice"

// tableFunctions has functions that other dialects allow in FROM, with an alternative for each.
var tableFunctions = map[string]string{
	"tumble": "select from the table itself, and GROUP BY time_bucket(INTERVAL 10 SECOND, ts)",
	"hop": "join a row for each step of a window, as in FROM t, (VALUES (0), (1), (2)) AS v(n), and GROUP BY " +
		"date_add('second', -2 * n, time_bucket(INTERVAL 2 SECOND, ts)) for windows of 6 seconds that start every 2",
	"json_array_elements":       jsonElements,
	"jsonb_array_elements":      jsonElements,
	"json_each":                 jsonElements,
	"json_array_elements_text":  jsonElements,
	"jsonb_array_elements_text": jsonElements,
	"range":                     "write generate_series(1, 10), which includes its end",
}

// wholeText matches patterns that cover a text from its start to its end. It has | only within simple brackets.
var wholeText = regexp.MustCompile(`^(\^|\.\*)([^|\\()]|\\.|\(([^\\()]|\\.)*\))*(\$|\.\*)$`)

// tilde parses an operator with a ~ and the pattern after it. ~~ and ~~* are LIKE and ILIKE, ~ and ~* match a regular expression,
// and a ! before them negates the result.
func (p *parser) tilde(x Node) (Node, error) {
	t := p.next()
	at := At(t.at)
	op, not := strings.CutPrefix(t.text, "!")
	match := func(pattern Node) Node {
		var m Node
		switch l := stringOf(pattern); {
		case strings.HasPrefix(op, "~~"):
			m = likeOperator(at, x, pattern, op == "~~*")
		case op == "~*":
			m = &Call{At: at, Name: "~*", Args: []Node{x, pattern}}
		case l != nil && wholeText.MatchString(l.Text):
			m = &Call{At: at, Name: "^~$", Args: []Node{x, pattern}}
		default: // PostgreSQL looks for the pattern anywhere in the text, while DuckDB matches the whole text
			m = &Call{At: at, Name: "~", Args: []Node{x, pattern}}
		}

		if not {
			m = &Unary{at, "NOT", m}
		}
		return m
	}
	if p.quantifierAt() {
		return p.quantified(at, t.text, x, match)
	}

	pattern, err := p.sum()
	if err != nil {
		return nil, err
	}
	return match(pattern), nil
}

// likeOperator returns PostgreSQL's LIKE, in which a backslash escapes. PostgreSQL prints another escape character as a call of
// like_escape.
func likeOperator(at At, x, pattern Node, fold bool) Node {
	like := &Like{At: at, X: x, Pattern: pattern, Escape: `\`, Fold: fold}
	if c, ok := pattern.(*Call); ok && c.Name == "like_escape" && len(c.Args) == 2 {
		if escape := stringOf(c.Args[1]); escape != nil && utf8.RuneCountInString(escape.Text) == 1 {
			like.Pattern, like.Escape = c.Args[0], escape.Text
		}
	}
	return like
}

// contained parses a sum and the operators of arrays and JSON after it, which bind more than comparisons.
func (p *parser) contained() (Node, error) {
	x, err := p.sum()
	for err == nil {
		t := p.peek()
		if !t.is("@>") && !t.is("<@") && !t.is("&&") && !t.is("?") {
			return x, nil
		}
		p.next()
		if err := p.operator(t.at); err != nil {
			return nil, err
		}

		var r Node
		r, err = p.sum()
		if t.is("<@") {
			x = &Call{At: At(t.at), Name: "@>", Args: []Node{r, x}}
		} else {
			x = &Call{At: At(t.at), Name: t.text, Args: []Node{x, r}}
		}
	}

	return nil, err
}

// pathArrow parses #> or #>> and the array of keys after it, which become further arguments.
func (p *parser) pathArrow(of Node) (Node, error) {
	t := p.next()
	path, err := p.castOperand()
	if err != nil {
		return nil, err
	}

	keys, ok, err := p.elementsOf(path)
	if err != nil {
		return nil, err
	}
	if !ok || len(keys) > maxDepth { // each key reads the document again
		return nil, p.fail(path.Place(), "%s needs a path of up to %d keys that is written out, such as '{address,city}'", t.text, maxDepth)
	}
	return &Call{At: At(t.at), Name: t.text, Args: append([]Node{of}, keys...)}, p.operator(t.at)
}

// castOperand parses a value and the casts after it.
func (p *parser) castOperand() (Node, error) {
	at := At(p.peek().at)
	x, err := p.primary()
	for err == nil && p.op("::") {
		x, err = p.castTo(at, x, false)
	}
	return x, err
}

// atTimeZone parses the zone after AT TIME ZONE.
func (p *parser) atTimeZone(at At, x Node) (Node, error) {
	if c, ok := x.(*Cast); ok && c.Type.Kind == schema.Timestamp && c.Name != "timestamptz" {
		c.Type = schema.Of(schema.TimestampNTZ) // every dialect that has AT TIME ZONE means this by TIMESTAMP
	}
	zone, err := p.castOperand()
	return &Call{At: at, Name: "timezone", Args: []Node{zone, x}}, cmp.Or(err, p.operator(int(at)))
}

// byteOrder consumes COLLATE "C" and its synonyms, which select the order that all text has here.
func (p *parser) byteOrder() bool {
	if !p.peek().is("COLLATE") || !slices.Contains([]string{"C", "POSIX", "ucs_basic"}, p.ahead(1).text) {
		return false
	}
	p.at += 2
	return true
}

var (
	// timeFields converts the parts of formats of to_char, in upper case, to those of strftime.
	timeFields = strings.NewReplacer("YYYY", "%Y", "HH24", "%H", "HH12", "%I", "HH", "%I", "MM", "%m", "DD", "%d", "MI", "%M", "SS", "%S")
	// timeFormat matches the formats that have only these, with separators.
	timeFormat = regexp.MustCompile(`^(YYYY|HH24|HH12|HH|MM|DD|MI|SS)([-/:., ]+(YYYY|HH24|HH12|HH|MM|DD|MI|SS))*$|^YYYYMM(DD)?$`)
)

// fromPostgres turns a call of a function of PostgreSQL into one of the function that does the same here.
func (p *parser) fromPostgres(c *Call) error {
	switch {
	case slices.Contains([]string{"coalesce", "nullif", "greatest", "least"}, c.Name):
		p.inferTypes(pointers(c.Args)...)
	case c.Name == "generate_series": // it returns rows
		array := *c
		array.Name = "generate_series[]"
		*c = Call{At: c.At, Name: "unnest", Args: []Node{&array}}
	case c.Name == "age" && len(c.Args) == 1:
		c.Args = []Node{&Call{At: c.At, Name: "current_date"}, c.Args[0]}
	case c.Name == "array_length" && len(c.Args) == 2: // of a dimension, which an empty array does not have
		if l, ok := c.Args[1].(*Literal); !ok || l.Text != "1" {
			return p.fail(c.Args[1].Place(), "arrays have one dimension: write array_length(x, 1)")
		}
		length := &Call{At: c.At, Name: c.Name, Args: c.Args[:1]}
		c.Name, c.Args = "nullif", []Node{length, &Literal{c.At, Number, "0"}}
	case c.Name == "date_bin":
		c.Name = "time_bucket"
	case c.Name == "to_char" && len(c.Args) == 2:
		l := stringOf(c.Args[1])
		if l == nil || !timeFormat.MatchString(strings.ToUpper(l.Text)) {
			return p.fail(c.Args[1].Place(), "to_char takes only YYYY, MM, DD, HH24, HH12, MI and SS with separators: use "+
				"strftime(x, '%%d %%b %%Y') for other formats of times, and round(x, 2) or CAST for numbers")
		}
		c.Name, c.Args[1] = "strftime", &Literal{l.At, String, timeFields.Replace(strings.ToUpper(l.Text))}
	}

	return nil
}
