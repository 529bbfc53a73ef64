package syntax

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
)

// from reads tables and joins.
func (p *parser) from(s *Select) error {
	for comma := false; ; {
		joined := len(s.From) > 0 && !comma
		cross := joined && p.word("CROSS")
		kind, err := p.joinKind(joined)
		if err != nil {
			return err
		}

		var src Source
		var members []Source
		if t := p.peek(); t.is("(") && !p.nested() {
			members, err = p.group()
			src = Source{At: At(t.at), Version: -1, Group: len(members)}
		} else {
			src, err = p.source()
		}

		if err != nil {
			return err
		}

		src.Join, src.Comma = kind, comma
		if t := p.peek(); joined && (!cross || t.is("ON") || t.is("USING")) {
			if err := p.on(&src); err != nil {
				return err
			}
		}
		if members == nil || len(s.From) > 0 { // parentheses around the first joins change nothing
			s.From = append(s.From, src)
		}

		s.From = append(s.From, members...)
		comma = p.op(",")
		if !comma && !joinAt(p.peek()) {
			return p.foreignJoin()
		}
	}
}

// group reads joins in parentheses.
func (p *parser) group() ([]Source, error) {
	t := p.next()
	p.depth++
	if p.depth > maxDepth {
		return nil, LimitErrorf(p.text, t.at, "the query is nested deeper than %d", maxDepth)
	}
	defer func() { p.depth-- }()

	var inner Select
	if err := p.from(&inner); err != nil {
		return nil, err
	}
	if i := slices.IndexFunc(inner.From, func(s Source) bool { return s.Comma }); i >= 0 {
		return nil, p.fail(inner.From[i].Place(), "a comma cannot join tables in parentheses: write CROSS JOIN")
	}
	if !p.op(")") {
		return nil, p.fail(p.peek().at, "joins or a query in brackets expected")
	}

	t = p.peek()
	alias, err := p.alias()
	if alias != "" {
		return nil, p.fail(t.at, "a join in parentheses cannot have a name: write (SELECT … FROM a JOIN b ON …) AS %s", alias)
	}
	return inner.From, err
}

// joinKind reads the words of a join in front of a table, if it is joined.
func (p *parser) joinKind(joined bool) (kind JoinKind, err error) {
	switch {
	case !joined:
		return Inner, nil
	case p.word("LEFT"):
		kind = Left
	case p.word("RIGHT"):
		kind = Right
	case p.word("FULL"):
		kind = Full
	default:
		p.word("INNER")
	}

	p.word("OUTER")
	if !p.word("JOIN") {
		return kind, cmp.Or(p.foreignJoin(), p.fail(p.peek().at, "JOIN expected"))
	}
	return kind, nil
}

// source reads a table, or what stands in its place, with its names.
func (p *parser) source() (src Source, err error) {
	if p.peek().is("LATERAL") && (p.ahead(1).is("unnest") || p.ahead(1).is("generate_series")) {
		p.next()
	}
	if p.peek().is("ONLY") && p.ahead(1).names() && p.ahead(2).is(".") {
		return src, p.fail(p.peek().at, "ONLY is not supported, because a table here includes the rows of its partitions: remove the word")
	}

	t := p.peek()
	src = Source{At: At(t.at), Version: -1}
	switch {
	case p.nested():
		src.Query, err = p.inner()
	case t.is("LATERAL") && p.ahead(1).is("("):
		err = p.fail(t.at, "LATERAL is not supported: use a subquery in the columns, or a JOIN with GROUP BY or QUALIFY")
	case t.is("unnest") && p.ahead(1).is("("):
		p.at += 2
		src.Unnest, err = p.expr()
		if err == nil {
			err = cmp.Or(p.want(")", "the array of unnest"), p.reads(t.at, 1))
		}
	case t.is("generate_series") && p.ahead(1).is("("):
		p.at += 2
		series := &Call{At: At(t.at), Name: "generate_series[]"}
		series.Args, err = p.list()
		src.Unnest = series
		if err == nil {
			err = cmp.Or(p.want(")", "the arguments of generate_series"), p.reads(t.at, 1))
		}
	default:
		err = p.table(&src)
	}

	if err != nil {
		return src, err
	}
	if w := p.peek(); w.is("WITH") && p.ahead(1).is("ORDINALITY") {
		return src, p.fail(w.at, "WITH ORDINALITY is not supported: number the rows with row_number() OVER (ORDER BY …)")
	}

	src.Alias, err = p.alias()
	if err != nil {
		return src, err
	}

	if src.Alias == "" {
		if src.Named {
			src.Alias = src.Parts[0]
		} else if src.Unnest != nil && t.is("generate_series") {
			src.Alias = "generate_series"
		}
		return src, nil
	}

	if src.Alias == "*VALUES*" && src.Query != nil && len(src.Query.From) == 1 && src.Query.From[0].Query != nil {
		for i := range src.Query.From[0].Query.Items { // PostgreSQL prints these names without declaring them
			src.Columns = append(src.Columns, "column"+strconv.Itoa(i+1))
		}
	}
	names, err := p.columns()
	src.Columns = slices.Concat(names, src.Columns[min(len(names), len(src.Columns)):])
	return src, err
}

// table reads the name of a table with its version, or a name of WITH.
func (p *parser) table(src *Source) error {
	for more := true; more; more = p.op(".") {
		t := p.next()
		if !t.names() {
			return p.fail(t.at, "the name of a table expected")
		}
		src.Parts = append(src.Parts, t.text)
		src.nameEnd = t.end
	}

	if p.peek().is("(") {
		return p.fail(src.Place(), "the only functions in FROM are unnest and generate_series: %s",
			cmp.Or(tableFunctions[strings.ToLower(src.Parts[0])], "name a table, or write a query in brackets"))
	}
	if with, ok := p.with[strings.ToLower(src.Parts[0])]; ok && len(src.Parts) == 1 {
		src.Query, src.Columns, src.Named = with.Query, with.Columns, true
		return p.reads(src.Place(), with.Query.size())
	}

	if p.word("AS", "OF") || p.word("VERSION", "AS", "OF") || p.word("TIMESTAMP", "AS", "OF") {
		isTime := p.word("TIMESTAMP") || p.word("TIMESTAMPTZ") || p.word("DATE")
		t := p.next()
		n, err := strconv.ParseInt(t.text, 10, 64)
		switch {
		case t.kind == 's':
			src.Time = t.text
		case t.kind == 'n' && err == nil && !isTime && !p.op("-"): // With a hyphen, it is a date without quotes.
			src.Version = n
		default:
			return p.fail(t.at, "AS OF needs a version, as in AS OF 812, or a time in quotes, as in AS OF '2026-01-31 12:00:00'")
		}
	}

	return p.reads(src.Place(), 1)
}

// columns reads names in brackets, if they follow.
func (p *parser) columns() (names []string, err error) {
	if !p.op("(") {
		return nil, nil
	}

	for more := true; more; more = p.op(",") {
		t := p.next()
		if !t.names() {
			return nil, p.fail(t.at, "the name of a column expected")
		}
		names = append(names, t.text)
	}

	return names, p.want(")", "the names of the columns")
}

func (p *parser) on(src *Source) (err error) {
	switch t := p.peek(); {
	case p.word("ON"):
		src.On, err = p.expr()
	case t.is("USING") && p.ahead(1).is("("):
		p.next()
		src.Using, err = p.columns()
	default:
		err = p.fail(t.at, "ON or USING (…) expected: which columns join the tables? For all pairs of rows write CROSS JOIN")
	}

	return err
}
