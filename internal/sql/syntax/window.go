package syntax

import "strings"

// window parses what follows OVER, or the name of a window and AS.
func (p *parser) window() (w *Window, err error) {
	w = &Window{At: At(p.peek().at)}
	bracketed := p.op("(")
	if t := p.peek(); t.names() && !(bracketed && (p.ahead(1).is("BY") || frameAt(t))) {
		w.base = strings.ToLower(p.next().text)
	}

	if !bracketed {
		if w.base == "" {
			return nil, p.fail(w.Place(), "a window expected: OVER (PARTITION BY … ORDER BY …)")
		}
		return w, nil
	}

	if p.word("PARTITION", "BY") {
		w.PartitionBy, err = p.list()
		if err != nil {
			return nil, err
		}
	}

	w.OrderBy, err = p.orderBy()
	if err != nil {
		return nil, err
	}
	if frameAt(p.peek()) {
		if err := p.frame(w); err != nil {
			return nil, err
		}
	}
	return w, p.want(")", "the window")
}

func frameAt(t token) bool { return t.is("ROWS") || t.is("RANGE") || t.is("GROUPS") }

func (p *parser) frame(w *Window) (err error) {
	t := p.next()
	w.Unit = strings.ToUpper(t.text)
	between := p.word("BETWEEN")
	w.Start, err = p.bound()
	if err != nil {
		return err
	}

	if between {
		if !p.word("AND") {
			return p.fail(p.peek().at, "AND expected after BETWEEN")
		}
		w.End, err = p.bound()
		if err != nil {
			return err
		}
	}

	if w.Start.Side > w.End.Side || w.Start == (Bound{Side: 1}) || w.End == (Bound{Side: -1}) {
		return p.fail(t.at, "the frame ends before it starts: write BETWEEN … PRECEDING AND … FOLLOWING")
	}
	if t := p.peek(); t.is("EXCLUDE") {
		return p.fail(t.at, "EXCLUDE is not supported: end the frame at 1 PRECEDING, or subtract the value of the row")
	}
	return nil
}

func (p *parser) bound() (b Bound, err error) {
	if p.word("CURRENT", "ROW") {
		return b, nil
	}
	if !p.word("UNBOUNDED") {
		b.Distance, err = p.sum()
		if err != nil {
			return b, err
		}
	}

	switch {
	case p.word("PRECEDING"):
		b.Side = -1
	case p.word("FOLLOWING"):
		b.Side = 1
	default:
		err = p.fail(p.peek().at, "PRECEDING or FOLLOWING expected")
	}
	return b, err
}

// windows parses the definitions after WINDOW.
func (p *parser) windows(s *Select) error {
	if s.windows == nil {
		s.windows = map[string]*Window{}
	}

	for more := true; more; more = p.op(",") {
		t := p.next()
		if !t.names() || !p.word("AS") || s.windows[strings.ToLower(t.text)] != nil {
			return p.fail(t.at, "a new name and AS expected: WINDOW w AS (PARTITION BY …)")
		}

		w, err := p.window()
		if err == nil {
			err = p.extend(w, s)
		}
		if err != nil {
			return err
		}
		s.windows[strings.ToLower(t.text)] = w
	}

	return nil
}

// nameWindows replaces the names of windows in a query by their definitions.
func (p *parser) nameWindows(s *Select) (err error) {
	s.own(func(n Node) {
		if c, ok := n.(*Call); ok && c.Over != nil && err == nil {
			err = p.extend(c.Over, s)
		}
	})
	return err
}

// extend adds to a window the clauses of the one that it names.
func (p *parser) extend(w *Window, s *Select) error {
	if w.base == "" {
		return nil
	}

	base := s.windows[w.base]
	switch {
	case base == nil:
		return p.fail(w.Place(), "there is no window %q: define it with WINDOW %s AS (…)", w.base, w.base)
	case w.PartitionBy != nil || (w.OrderBy != nil && base.OrderBy != nil) || (w.Unit != "" && base.Unit != ""):
		return p.fail(w.Place(), "a window can only add ORDER BY or a frame to %s, if that has none: write it in full", w.base)
	}

	again := &Call{At: w.At, Over: base}
	nested := false
	if err := p.repeat(again); err != nil {
		return err
	}
	Walk(again, func(n Node) {
		c, ok := n.(*Call)
		nested = nested || (ok && c != again && c.Over != nil)
	})

	if nested {
		return p.fail(base.Place(), "a window cannot contain a window function: compute that in a query in FROM")
	}

	w.base, w.PartitionBy = "", base.PartitionBy
	if w.OrderBy == nil {
		w.OrderBy = base.OrderBy
	}
	if w.Unit == "" {
		w.Unit, w.Start, w.End = base.Unit, base.Start, base.End
	}
	return nil
}
