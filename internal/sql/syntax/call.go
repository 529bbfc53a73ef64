package syntax

import (
	"cmp"
	"strings"
)

// call parses the arguments of a function after the opening bracket.
func (p *parser) call(at At, name string) (Node, error) {
	c := &Call{At: at, Name: name}
	switch name {
	case "cast", "try_cast":
		x, err := p.expr()
		if err != nil {
			return nil, err
		}
		if !p.word("AS") {
			return nil, p.fail(p.peek().at, "CAST needs a type: CAST(x AS long)")
		}

		cast, err := p.castTo(at, x, name == "try_cast")
		if err != nil {
			return nil, err
		}
		return cast, p.want(")", "CAST(…")
	case "extract":
		unit := p.next()
		if !p.word("FROM") {
			return nil, p.fail(p.peek().at, "EXTRACT needs FROM: EXTRACT(year FROM x)")
		}

		x, err := p.expr()
		if err != nil {
			return nil, err
		}
		c.Name, c.Args = "date_part", []Node{&Literal{At(unit.at), String, unit.text}, x}
		c.Extract = true
		return c, p.want(")", "EXTRACT(…")
	}

	if name == "trim" {
		if ok, err := p.trim(c); ok || err != nil {
			return c, err
		}
	}
	if name == "position" && !p.peek().is(")") {
		return p.position(c)
	}

	if p.op("*") {
		c.Star = true
	} else if !p.peek().is(")") {
		c.Distinct = p.word("DISTINCT")
		if !c.Distinct {
			p.word("ALL")
		}

		var err error
		c.Args, err = p.list()
		if err != nil {
			return nil, err
		}
		if err := p.spelled(c); err != nil {
			return nil, err
		}

		c.OrderBy, err = p.orderBy()
		if err != nil {
			return nil, err
		}
	}

	if err := p.noNullTreatment(); err != nil {
		return nil, err
	}
	if err := p.want(")", "the arguments of "+name); err != nil {
		return nil, err
	}

	if t := p.peek(); t.is("WITHIN") && p.ahead(1).is("GROUP") && p.ahead(2).is("(") {
		if err := p.withinGroup(c); err != nil {
			return nil, err
		}
	} else if strings.HasPrefix(name, "percentile_") {
		return nil, p.fail(t.at, "%s needs an order: write %[1]s(0.5) WITHIN GROUP (ORDER BY x)", name)
	}

	if p.peek().is("FILTER") && p.ahead(1).is("(") {
		p.at += 2
		if !p.word("WHERE") {
			return nil, p.fail(p.peek().at, "FILTER needs WHERE")
		}

		var err error
		c.Filter, err = p.expr()
		if err != nil {
			return nil, err
		}
		if err := p.want(")", "FILTER (WHERE …"); err != nil {
			return nil, err
		}
	}

	err := cmp.Or(p.fromPostgres(c), p.noNullTreatment())
	if err == nil && p.word("OVER") {
		c.Over, err = p.window()
	}
	return c, err
}

// withinGroup parses WITHIN GROUP (ORDER BY x). It makes x the first argument of the call, and its order.
func (p *parser) withinGroup(c *Call) (err error) {
	t := p.peek()
	if c.Name != "percentile_cont" && c.Name != "percentile_disc" {
		return p.fail(t.at, "WITHIN GROUP is supported only for percentile_cont and percentile_disc: write string_agg(x, ', ' ORDER BY y)")
	}

	p.at += 3
	c.OrderBy, err = p.orderBy()
	if err != nil {
		return err
	}
	if len(c.OrderBy) != 1 || len(c.Args) != 1 || c.Distinct {
		return p.fail(t.at, "%s takes one fraction and one value: write %[1]s(0.5) WITHIN GROUP (ORDER BY x)", c.Name)
	}

	c.Args = []Node{c.OrderBy[0].X, c.Args[0]}
	return cmp.Or(p.repeat(c.Args[0]), p.want(")", "WITHIN GROUP (…"))
}

func (p *parser) noNullTreatment() error {
	if t := p.peek(); t.is("IGNORE") && p.ahead(1).is("NULLS") {
		return p.fail(t.at, "IGNORE NULLS is not supported: use max_by(x, ts) FILTER (WHERE x IS NOT NULL) OVER (…)")
	}
	p.word("RESPECT", "NULLS")
	return nil
}

// spelled parses the arguments of substring(x FROM 2 FOR 3) and trim('0' FROM x) after the first.
func (p *parser) spelled(c *Call) error {
	if c.Name == "trim" && len(c.Args) == 1 && p.word("FROM") {
		x, err := p.expr()
		c.Args = []Node{x, c.Args[0]}
		return err
	}

	if (c.Name != "substring" && c.Name != "substr") || len(c.Args) != 1 {
		return nil
	}
	if t := p.peek(); t.is("FOR") {
		c.Args = append(c.Args, &Literal{At(t.at), Number, "1"})
	}

	for _, word := range []string{"FROM", "FOR"} {
		if p.word(word) {
			x, err := p.expr()
			if err != nil {
				return err
			}
			if l := stringOf(x); l != nil && strings.Trim(l.Text, "-0123456789") != "" {
				return p.fail(x.Place(), "substring needs a position: for a pattern write regexp_extract(x, 'id=([0-9]+)', 1)")
			}
			c.Args = append(c.Args, x)
		}
	}

	return nil
}

// position parses the arguments of position(part IN text).
func (p *parser) position(c *Call) (Node, error) {
	p.depth++
	if p.depth > maxDepth {
		return nil, LimitErrorf(p.text, c.Place(), "the query is nested deeper than %d", maxDepth)
	}
	defer func() { p.depth-- }()

	first, err := p.sum()
	if err != nil {
		return nil, err
	}
	in := p.word("IN")
	if !in && !p.op(",") {
		return nil, p.fail(p.peek().at, "POSITION needs IN: position('a' IN name)")
	}

	second, err := p.expr()
	if err != nil {
		return nil, err
	}
	c.Args = []Node{first, second}
	if in {
		c.Name, c.Args = "strpos", []Node{second, first}
	}
	return c, p.want(")", "POSITION(…")
}

// trim parses the arguments of trim(LEADING '0' FROM x). ok is false if they do not begin with a side.
func (p *parser) trim(c *Call) (ok bool, err error) {
	name := map[string]string{"BOTH": "trim", "LEADING": "ltrim", "TRAILING": "rtrim"}[strings.ToUpper(p.peek().text)]
	if n := p.ahead(1); name == "" || p.peek().kind != 'w' || (n.kind != 's' && !n.is("FROM")) {
		return false, nil
	}
	p.next()

	if p.peek().kind == 's' {
		characters, err := p.expr()
		if err != nil {
			return false, err
		}
		c.Args = []Node{characters}
	}

	if !p.word("FROM") {
		return false, p.fail(p.peek().at, "FROM expected: trim(LEADING '0' FROM x)")
	}
	x, err := p.expr()
	if err != nil {
		return false, err
	}
	c.Name, c.Args = name, append([]Node{x}, c.Args...)
	return true, p.want(")", "TRIM(…")
}
