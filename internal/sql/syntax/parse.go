package syntax

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"
)

const (
	maxText  = 1 << 20
	maxDepth = 200
	// maxOperators limits chains of operators, because the work grows with the square of their length.
	maxOperators = 20_000
	// maxTables limits the number of tables that a query reads, including those of subqueries in FROM. Each use of a
	// name from WITH counts as a subquery.
	maxTables = 64
	// maxAgain limits the number of expressions that are in the tree more than once, which can double with each level.
	maxAgain = 1 << 16
)

// Parse parses one SELECT. params are the values of ?, in their order, and of $1, $2 ….
func Parse(text string, params ...Literal) (*Select, error) {
	p, err := newParser(text, params, nil)
	if err != nil {
		return nil, err
	}

	explain := p.word("EXPLAIN")
	s, err := p.query()
	if err != nil {
		return nil, err
	}
	s.Explain = explain
	p.op(";")
	return s, p.end()
}

// Condition parses a condition. column reports whether a run of characters without blanks is the name of a column. Such
// a run is never parsed as anything else. Other runs that begin like a date are strings.
func Condition(text string, column func(name string) bool) (Node, error) {
	p, err := newParser(text, nil, func(run, rest string) (byte, bool) {
		literal := dateLike(run) || slices.Contains(notNumbers, strings.ToLower(strings.TrimLeft(run, "+-")))
		number := numberLength(strings.TrimLeft(run, "+-")) == len(strings.TrimLeft(run, "+-"))
		switch {
		case slices.Contains(connectives, strings.ToUpper(run)):
			return 0, false
		case ((!literal && !number) || compares(rest)) && column(run):
			return 'c', true
		case literal:
			return 's', true
		}

		return 0, false
	})
	if err != nil {
		return nil, err
	}

	n, err := p.expr()
	if err != nil {
		return nil, err
	}
	return n, p.end()
}

// dateLike reports whether a run looks like a date or time.
func dateLike(run string) bool {
	return len(run) >= 8 && strings.Count(run, "-") >= 2 && run[len(run)-1] <= 'Z' && strings.Trim(run[:4], "+-0123456789") == ""
}

// compares reports whether a text begins with a comparison, so that the word before it must be a column even if it
// looks like a value.
func compares(rest string) bool {
	rest = strings.ToUpper(strings.TrimSpace(rest[:min(len(rest), 100)]))
	return rest != "" && (strings.IndexByte("=<>!", rest[0]) >= 0 || slices.ContainsFunc([]string{"IS ", "IN", "NOT ", "BETWEEN ",
		"LIKE "}, func(w string) bool {
		return strings.HasPrefix(rest, w)
	}))
}

var (
	connectives = []string{"AND", "OR", "NOT", "NULL", "TRUE", "FALSE"}
	notNumbers  = []string{"nan", "inf", "infinity"}
)

type parser struct {
	text   string
	toks   []token
	at     int
	depth  int
	ops    int // operators so far
	params []Literal
	asked  int // number of ? so far
	tables int
	again  int               // number of expressions that are in the tree more than once
	with   map[string]Source // the queries of WITH by name, in lower case
	// untyped has the casts to types that only the database knows, such as enums, until inferTypes has replaced them.
	untyped map[*Cast]bool
}

func newParser(text string, params []Literal, whole func(run, rest string) (byte, bool)) (*parser, error) {
	if len(text) > maxText {
		return nil, LimitErrorf(text[:0], 0, "the query has %d bytes; the limit is %d", len(text), maxText)
	}
	toks, err := lex(text, whole)
	if err != nil {
		return nil, err
	}
	return &parser{text: text, toks: toks, params: params, untyped: map[*Cast]bool{}}, nil
}

func (p *parser) peek() token { return p.toks[p.at] }

// ahead returns the token n positions after the next one.
func (p *parser) ahead(n int) token { return p.toks[min(p.at+n, len(p.toks)-1)] }

func (p *parser) next() token {
	t := p.toks[p.at]
	if p.at < len(p.toks)-1 {
		p.at++
	}
	return t
}

// word consumes words if they are next.
func (p *parser) word(words ...string) bool {
	for i, w := range words {
		if t := p.ahead(i); t.kind == 'o' || !t.is(w) {
			return false
		}
	}
	p.at += len(words)
	return true
}

// op consumes an operator if it is next.
func (p *parser) op(o string) bool {
	if t := p.peek(); t.kind == 'o' && t.text == o {
		p.at++
		return true
	}
	return false
}

func (p *parser) fail(at int, format string, args ...any) error {
	return Errorf(p.text, at, format, args...)
}

func (p *parser) want(o, after string) error {
	if p.op(o) {
		return nil
	}
	return p.fail(p.peek().at, "%s expected after %s", o, after)
}

func (p *parser) end() error {
	t := p.peek()
	if t.kind == 0 {
		return p.unknownType()
	}
	if why := refused[strings.ToUpper(t.text)]; why != "" && t.kind == 'w' {
		return p.fail(t.at, "%s", why)
	}
	return p.fail(t.at, "the query should end here, or continue with a clause or an operator")
}

const inBrackets = "put the clauses of a single query of a UNION in brackets with it: (SELECT … LIMIT 5) UNION ALL SELECT …"

// refused has words that begin unsupported parts of SQL, with an alternative for each.
var refused = map[string]string{
	"UNION":     inBrackets,
	"INTERSECT": inBrackets,
	"EXCEPT":    inBrackets,
	"FOR":       "FOR UPDATE is not supported: tables are read by version, nothing is locked",
	"OVER":      "OVER must follow a function: sum(total) OVER (PARTITION BY customer)",
	"NATURAL":   "NATURAL JOIN is not supported: name the columns with ON or USING",
}

// named parses the queries of WITH. Each can use those before it.
func (p *parser) named() error {
	if t := p.peek(); p.word("RECURSIVE") {
		return p.fail(t.at, "RECURSIVE is not supported: join the table once for each level")
	}

	with := map[string]Source{}
	maps.Copy(with, p.with)
	p.with = with
	for {
		t := p.next()
		if !t.names() {
			return p.fail(t.at, "a name expected after WITH")
		}

		columns, err := p.columns()
		if err != nil {
			return err
		}
		if !p.word("AS") {
			return p.fail(p.peek().at, "AS expected: WITH %s AS (SELECT …)", t.text)
		}

		_ = p.word("MATERIALIZED") || p.word("NOT", "MATERIALIZED") // the rows are the same
		q, err := p.inner()
		if err != nil {
			return err
		}
		with[strings.ToLower(t.text)] = (Source{Query: q, Columns: columns})
		if !p.op(",") {
			return nil
		}
	}
}

// inner reads a query in brackets.
func (p *parser) inner() (*Select, error) {
	if err := p.want("(", "AS"); err != nil {
		return nil, err
	}
	p.depth++
	if p.depth > maxDepth {
		return nil, LimitErrorf(p.text, p.peek().at, "the query is nested deeper than %d", maxDepth)
	}
	defer func() { p.depth-- }()

	with := p.with
	q, err := p.query()
	p.with = with
	if err != nil {
		return nil, err
	}
	if t := p.peek(); t.kind != 0 && !t.is(")") {
		return nil, p.end()
	}
	return q, p.want(")", "the query")
}

func (p *parser) query() (*Select, error) {
	if p.word("WITH") {
		if err := p.named(); err != nil {
			return nil, err
		}
	}

	bracketed := p.nested()
	s, err := p.member()
	bracketed = bracketed && !setAt(p.peek())
	if err == nil {
		s, err = p.intersected(s)
	}

	for err == nil && setAt(p.peek()) {
		s, err = p.combined(s)
	}

	if err != nil {
		return nil, err
	}
	if t := p.peek(); bracketed && (t.is("ORDER") || t.is("LIMIT") || t.is("OFFSET") || p.fetchAt()) {
		s = over(s, t.at)
	}
	if err := p.ends(s); err != nil {
		return nil, err
	}
	return s, p.nameWindows(s)
}

func setAt(t token) bool { return t.is("UNION") || t.is("EXCEPT") || t.is("INTERSECT") }

// intersected parses the INTERSECTs after a query, which bind more than UNION and EXCEPT.
func (p *parser) intersected(s *Select) (_ *Select, err error) {
	for err == nil && p.peek().is("INTERSECT") {
		s, err = p.combined(s)
	}
	return s, err
}

// nested reports whether a query in brackets follows.
func (p *parser) nested() bool {
	n := 0
	for n < maxDepth && p.ahead(n).is("(") {
		n++
	}
	if n == 0 || (!p.ahead(n).is("SELECT") && !p.ahead(n).is("WITH") && (!p.ahead(n).is("VALUES") || !p.ahead(n+1).is("("))) {
		return false
	}

	// In ((SELECT …) a JOIN b ON …) only the inner brackets hold a query.
	for i, depth := n, n; n > 1 && p.ahead(i).kind != 0; i++ {
		if t := p.ahead(i); t.is("(") {
			depth++
		} else if t.is(")") {
			depth--
		}

		if depth < n {
			n = depth
			t := p.ahead(i + 1)
			if !t.is(")") && !setAt(t) && !t.is("ORDER") && !t.is("LIMIT") && !t.is("OFFSET") && !t.is("FETCH") {
				return false
			}
		}
	}

	return true
}

// over returns a query that selects all rows of another one.
func over(q *Select, at int) *Select {
	return &Select{Limit: -1, Items: []Item{{At: At(at)}}, From: []Source{{At: At(at), Version: -1, Query: q}}}
}

// combined parses a set operation after a query.
func (p *parser) combined(l *Select) (*Select, error) {
	t, kind := p.next(), Union
	if t.is("EXCEPT") {
		kind = Except
	} else if t.is("INTERSECT") {
		kind = Intersect
	}

	all := p.word("ALL")
	if !all {
		p.word("DISTINCT")
	}

	r, err := p.member()
	if err == nil && kind != Intersect {
		r, err = p.intersected(r)
	}
	if err != nil {
		return nil, err
	}

	united := len(l.From) == 1 && l.From[0].More != nil
	extendsUnion := united && kind == Union && l.From[0].Set == Union
	sortedOrLimited := l.OrderBy != nil || l.Limit >= 0 || l.Offset > 0
	if !extendsUnion || sortedOrLimited || (all && l.Distinct) {
		if united { // each is nested one level deeper than the one before
			if err := p.reads(t.at, 1); err != nil {
				return nil, err
			}
		}
		l = over(l, t.at)
	}

	l.From[0].More = append(l.From[0].More, r)
	l.From[0].Set = kind
	l.Distinct = !all
	l.From[0].All = all && kind != Union
	return l, nil
}

// values parses the rows after VALUES, as a UNION ALL of queries without tables.
func (p *parser) values(at int) (*Select, error) {
	var all []*Select
	for more := true; more; more = p.op(",") {
		if err := p.want("(", "VALUES"); err != nil {
			return nil, err
		}
		list, err := p.list()
		if err != nil {
			return nil, err
		}

		s := &Select{Limit: -1}
		for i, x := range list {
			s.Items = append(s.Items, Item{At: At(x.Place()), X: x, As: "col" + strconv.Itoa(i)})
		}
		all = append(all, s)
		if err := p.want(")", "the values of a row"); err != nil {
			return nil, err
		}
	}

	s := over(all[0], at)
	if len(all) > 1 {
		s.From[0].More = all[1:]
	}
	return s, nil
}

// member parses one query of a UNION: a SELECT up to QUALIFY, or any query in brackets.
func (p *parser) member() (*Select, error) {
	if p.nested() {
		return p.inner()
	}

	first := p.peek()
	if p.word("VALUES") {
		return p.values(first.at)
	}
	if !p.word("SELECT") {
		return nil, p.fail(first.at, "a query must begin with SELECT")
	}

	s := &Select{Limit: -1}
	s.Distinct = p.word("DISTINCT")
	var on []Node

	if s.Distinct && p.peek().is("ON") && p.ahead(1).is("(") {
		p.at += 2
		var err error
		on, err = p.list()
		if err := cmp.Or(err, p.want(")", "DISTINCT ON (…")); err != nil {
			return nil, err
		}
	} else if !s.Distinct && p.selectAllAt() {
		p.next()
	}

	for {
		item, err := p.item()
		if err != nil {
			return nil, err
		}
		s.Items = append(s.Items, item)
		if !p.op(",") {
			break
		}
	}

	if p.word("FROM") {
		if err := p.from(s); err != nil {
			return nil, err
		}
	}
	if err := p.clauses(s); err != nil || on == nil {
		return s, err
	}
	return s, p.distinctOn(s, on)
}

// selectAllAt reports whether the ALL of SELECT ALL follows, and not a column with that name. "SELECT all x" could be either;
// it is the keyword, as in standard SQL.
func (p *parser) selectAllAt() bool {
	n := p.ahead(1)
	switch {
	case !p.peek().is("ALL") || n.kind == 0:
		return false
	case n.kind == 'o':
		after := p.ahead(2)
		return n.is("(") || (n.is("*") && (after.is("FROM") || after.is(",")))
	}
	return !slices.ContainsFunc([]string{"FROM", "AS", "IS", "IN", "AND", "OR", "BETWEEN", "LIKE", "ILIKE"}, n.is)
}

// clauses parses the clauses from WHERE to QUALIFY.
func (p *parser) clauses(s *Select) (err error) {
	if p.word("WHERE") {
		s.Where, err = p.expr()
		if err != nil {
			return err
		}
	}

	if p.word("GROUP", "BY") {
		s.GroupBy, err = p.list()
		if err != nil {
			return err
		}
	}

	if p.word("HAVING") {
		s.Having, err = p.expr()
		if err != nil {
			return err
		}
	}

	for range 2 { // dialects differ in the order of these
		if p.word("WINDOW") {
			err = p.windows(s)
		} else if s.Qualify == nil && p.word("QUALIFY") {
			s.Qualify, err = p.expr()
		}
		if err != nil {
			return err
		}
	}

	return p.nameWindows(s)
}

// orderBy parses ORDER BY, if it follows.
func (p *parser) orderBy() (all []Order, err error) {
	for more := p.word("ORDER", "BY"); more; more = p.op(",") {
		var o Order
		o.X, err = p.expr()
		if err != nil {
			return nil, err
		}

		if p.word("DESC") {
			o.Desc, o.NullsFirst = true, true
		} else {
			p.word("ASC")
		}

		if p.word("NULLS", "FIRST") {
			o.NullsFirst, o.NullsGiven = true, true
		} else if p.word("NULLS", "LAST") {
			o.NullsFirst, o.NullsGiven = false, true
		}
		all = append(all, o)
	}

	return all, nil
}

// ends parses the clauses after all queries of a UNION.
func (p *parser) ends(s *Select) (err error) {
	if t := p.peek(); t.is("ORDER") {
		s.OrderAt = t.at
		s.OrderBy, err = p.orderBy()
		if err == nil && s.distinctOn != nil {
			err = p.orderDistinctOn(s)
		}
		if err != nil {
			return err
		}
	}

	return p.limits(s)
}

func (p *parser) list() ([]Node, error) {
	var out []Node
	for {
		x, err := p.expr()
		if err != nil {
			return nil, err
		}
		out = append(out, x)
		if !p.op(",") {
			return out, nil
		}
	}
}

// item reads a column of the result.
func (p *parser) item() (Item, error) {
	t := p.peek()
	it := Item{At: At(t.at)}
	if p.op("*") {
		if t := p.peek(); t.is("EXCLUDE") || t.is("REPLACE") || t.is("EXCEPT") {
			return it, p.fail(t.at, "* %s is not supported: name the columns. To filter by a window function use QUALIFY", t.text)
		}
		return it, nil
	}

	if t.names() && p.ahead(1).is(".") && p.ahead(2).is("*") {
		p.at += 3
		it.Of = t.text
		return it, nil
	}

	var err error
	it.X, err = p.expr()
	if err != nil {
		return it, err
	}
	it.Label = strings.Join(strings.Fields(p.text[t.at:p.toks[p.at-1].end]), " ")
	it.As, err = p.alias()
	return it, err
}

// size returns the number of tables that a query reads. A query without tables counts as one, because joins multiply
// it, too.
func (s *Select) size() (n int) {
	s.Each(func(*Source) { n++ }, func(q *Select) { n += q.size() })
	return max(n, 1)
}

// repeat counts an expression that is added to the tree once more.
func (p *parser) repeat(x Node) error {
	Walk(x, func(Node) { p.again++ })
	if p.again > maxAgain {
		return LimitErrorf(p.text, x.Place(),
			"too many subexpressions are repeated for each BETWEEN or WHEN: compute them in a subquery in FROM, and "+
				"refer to them by name")
	}
	return nil
}

// reads counts tables.
func (p *parser) reads(at, n int) error {
	p.tables += n
	if p.tables > maxTables {
		return LimitErrorf(p.text, at, "the query reads more than %d tables", maxTables)
	}
	return nil
}
