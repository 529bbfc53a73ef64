package syntax

import "strings"

// arrayFunction is the name of the Call that stands for ARRAY[…].
const arrayFunction = "array[]"

// array parses the elements after ARRAY.
func (p *parser) array(at At) (_ Node, err error) {
	p.next()
	c := &Call{At: at, Name: arrayFunction}
	if !p.peek().is("]") {
		c.Args, err = p.list()
		if err != nil {
			return nil, err
		}
	}
	return c, p.want("]", "the elements of ARRAY")
}

// elementsOf returns the elements of ARRAY[…] or of a string such as '{a,b}'. ok is false for other expressions.
func (p *parser) elementsOf(x Node) (elements []Node, ok bool, err error) {
	switch x := x.(type) {
	case *Call:
		return x.Args, x.Name == arrayFunction, nil
	case *Cast:
		if c, ok := x.X.(*Call); ok && c.Name == arrayFunction { // castArray has cast its elements, too
			return c.Args, x.Name == arrayFunction, nil
		}
	case *Literal:
		if x.Kind != String {
			break
		}
		elements, ok = ArrayElements(x)
		if !ok {
			return nil, false, p.fail(x.Place(), "this is not an array of one dimension: write '{a,b}' or ARRAY['a', 'b']")
		}
	}

	return elements, ok, nil
}

// ArrayElements returns the literals in a string that has an array as PostgreSQL prints it, such as {a,"b c",NULL}.
func ArrayElements(l *Literal) (elements []Node, ok bool) {
	const blanks = " \t\r\n"
	rest, opened := strings.CutPrefix(strings.Trim(l.Text, blanks), "{")
	rest, closed := strings.CutSuffix(rest, "}")
	if !opened || !closed || strings.Trim(rest, blanks) == "" {
		return nil, opened && closed
	}

	for more := true; more; rest, more = strings.CutPrefix(rest, ",") {
		rest = strings.TrimLeft(rest, blanks)
		element := &Literal{At: l.At, Kind: String}

		if strings.HasPrefix(rest, `"`) {
			element.Text, rest, ok = cutQuotedElement(rest[1:])
			rest = strings.TrimLeft(rest, blanks)
		} else {
			text, _, _ := strings.Cut(rest, ",")
			rest = rest[len(text):]
			element.Text = strings.TrimRight(text, blanks)
			ok = element.Text != "" && !strings.ContainsAny(text, `{}"\`)
			if strings.EqualFold(element.Text, "NULL") {
				element = &Literal{At: l.At, Kind: Null}
			}
		}

		if !ok {
			return nil, false
		}
		elements = append(elements, element)
	}

	return elements, rest == ""
}

// cutQuotedElement returns the text up to a closing double quote, in which a backslash escapes, and what follows the quote.
func cutQuotedElement(s string) (element, rest string, ok bool) {
	var b strings.Builder
	for i := 0; i < len(s); i++ {
		if s[i] == '"' {
			return b.String(), s[i+1:], true
		}
		if s[i] == '\\' && i+1 < len(s) {
			i++
		}
		b.WriteByte(s[i])
	}

	return "", "", false
}

// quantifierAt reports whether ANY (, SOME ( or ALL ( follows.
func (p *parser) quantifierAt() bool {
	t := p.peek()
	return (t.is("ANY") || t.is("SOME") || t.is("ALL")) && p.ahead(1).is("(")
}

// quantified parses ANY (…) or ALL (…) after x and an operator. test returns the condition for one element.
func (p *parser) quantified(at At, op string, x Node, test func(element Node) Node) (Node, error) {
	t := p.next()
	all := t.is("ALL")
	membership := (all && op == "<>") || (!all && op == "=")
	negated := func(in Node) Node {
		if all {
			return &Unary{at, "NOT", in}
		}
		return in
	}

	if p.nested() {
		if !membership {
			return nil, p.fail(t.at, "only = ANY (SELECT …) and <> ALL (SELECT …) are supported: use IN, or compare with (SELECT max(…) …)")
		}
		in, err := p.in(at, x)
		return negated(in), err
	}

	array, err := p.primary()
	if err != nil {
		return nil, err
	}

	elements, listed, err := p.elementsOf(array)
	switch {
	case err != nil:
		return nil, err
	case !listed && membership:
		p.inferTypes(&array, &x)
		return negated(&Call{At: at, Name: "= ANY", Args: []Node{array, x}}), nil
	case !listed:
		return nil, p.fail(t.at, "an array that is not written as ARRAY[…] works only with = ANY and <> ALL: use EXISTS with unnest(…)")
	case len(elements) == 0:
		return negated(&Literal{at, Bool, "false"}), nil
	case membership:
		return negated(p.among(at, x, elements)), nil
	}

	return p.eachElement(at, x, elements, all, test)
}

// eachElement joins the conditions for the elements of an array with OR, or for ALL with AND.
func (p *parser) eachElement(at At, x Node, elements []Node, all bool, test func(Node) Node) (out Node, err error) {
	connective := "OR"
	if all {
		connective = "AND"
	}

	for _, element := range elements {
		if err := p.operator(int(at)); err != nil {
			return nil, err
		}
		if err := p.repeat(x); err != nil {
			return nil, err
		}

		condition := test(element)
		if out != nil {
			condition = &Binary{at, connective, out, condition}
		}
		out = condition
	}

	return out, nil
}
