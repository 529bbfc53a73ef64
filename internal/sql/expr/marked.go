package expr

import (
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"
	"uuid"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lakeformat/pgcolumn"
	"sluice.io/sluice/internal/sql/internal/numeral"
	"sluice.io/sluice/internal/sql/internal/pgtype"
	"sluice.io/sluice/internal/sql/syntax"
	"sluice.io/sluice/internal/sql/vec"
)

// This file has the rules for PostgreSQL's char(n), enums and uuids, which hold in every dialect.

// maxLength is the greatest n of char(n) in PostgreSQL.
const maxLength = 10 << 20

// commonMarked returns the type for the values of two types that differ at most in their marks.
func commonMarked(a, b schema.Type) schema.Type {
	switch {
	case pgtype.Same(a, b):
		return a
	case pgtype.IsChar(a) && pgtype.IsChar(b):
		return pgtype.Char(0)
	case pgtype.IsEnum(a) && pgtype.IsEnum(b) && pgcolumn.Within(pgtype.Labels(a), pgtype.Labels(b)): // one table has seen a new label
		return b
	case pgtype.IsEnum(a) && pgtype.IsEnum(b) && pgcolumn.Within(pgtype.Labels(b), pgtype.Labels(a)):
		return a
	}

	return pgtype.Plain(a)
}

// markedLiteral returns a string as a value of a marked type. ok is false if the type has no such value.
func markedLiteral(s string, t schema.Type) (value string, ok bool) {
	switch pgtype.Name(t) {
	case pgcolumn.Char:
		return s, pgtype.Length(t) == 0 || pgtype.Length(t) == utf8.RuneCountInString(s)
	case pgcolumn.Enum:
		_, ok = pgtype.Rank(t, s)
		return s, ok
	case pgcolumn.UUID:
		digits := strings.TrimSuffix(strings.TrimPrefix(s, "{"), "}")
		id, err := uuid.Parse(strings.ReplaceAll(digits, "-", ""))
		return id.String(), err == nil
	}

	return s, true
}

// padded returns a text with exactly a number of characters: it is cut, or gets blanks at its end.
func padded(s string, length int) string {
	s = firstRunes(s, int64(length))
	return s + strings.Repeat(" ", length-utf8.RuneCountInString(s))
}

// alignChars prepares a comparison of chars, in which blanks at the end do not count. If possible it pads the constants to the length of
// the columns, so that scans can look for them. Beside text, a char loses its blanks instead, which unify does.
func alignChars(args []*Expr) (err error) {
	isText := func(a *Expr) bool {
		if a.literal != nil {
			return a.literal.Kind != syntax.String && a.literal.Kind != syntax.Null
		}
		return a.Type.Kind != schema.Void && !pgtype.IsChar(a.Type) && pgtype.Name(a.Type) != pgcolumn.Varchar
	}

	first := slices.IndexFunc(args, func(a *Expr) bool { return pgtype.IsChar(a.Type) })
	if first < 0 || slices.ContainsFunc(args, isText) {
		return nil
	}

	t := args[first].Type
	for _, a := range args {
		switch {
		case a.Type.Kind == schema.Void:
		case a.Const == nil && !pgtype.Same(a.Type, t), a.Const != nil && utf8.RuneCountInString(pgtype.Trim(a.Const.Strs[0])) > pgtype.Length(t):
			t = pgtype.Char(0)
		}
	}

	for i, a := range args {
		if length := pgtype.Length(t); length > 0 && a.Const != nil && !a.Const.IsNull(0) {
			args[i], err = sized(a, t, length)
		} else {
			args[i], err = Cast(a, t)
		}
		if err != nil {
			return err
		}
	}

	return nil
}

// sized converts a value to char(length) or varchar(length), which is t.
func sized(x *Expr, t schema.Type, length int) (*Expr, error) {
	if length < 1 || length > maxLength {
		return nil, fmt.Errorf("the length of a text type must be from 1 to %d", maxLength)
	}
	if !pgtype.IsChar(t) {
		return texts(fmt.Sprint("varchar ", length), t, 1, []*Expr{x}, func(r *row) error {
			r.out.Strs[r.i] = firstRunes(r.s[0], int64(length))
			return nil
		})
	}

	return texts(fmt.Sprint("char ", length), t, 1, []*Expr{x}, func(r *row) error {
		if err := r.meter.take(0, int64(length)); err != nil {
			return err
		}
		r.out.Strs[r.i] = padded(r.s[0], length)
		return nil
	})
}

// castToText binds a cast to text, varchar(n) or char(n).
func (b *Binder) castToText(n *syntax.Cast, x *Expr) (*Expr, error) {
	length := n.Size
	if n.Name == "char" && length < 0 && b.Postgres {
		length = 1
	}

	switch {
	case n.Name == "bpchar" && length < 0 && pgtype.IsChar(x.Type):
		return x, nil
	case n.Name == "bpchar" && length < 0:
		x, err := b.toText(x)
		if err != nil {
			return nil, err
		}
		return Cast(x, pgtype.Char(0))
	}

	x, err := b.toText(x)
	switch {
	case err != nil:
		return nil, err
	case length >= 0 && (n.Name == "char" || n.Name == "bpchar"):
		return sized(x, pgtype.Char(length), length)
	case length >= 0 && n.Name == "varchar":
		return sized(x, pgtype.Text(pgcolumn.Varchar), length)
	case x.Const == nil && x.Op == Column && pgtype.Name(x.Type) == pgcolumn.Varchar, x.literal != nil && b.Postgres:
		plain := *x // scans can still filter by a column
		plain.Type, plain.literal = text, nil
		return &plain, nil
	case pgtype.Name(x.Type) != "":
		return retyped(x, text)
	}

	return x, nil
}

// retyped returns the same values with another mark.
func retyped(x *Expr, t schema.Type) (*Expr, error) {
	return computed("as "+pgtype.Name(t), Other, t, []*Expr{x}, func(v []*vec.Vec, _ int) (*vec.Vec, error) {
		out := *v[0]
		return &out, nil
	})
}

// withPadding returns a char as text that keeps its blanks, and other values as they are.
func withPadding(x *Expr) (*Expr, error) {
	if !pgtype.IsChar(x.Type) {
		return x, nil
	}
	return retyped(x, text)
}

// checkLabels refuses a string that an enum is compared with and does not have. It has no place in the order.
func (b *Binder) checkLabels(nodes []syntax.Node, args []*Expr) error {
	for i, a := range args {
		other := args[len(args)-1-i].Type
		if a.literal == nil || a.literal.Kind != syntax.String || !pgtype.IsEnum(other) {
			continue
		}
		if _, known := pgtype.Rank(other, a.literal.Text); !known {
			return b.noValue(nodes[i], a.literal.Text, other)
		}
	}

	return nil
}

// noValue returns the error for a literal that is no value of a type.
func (b *Binder) noValue(n syntax.Node, literal string, t schema.Type) error {
	switch {
	case pgtype.IsEnum(t):
		labels := pgtype.Labels(t)
		return b.fail(n, "%q is not a value of the enum, which has %.300s: to compare the spelling, cast the enum to text", literal,
			strings.Join(labels, ", "))
	case pgtype.Name(t) != "" && !numeral.Is(t):
		return b.fail(n, "%q is no %s", literal, pgtype.Name(t))
	case timed(t):
		return b.fail(n, "%q is no %s: %s", literal, t, timeAdvice)
	}

	return b.fail(n, "%q is no %s", literal, t)
}

// scannable reports whether scans, which compare bytes, can evaluate a comparison of values of a type.
func scannable(t schema.Type, op Op) bool {
	if pgtype.IsChar(t) && pgtype.Length(t) == 0 {
		return false
	}
	return op == Eq || op == Ne || op == In || !pgtype.Collated(t)
}

// enumRange returns the predicate for <, <=, > or >= of an enum and a constant: a list of labels.
func enumRange(e *Expr) (p rows.Predicate, ok bool) {
	column, bound, sign := e.Args[0], e.Args[1], signs[e.Op]
	if column.Const != nil {
		column, bound = bound, column
		sign[0], sign[2] = sign[2], sign[0]
	}
	if column.Op != Column || bound.Const == nil || bound.Const.IsNull(0) {
		return nil, false
	}

	var low []connectors.Value // the labels for which the result is the same as for the least one
	for _, label := range pgtype.Labels(column.Type) {
		if sign[pgtype.Compare(column.Type, label, bound.Const.Strs[0])+1] == sign[0] {
			low = append(low, connectors.Text(label))
		}
	}

	if len(low) == 0 {
		return nil, false
	}
	if sign[0] == 0 {
		return rows.Not{Of: rows.In(column.Path, low...)}, true
	}
	return rows.In(column.Path, low...), true
}
