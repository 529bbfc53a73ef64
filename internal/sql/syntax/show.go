package syntax

import "strings"

// Show is a request to list the tables, or the columns of one.
type Show struct {
	// Table is the one that is described, with a dot between its parts; nil: tables are listed.
	Table []string
	// Folder restricts the list to the tables in a folder, unless it is empty.
	Folder string
}

// ReadShow parses SHOW TABLES, SHOW TABLES IN folder, DESCRIBE table, SHOW COLUMNS FROM table, and the psql commands \d
// and \d table. It returns nil for any other text.
func ReadShow(text string) (*Show, error) {
	text = strings.TrimSpace(text)
	if rest, ok := strings.CutPrefix(text, `\d`); ok {
		text = "DESCRIBE " + rest
		if strings.Trim(rest, "t+ ;") == "" {
			text = "SHOW TABLES"
		}
	}

	p, err := newParser(text, nil, nil)
	if err != nil {
		return nil, nil // the parser of queries reports it
	}

	s := &Show{}
	switch {
	case p.word("SHOW", "TABLES"):
		if p.word("IN") || p.word("FROM") {
			t := p.next()
			s.Folder = t.text
			if !t.names() {
				return nil, p.fail(t.at, "a folder of the lake expected, such as silver")
			}
		}
	case p.word("SHOW", "COLUMNS", "FROM"), p.word("SHOW", "COLUMNS", "IN"), p.word("DESCRIBE", "TABLE"), p.word("DESCRIBE"), p.word("DESC"):
		for {
			t := p.next()
			if !t.names() {
				return nil, p.fail(t.at, "the name of a table expected")
			}
			s.Table = append(s.Table, t.text)
			if !p.op(".") {
				break
			}
		}
	default:
		return nil, nil
	}

	p.op(";")
	return s, p.end()
}
