package mysql

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	gomysql "github.com/go-mysql-org/go-mysql/mysql"

	"sluice.io/sluice/connectors/capture"
)

// scan implements capture.Scan. A range lies between two values of the primary key, which the server finds and compares, so collations
// need not be known here.
type scan struct {
	cut     *cut
	table   *capture.Table
	appends []capture.Append
	// from is the FROM clause, and values the list of the columns.
	from, values string
	key          []*columnInfo
	at           cursor
	restarted    bool
}

const cursorVersion = 1

// cursor is the place after the ranges that were returned. It is stored.
type cursor struct {
	Version int `json:"v"`
	// Order describes the key, since the place means nothing in another order.
	Order string   `json:"order"`
	After [][]byte `json:"after,omitempty"`
	Done  bool     `json:"done,omitempty"`
}

// Scan implements capture.Cut.
func (c *cut) Scan(ctx context.Context, reader int, id capture.TableID, stored string) (capture.Scan, error) {
	r := c.readers[reader]
	// From here on the table cannot be altered until the cut is closed.
	if err := r.exec(ctx, "SELECT 1 FROM "+quoteTable(id)+" LIMIT 1"); err != nil {
		return nil, readError(id, err)
	}

	t, err := readTable(ctx, r, id)
	if err != nil {
		return nil, err
	}
	if t == nil {
		return nil, fmt.Errorf("table %s is gone: %w", id, capture.ErrVoid)
	}

	s := &scan{cut: c, from: " FROM " + quoteTable(id), at: cursor{Version: cursorVersion}}
	s.table, s.appends, err = t.shape(c.o)
	if err != nil {
		return nil, err
	}

	values := make([]string, len(t.columns))
	for i := range t.columns {
		values[i] = "NULL"
		if s.table.Needs(i) {
			values[i] = t.columns[i].value()
		}
	}

	s.values = strings.Join(values, ", ")
	for _, name := range t.primary {
		k := t.column(name)
		if k == nil {
			return nil, fmt.Errorf("the user is not allowed to read the key column %s of table %s", name, id)
		}
		s.key, s.at.Order = append(s.key, k), s.at.Order+fmt.Sprintf("%s %s %s;", k.name, k.declared, k.collation)
	}

	if t.index != "" {
		s.from += " FORCE INDEX (" + quoteName(t.index) + ")"
	}

	if stored != "" {
		var was cursor
		s.restarted = json.Unmarshal([]byte(stored), &was) != nil || !s.fits(was)
		if !s.restarted {
			s.at = was
		}
	}

	return s, nil
}

// plainBound matches the numbers, times and addresses that go into a statement as they are.
var plainBound = regexp.MustCompile(`^-?[0-9a-f:][-+0-9a-f:. ]*$`)

func (s *scan) fits(c cursor) bool {
	if c.Version != cursorVersion || c.Order != s.at.Order || (c.After != nil && len(c.After) != len(s.key)) {
		return false
	}
	for i, v := range c.After {
		if !s.key[i].boundIsRaw() && !plainBound.Match(v) {
			return false
		}
	}
	return true
}

// value returns the expression for which the server prints what the log has.
func (c *columnInfo) value() string {
	name := quoteName(c.name)
	switch {
	case c.kind == kindFloat || c.kind == kindDouble: // else a float is printed with six digits
		return name + "*1e0"
	case c.kind == kindYear || ((c.kind == kindInteger || c.kind == kindDecimal) && strings.Contains(c.declared, "zerofill")):
		return name + "+0"
	}
	return name
}

func (c *columnInfo) boundIsRaw() bool {
	return slices.Contains([]kind{kindText, kindBinary, kindPoint, kindGeometry}, c.kind)
}

// bound returns the expression for the column's part of a bound, and literal makes a constant of its result.
func (c *columnInfo) bound() string {
	switch {
	case c.boundIsRaw():
		return "CAST(" + quoteName(c.name) + " AS BINARY)"
	case c.kind == kindEnum || c.kind == kindSet || c.kind == kindBit: // they sort by their numbers
		return "CAST(" + quoteName(c.name) + " AS UNSIGNED)"
	}
	return c.value()
}

func (c *columnInfo) literal(v []byte) string {
	switch c.kind {
	case kindInteger, kindDecimal, kindYear, kindEnum, kindSet, kindBit:
		return string(v)
	case kindFloat, kindDouble:
		return "'" + string(v) + "'*1e0"
	}

	switch {
	case !c.boundIsRaw():
		return "'" + string(v) + "'"
	case c.charset == "":
		return fmt.Sprintf("_binary x'%x'", v)
	}
	return fmt.Sprintf("_%s x'%x' COLLATE %s", c.charset, v, c.collation)
}

// compare returns the condition that the key is beyond a bound: by sign in a column but the last, and by lastSign there. The server
// uses no index to compare whole rows.
func (s *scan) compare(bound [][]byte, sign, lastSign string) (condition string) {
	for i, k := range slices.Backward(s.key) {
		name, value := quoteName(k.name), k.literal(bound[i])
		if condition == "" {
			condition = name + lastSign + value
		} else {
			condition = fmt.Sprintf("(%s%s%s OR %[1]s=%[3]s AND %s)", name, sign, value, condition)
		}
	}
	return condition
}

// Next implements capture.Scan. Its range is a condition.
func (s *scan) Next(ctx context.Context, reader int) (capture.Range, error) {
	if s.at.Done {
		return nil, nil
	}
	condition := "TRUE"
	if s.at.After != nil {
		condition = s.compare(s.at.After, ">", ">")
	}
	var upper [][]byte

	if len(s.key) > 0 {
		var bounds, order []string
		for _, k := range s.key {
			bounds, order = append(bounds, k.bound()), append(order, quoteName(k.name))
		}

		if err := s.cut.readers[reader].query(ctx, fmt.Sprintf("SELECT %s%s WHERE %s ORDER BY %s LIMIT 1 OFFSET %d", strings.Join(bounds, ", "),
			s.from, condition, strings.Join(order, ", "), max(s.cut.o.RangeRows, 1)-1), func(row [][]byte) error {
			for _, v := range row {
				upper = append(upper, slices.Clone(v))
			}
			return nil
		}); err != nil {
			return nil, readError(s.table.ID, err)
		}
	}

	if upper != nil && slices.EqualFunc(upper, s.at.After, slices.Equal) { // the server does not compare this key as it sorts it
		upper = nil
	}
	s.at.After = upper
	s.at.Done = upper == nil
	if upper != nil {
		condition += " AND " + s.compare(upper, "<", "<=")
	}
	return condition, nil
}

// Read implements capture.Scan.
func (s *scan) Read(ctx context.Context, reader int, r capture.Range, each func(*capture.Row) error) error {
	var row capture.Row
	err := s.cut.readers[reader].query(ctx, fmt.Sprintf("SELECT %s%s WHERE %s", s.values, s.from, r), func(values [][]byte) error {
		row.Reset()
		for i, text := range values {
			if text == nil {
				row.AddNull()
				continue
			}

			buf, err := s.appends[i](row.Buf(), text)
			if err != nil {
				return &capture.Finding{
					Table: s.table.ID,
					Text: fmt.Sprintf("column %s of table %s cannot be encoded: %v",
						s.table.Columns[i].Name, s.table.ID, err),
				}
			}

			row.Add(buf)
		}

		return each(&row)
	})
	if _, ok := errors.AsType[*gomysql.MyError](err); ok {
		return readError(s.table.ID, err)
	}
	return err
}

// ReadRefs implements capture.Scan. The log omits no values, so no row has a Ref.
func (s *scan) ReadRefs(_ context.Context, _ int, refs []string, _ func(*capture.Row) error) error {
	if len(refs) > 0 {
		return fmt.Errorf("the rows of table %s have no references", s.table.ID)
	}
	return nil
}

// Table implements capture.Scan.
func (s *scan) Table() *capture.Table { return s.table }

// Restarted implements capture.Scan.
func (s *scan) Restarted() bool { return s.restarted }

// Origin implements capture.Scan.
func (s *scan) Origin() capture.Origin {
	return capture.Origin{Micros: s.cut.micros, Members: append(appendMembers(nil, s.table.ID.Name, 0, nil, s.cut.at), "0"+closingMembers...)}
}

// Cursor implements capture.Scan.
func (s *scan) Cursor() string {
	text, _ := json.Marshal(s.at) // it has only strings and numbers
	return string(text)
}
