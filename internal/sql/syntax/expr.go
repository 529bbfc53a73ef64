package syntax

import (
	"strconv"
	"strings"
	"unicode/utf8"
)

// expr reads an expression: OR binds least.
func (p *parser) expr() (Node, error) {
	p.depth++
	if p.depth > maxDepth {
		return nil, LimitErrorf(p.text, p.peek().at, "the query is nested deeper than %d", maxDepth)
	}
	defer func() { p.depth-- }()
	return p.chain(func() (Node, error) { return p.chain(p.not, "AND") }, "OR")
}

// chain parses operands with operators between them, from left to right.
func (p *parser) chain(operand func() (Node, error), ops ...string) (Node, error) {
	l, err := operand()
next:
	for err == nil {
		t := p.peek()
		for _, o := range ops {
			if !t.is(o) {
				continue
			}
			p.next()
			if err := p.operator(t.at); err != nil {
				return nil, err
			}

			var r Node
			r, err = operand()
			if o == "^" {
				l = &Call{At: At(t.at), Name: o, Args: []Node{l, r}}
			} else {
				l = &Binary{At(t.at), o, l, r}
			}

			continue next
		}

		return l, nil
	}

	return nil, err
}

// operator counts an operator.
func (p *parser) operator(at int) error {
	p.ops++
	if p.ops > maxOperators {
		return LimitErrorf(p.text, at, "the query has more than %d operators: write x IN (…) for x = 1 OR x = 2", maxOperators)
	}
	return nil
}

func (p *parser) not() (Node, error) {
	t := p.peek()
	if !p.word("NOT") {
		return p.comparison()
	}
	p.depth++
	if p.depth > maxDepth {
		return nil, LimitErrorf(p.text, t.at, "the query is nested deeper than %d", maxDepth)
	}
	defer func() { p.depth-- }()

	x, err := p.not()
	return &Unary{At(t.at), "NOT", x}, err
}

var comparisons = map[string]string{
	"=":   "=",
	"==":  "=",
	"!=":  "<>",
	"<>":  "<>",
	"<":   "<",
	"<=":  "<=",
	">":   ">",
	">=":  ">=",
	"<=>": "IS NOT DISTINCT FROM",
}

// comparison parses a sum and the comparison after it.
func (p *parser) comparison() (Node, error) {
	x, err := p.contained()
	for again := false; err == nil; again = true {
		t := p.peek()
		at := At(t.at)
		if again {
			if err := p.operator(t.at); err != nil {
				return nil, err
			}
		}

		if o := comparisons[t.text]; o != "" && t.kind == 'o' {
			p.next()
			x, err = p.comparedTo(at, o, x)
			continue
		}

		if t.kind == 'o' && strings.Contains(t.text, "~") {
			x, err = p.tilde(x)
			continue
		}
		if p.word("IS") {
			x, err = p.is(at, x)
			continue
		}

		if p.word("ISNULL") {
			x = &IsNull{at, x}
			continue
		}
		if p.word("NOTNULL") || p.word("NOT", "NULL") {
			x = &Unary{at, "NOT", &IsNull{at, x}}
			continue
		}

		start := p.at
		not := p.word("NOT")
		var out Node
		switch {
		case p.word("IN"):
			out, err = p.in(at, x)
		case p.word("BETWEEN"):
			var from, to Node
			from, err = p.sum()
			if err != nil {
				return nil, err
			}
			if !p.word("AND") {
				return nil, p.fail(p.peek().at, "AND expected after BETWEEN")
			}

			to, err = p.sum()
			if err == nil {
				err = p.repeat(x)
			}
			out = &Binary{at, "AND", p.compared(at, ">=", x, from), p.compared(at, "<=", x, to)}
		case p.word("LIKE"):
			out, err = p.like(at, x, false)
		case p.word("ILIKE"):
			out, err = p.like(at, x, true)
		case p.word("SIMILAR", "TO"):
			err = p.fail(t.at, "SIMILAR TO is not supported, since dialects differ in its patterns: use LIKE or regexp_full_match(x, pattern)")
		case p.ahead(1).kind == 's' && (p.word("REGEXP") || p.word("RLIKE")):
			var pattern Node
			pattern, err = p.sum()
			out = &Call{At: at, Name: "regexp_matches", Args: []Node{x, pattern}}
		default:
			p.at = start
			return x, nil
		}

		if not {
			out = &Unary{at, "NOT", out}
		}
		x = out
	}

	return nil, err
}

// comparedTo parses the right side of a comparison. If NULL counts as a value the result is a Binary of IS DISTINCT FROM.
func (p *parser) comparedTo(at At, o string, l Node) (Node, error) {
	if p.quantifierAt() {
		return p.quantified(at, o, l, func(r Node) Node { return p.compared(at, o, l, r) })
	}
	r, err := p.contained()
	if err != nil {
		return nil, err
	}
	return p.compared(at, o, l, r), nil
}

// compared returns a comparison.
func (p *parser) compared(at At, o string, l, r Node) Node {
	p.inferTypes(&l, &r)
	switch jsonb := isJSONB(l) || isJSONB(r); { // the same document can be written in many ways
	case jsonb && o == "=":
		return &Call{At: at, Name: "jsonb =", Args: []Node{l, r}}
	case jsonb && o == "<>":
		return &Unary{at, "NOT", p.compared(at, "=", l, r)}
	case o == "IS NOT DISTINCT FROM":
		return &Unary{at, "NOT", &Binary{at, "IS DISTINCT FROM", l, r}}
	}

	return &Binary{at, o, l, r}
}

func (p *parser) is(at At, x Node) (Node, error) {
	not := p.word("NOT")
	var out Node
	switch {
	case p.word("NULL"), p.word("UNKNOWN"):
		out = &IsNull{at, x}
	case p.word("TRUE"):
		out = &Unary{at, "NOT", &Binary{at, "IS DISTINCT FROM", x, &Literal{at, Bool, "true"}}}
	case p.word("FALSE"):
		out = &Unary{at, "NOT", &Binary{at, "IS DISTINCT FROM", x, &Literal{at, Bool, "false"}}}
	case p.word("DISTINCT", "FROM"):
		r, err := p.sum()
		if err != nil {
			return nil, err
		}
		out = p.compared(at, "IS DISTINCT FROM", x, r)
	default:
		return nil, p.fail(p.peek().at, "IS needs NULL, TRUE, FALSE or DISTINCT FROM")
	}

	if not {
		out = &Unary{at, "NOT", out}
	}
	return out, nil
}

func (p *parser) in(at At, x Node) (Node, error) {
	if p.nested() {
		q, err := p.inner()
		return &In{At: at, X: x, Query: q}, err
	}
	if err := p.want("(", "IN"); err != nil {
		return nil, err
	}

	list, err := p.list()
	if err != nil {
		return nil, err
	}
	return p.among(at, x, list), p.want(")", "the list of IN")
}

// among returns x IN (list).
func (p *parser) among(at At, x Node, list []Node) Node {
	in := &In{At: at, X: x, List: list}
	p.inferTypes(append(pointers(list), &in.X)...)
	return in
}

func (p *parser) like(at At, x Node, fold bool) (Node, error) {
	if p.quantifierAt() {
		return p.quantified(at, "LIKE", x, func(pattern Node) Node { return likeOperator(at, x, pattern, fold) })
	}
	pattern, err := p.sum()
	if err != nil {
		return nil, err
	}

	l := &Like{At: at, X: x, Pattern: pattern, Fold: fold}
	if p.word("ESCAPE") {
		t := p.next()
		l.Escape = t.text
		if t.kind != 's' || utf8.RuneCountInString(t.text) != 1 {
			return nil, p.fail(t.at, "ESCAPE needs one character in quotes")
		}
	}

	return l, nil
}

func (p *parser) sum() (Node, error) {
	return p.chain(func() (Node, error) { return p.chain(p.power, "*", "/", "%", "//", "DIV") }, "+", "-", "||")
}

func (p *parser) power() (Node, error) { return p.chain(p.signed, "^") }

func (p *parser) signed() (Node, error) {
	t := p.peek()
	minus := false
	for p.peek().is("-") || p.peek().is("+") {
		minus = minus != p.next().is("-")
	}

	x, err := p.primary()
	for err == nil {
		if o := p.peek(); o.is("[") {
			x, err = p.subscript(x)
		} else if o.is(".") && p.ahead(1).names() {
			p.next()
			name := p.next() // items[1].sku means items[1]['sku']
			x = &Subscript{At(o.at), x, &Literal{At(name.at), String, name.text}}
		} else if p.op("::") {
			x, err = p.castTo(At(t.at), x, false)
		} else if o.is("->") || o.is("->>") {
			x, err = p.arrow(x)
		} else if o.is("#>") || o.is("#>>") {
			x, err = p.pathArrow(x)
		} else if p.word("AT", "TIME", "ZONE") {
			x, err = p.atTimeZone(At(o.at), x)
		} else if !p.byteOrder() {
			break
		}
	}

	if err != nil || !minus {
		return x, err
	}

	if l, ok := x.(*Literal); ok && l.Kind == Number {
		text, negative := strings.CutPrefix(l.Text, "-") // in brackets, or a parameter
		if !negative {
			text = "-" + text
		}
		return &Literal{At(t.at), Number, text}, nil
	}

	return &Unary{At(t.at), "-", x}, nil
}

// arrow reads -> or ->> and the key or path after it.
func (p *parser) arrow(of Node) (Node, error) {
	t := p.next()
	if err := p.operator(t.at); err != nil {
		return nil, err
	}
	c := &Call{At: At(t.at), Name: "json_extract"}
	if t.text == "->>" {
		c.Name = "json_extract_string"
	}

	if n := p.ahead(1); p.peek().is("-") && n.kind == 'n' {
		p.at += 2
		c.Args = []Node{of, &Literal{At(n.at), Number, "-" + n.text}}
		return c, nil
	}

	key, err := p.primary()
	c.Args = []Node{of, key}
	return c, err
}

// subscript reads a key in square brackets.
func (p *parser) subscript(of Node) (Node, error) {
	at := At(p.next().at)
	key, err := p.signed()
	if err != nil {
		return nil, err
	}

	l, ok := key.(*Literal)
	if !ok || (l.Kind != String && l.Kind != Number) {
		return nil, p.fail(key.Place(), "a key in brackets must be a string in single quotes or a number: x['city']")
	}
	return &Subscript{at, of, l}, p.want("]", "the key")
}

func (p *parser) primary() (Node, error) {
	t := p.next()
	at := At(t.at)
	switch t.kind {
	case 'n':
		return &Literal{at, Number, t.text}, nil
	case 's':
		return &Literal{at, String, t.text}, nil
	case 'x':
		return &Literal{at, Bytes, t.text}, nil
	case 'c', 'q':
		if t.kind == 'q' && p.op("(") { // PostgreSQL prints "left"(x, 1), because LEFT is a keyword
			return p.call(at, t.text)
		}
		return p.name(t)
	case 'w':
		return p.startingWith(t)
	case 'o':
		switch t.text {
		case "(":
			if s := p.peek(); s.is("SELECT") || (s.is("WITH") && p.ahead(1).names()) {
				p.at--
				q, err := p.inner()
				return &Subquery{At: at, Query: q}, err
			}

			x, err := p.expr()
			if err != nil {
				return nil, err
			}
			if p.peek().is(",") {
				return nil, p.fail(t.at, "rows of several values are not supported: compare each with AND, or use EXISTS (SELECT … WHERE …)")
			}
			return x, p.want(")", "(")
		case "?", "$":
			p.at--
			return p.param()
		}
	}

	if t.kind == 0 {
		return nil, p.fail(t.at, "it ends too early")
	}
	return nil, p.fail(t.at, "a column, a value or a function expected")
}

// param returns the value of a ? or $1.
func (p *parser) param() (Node, error) {
	t := p.next()
	n := p.asked

	if t.text == "$" {
		d := p.next()
		k, err := strconv.Atoi(d.text)
		if err != nil || d.kind != 'n' || k < 1 {
			return nil, p.fail(t.at, "$ needs the number of a parameter: $1")
		}
		n = k - 1
	} else {
		p.asked++
	}

	if n >= len(p.params) {
		return nil, p.fail(t.at, "parameter %d has no value: %d were given", n+1, len(p.params))
	}
	l := p.params[n]
	l.At = At(t.at)
	return &l, nil
}

// startingWith parses an expression that begins with a certain word.
func (p *parser) startingWith(t token) (Node, error) {
	at := At(t.at)
	word := strings.ToUpper(t.text)
	n := p.peek()
	switch {
	case word == "NULL":
		return &Literal{at, Null, ""}, nil
	case word == "TRUE" || word == "FALSE":
		return &Literal{at, Bool, strings.ToLower(t.text)}, nil
	case word == "CASE" && !n.is(".") && n.kind != 0 && (n.kind != 'o' || n.is("(")):
		return p.caseOf(at)
	case word == "INTERVAL" && (n.kind == 'n' || n.kind == 's' || n.is("-")):
		return p.interval(at)
	case p.typedLiteralAt(word):
		return p.typedLiteral(t)
	case word == "ARRAY" && n.is("[") && t.kind == 'w':
		return p.array(at)
	case word == "ARRAY" && p.nested():
		return nil, p.fail(t.at, "ARRAY(SELECT …) is not supported: write (SELECT array_agg(x ORDER BY y) FROM …)")
	case word == "EXISTS" && p.nested():
		q, err := p.inner()
		return &Subquery{At: at, Query: q, Exists: true}, err
	case word == "SELECT":
		return nil, p.fail(t.at, "a query in an expression needs brackets of its own: (SELECT …)")
	case n.is("("):
		p.next()
		return p.call(at, strings.ToLower(t.text))
	case word == "CURRENT_DATE" || word == "CURRENT_TIMESTAMP":
		return &Call{At: at, Name: strings.ToLower(t.text)}, nil
	case word == "LOCALTIMESTAMP" && t.kind == 'w' && !n.is("."):
		return localTimestamp(at), nil
	case word == "FROM" || word == "WHERE" || (word == "GROUP" && n.is("BY")) || (word == "ORDER" && n.is("BY")):
		return nil, p.fail(t.at, "a column, a value or a function expected; put a column with this name in double quotes")
	}

	return p.name(t)
}

// name reads the rest of a column's path.
func (p *parser) name(t token) (Node, error) {
	n := &Name{At: At(t.at), Parts: []string{t.text}, Quoted: t.kind == 'q'}
	for p.peek().is(".") {
		p.next()
		m := p.next()
		if !m.names() {
			return nil, p.fail(m.at, "a name expected after the dot")
		}
		n.Parts = append(n.Parts, m.text)
		n.Quoted = m.kind == 'q'
	}

	if len(n.Parts) == 2 && p.op("(") {
		if !strings.EqualFold(t.text, "pg_catalog") {
			return nil, p.fail(t.at, "%s is a user-defined function, which only the database can run: write its expression in the query", n)
		}
		return p.call(n.At, strings.ToLower(n.Parts[1]))
	}
	return n, nil
}

func (p *parser) caseOf(at At) (Node, error) {
	c := &Case{At: at}
	var operand Node
	var err error
	if !p.peek().is("WHEN") {
		operand, err = p.expr()
		if err != nil {
			return nil, err
		}
	}

	for p.word("WHEN") {
		w, err := p.expr()
		if err != nil {
			return nil, err
		}

		if operand != nil {
			if err := p.repeat(operand); err != nil {
				return nil, err
			}
			w = p.compared(At(w.Place()), "=", operand, w)
		}

		if !p.word("THEN") {
			return nil, p.fail(p.peek().at, "THEN expected")
		}
		then, err := p.expr()
		if err != nil {
			return nil, err
		}
		c.When, c.Then = append(c.When, w), append(c.Then, then)
	}

	if len(c.When) == 0 {
		return nil, p.fail(p.peek().at, "WHEN expected")
	}
	if p.word("ELSE") {
		c.Else, err = p.expr()
		if err != nil {
			return nil, err
		}
	}

	if !p.word("END") {
		return nil, p.fail(p.peek().at, "END expected after CASE")
	}
	p.inferTypes(append(pointers(c.Then), &c.Else)...)
	return c, nil
}
