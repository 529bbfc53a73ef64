package syntax

import (
	"slices"
	"strconv"
	"strings"
)

// limits parses LIMIT or FETCH FIRST, and OFFSET before or after it.
func (p *parser) limits(s *Select) error {
	if t := p.peek(); t.is("LIMIT") || t.is("OFFSET") || p.fetchAt() {
		s.LimitAt = t.at
	}

	offsetFirst := p.peek().is("OFFSET")
	if err := p.offset(s); err != nil {
		return err
	}
	if err := p.limit(s); err != nil || offsetFirst {
		return err
	}
	return p.offset(s)
}

func (p *parser) offset(s *Select) (err error) {
	if p.word("OFFSET") {
		s.Offset, err = p.count("OFFSET")
		_ = p.word("ROWS") || p.word("ROW")
	}
	return err
}

func (p *parser) limit(s *Select) (err error) {
	switch {
	case p.word("LIMIT", "ALL"):
	case p.word("LIMIT"):
		s.Limit, err = p.count("LIMIT")
		if err == nil && p.op(",") { // LIMIT offset, limit
			s.Offset = s.Limit
			s.Limit, err = p.count("LIMIT")
		}
	case p.fetchAt():
		p.at += 2
		s.Limit = 1
		if t := p.peek(); !t.is("ROW") && !t.is("ROWS") {
			s.Limit, err = p.count("FETCH FIRST")
		}
		if err == nil && !p.word("ROWS", "ONLY") && !p.word("ROW", "ONLY") {
			err = p.fail(p.peek().at, "ROWS ONLY expected: for WITH TIES write QUALIFY rank() OVER (ORDER BY …) <= n")
		}
	}

	return err
}

// fetchAt reports whether FETCH FIRST or FETCH NEXT follows.
func (p *parser) fetchAt() bool {
	return p.peek().is("FETCH") && (p.ahead(1).is("FIRST") || p.ahead(1).is("NEXT"))
}

func (p *parser) count(after string) (int64, error) {
	t := p.peek()
	if t.kind == 'o' && (t.text == "?" || t.text == "$") {
		n, err := p.param()
		if err != nil {
			return 0, err
		}
		t.text = n.(*Literal).Text
	} else {
		p.next()
	}

	n, err := strconv.ParseInt(t.text, 10, 64)
	if err != nil || n < 0 {
		return 0, p.fail(t.at, "%s needs an integer", after)
	}
	return n, nil
}

// distinctOn turns DISTINCT ON (keys) into QUALIFY row_number() OVER (PARTITION BY keys) = 1.
func (p *parser) distinctOn(s *Select, keys []Node) error {
	at := At(keys[0].Place())
	multiplies := false
	for _, it := range s.Items {
		Walk(it.X, func(n Node) {
			c, ok := n.(*Call)
			multiplies = multiplies || (ok && c.Name == "unnest")
		})
	}

	if multiplies || s.Qualify != nil {
		return p.fail(int(at), "DISTINCT ON cannot be combined with QUALIFY, or with unnest in the columns: put these in a query in FROM")
	}

	s.Distinct = false
	s.distinctOn = &Window{At: at}
	for _, key := range keys {
		x, err := p.resultColumn(s, key)
		if err != nil {
			return err
		}
		s.distinctOn.PartitionBy = append(s.distinctOn.PartitionBy, x)
	}

	s.Qualify = &Binary{at, "=", &Call{At: at, Name: "row_number", Over: s.distinctOn}, &Literal{at, Number, "1"}}
	return nil
}

// orderDistinctOn makes the ORDER BY of a query choose the row that DISTINCT ON keeps.
func (p *parser) orderDistinctOn(s *Select) (err error) {
	order := slices.Clone(s.OrderBy)
	for i := range order {
		order[i].X, err = p.resultColumn(s, order[i].X)
		if err != nil {
			return err
		}
	}
	s.distinctOn.OrderBy = order
	return nil
}

// resultColumn returns the expression of the result column whose position or name x is, or else x. The caller adds it to the tree
// once more.
func (p *parser) resultColumn(s *Select, x Node) (Node, error) {
	if l, ok := x.(*Literal); ok && l.Kind == Number {
		i, err := strconv.Atoi(l.Text)
		if err != nil || i < 1 || i > len(s.Items) || slices.ContainsFunc(s.Items[:i], func(it Item) bool { return it.X == nil }) {
			return nil, p.fail(l.Place(), "DISTINCT ON cannot find column %s of the result: write its name", l.Text)
		}
		x = s.Items[i-1].X
	} else if n, ok := x.(*Name); ok && len(n.Parts) == 1 {
		if i := slices.IndexFunc(s.Items, func(it Item) bool { return it.named(n.Parts[0]) }); i >= 0 {
			x = s.Items[i].X
		}
	}

	return x, p.repeat(x)
}

// named reports whether a column of the result has a name.
func (it *Item) named(name string) bool {
	if n, ok := it.X.(*Name); ok && it.As == "" {
		return strings.EqualFold(n.Parts[len(n.Parts)-1], name)
	}
	return strings.EqualFold(it.As, name)
}
