package mysql

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/sql/agg"
	"sluice.io/sluice/internal/sql/syntax"
)

// translate converts expressions that are specific to MySQL to those of package sql.
func (c *session) translate(text string, s *syntax.Select) error {
	if err := checkSpans(text, s); err != nil {
		return err
	}
	return c.translateOnce(text, s, map[*syntax.Select]bool{})
}

// checkSpans refuses a timediff that is used for more than being shown. Its result is text here, which is not ordered as
// spans of time are.
func checkSpans(text string, s *syntax.Select) (err error) {
	shown := map[syntax.Node]bool{}
	for i, it := range s.Items {
		used := false
		uses := func(n syntax.Node) {
			name, ok := n.(*syntax.Name)
			used = used || (ok && strings.EqualFold(name.String(), it.As))
		}
		if c, ok := it.X.(*syntax.Call); !ok || c.Name != "timediff" {
			continue
		}

		syntax.Walk(s.Having, uses)
		for _, o := range s.OrderBy {
			place, ok := o.X.(*syntax.Literal)
			used = used || (ok && place.Text == strconv.Itoa(i+1))
			syntax.Walk(o.X, uses)
		}

		shown[it.X] = !used
	}

	s.Walk(func(n syntax.Node) { // a call comes before its arguments
		switch c, ok := n.(*syntax.Call); {
		case ok && c.Name == "time_format" && len(c.Args) > 0:
			shown[c.Args[0]] = true
		case ok && c.Name == "timediff" && !shown[n]:
			err = syntax.Errorf(text, c.Place(), "timediff(a, b) can only be used to display a result: to calculate or sort, use "+
				"timestampdiff(SECOND, b, a)")
		}
	})
	return err
}

// translateOnce is translate for queries that have not been converted yet, because a name of WITH can refer to the same
// query several times.
func (c *session) translateOnce(text string, s *syntax.Select, seen map[*syntax.Select]bool) error {
	if seen[s] {
		return nil
	}
	seen[s] = true
	if len(s.From) == 1 && len(s.From[0].Parts) == 1 && strings.EqualFold(s.From[0].Parts[0], "dual") {
		s.From = nil
	}

	t := translator{session: c, text: text}
	s.Each(func(*syntax.Source) {}, func(q *syntax.Select) { t.err = cmp.Or(t.err, c.translateOnce(text, q, seen)) })
	if t.err != nil {
		return t.err
	}

	for i := range s.Items {
		it := &s.Items[i]
		if n, ok := it.X.(*syntax.Name); ok && it.As == "" {
			it.As = n.Parts[len(n.Parts)-1] // the value of a variable has its name, too
		}
		it.X = t.node(it.X)
	}

	for i := range s.From {
		s.From[i].On, s.From[i].Unnest = t.node(s.From[i].On), t.node(s.From[i].Unnest)
	}
	s.Where = t.node(s.Where)
	for i := range s.GroupBy {
		s.GroupBy[i] = t.node(s.GroupBy[i])
	}
	s.Having, s.Qualify = t.node(s.Having), t.node(s.Qualify)

	for i := range s.OrderBy {
		s.OrderBy[i].X = t.node(s.OrderBy[i].X)
	}
	nullsLeast(s.OrderBy)
	if s.Having != nil && s.GroupBy == nil && !aggregated(s) {
		conditionOfRows(s)
	}
	return t.err
}

// nullsLeast makes NULL less than all values, where an order does not say otherwise.
func nullsLeast(order []syntax.Order) {
	for i, o := range order {
		if !o.NullsGiven {
			order[i].NullsFirst = !o.Desc
		}
	}
}

// aggregated reports whether the columns or clauses of a query contain an aggregate.
func aggregated(s *syntax.Select) bool {
	found := false
	inspect := func(n syntax.Node) {
		c, ok := n.(*syntax.Call)
		found = found || (ok && agg.Is(c.Name) && c.Over == nil)
	}

	for _, it := range s.Items {
		syntax.Walk(it.X, inspect)
	}
	syntax.Walk(s.Having, inspect)
	return found
}

// conditionOfRows converts a HAVING without groups to a WHERE. It may use names of result columns.
func conditionOfRows(s *syntax.Select) {
	named := each(s.Having, func(n syntax.Node) syntax.Node {
		if name, ok := n.(*syntax.Name); ok && len(name.Parts) == 1 {
			for _, it := range s.Items {
				if it.X != nil && strings.EqualFold(it.As, name.Parts[0]) {
					return it.X
				}
			}
		}
		return n
	})

	s.Having = nil
	if s.Where != nil {
		named = &syntax.Binary{At: syntax.At(s.Where.Place()), Op: "AND", L: s.Where, R: named}
	}
	s.Where = named
}

// each replaces all parts of an expression, then itself.
func each(n syntax.Node, f func(syntax.Node) syntax.Node) syntax.Node {
	all := func(nodes []syntax.Node) []syntax.Node {
		var out []syntax.Node
		for _, m := range nodes {
			out = append(out, each(m, f))
		}
		return out
	}

	ordered := func(order []syntax.Order) []syntax.Order {
		order = slices.Clone(order)
		for i := range order {
			order[i].X = each(order[i].X, f)
		}
		return order
	}

	switch n := n.(type) {
	case nil:
		return nil
	case *syntax.Subscript:
		return f(&syntax.Subscript{At: n.At, X: each(n.X, f), Key: n.Key})
	case *syntax.Unary:
		return f(&syntax.Unary{At: n.At, Op: n.Op, X: each(n.X, f)})
	case *syntax.Binary:
		return f(&syntax.Binary{At: n.At, Op: n.Op, L: each(n.L, f), R: each(n.R, f)})
	case *syntax.In:
		return f(&syntax.In{At: n.At, X: each(n.X, f), List: all(n.List), Query: n.Query})
	case *syntax.Like:
		return f(&syntax.Like{At: n.At, X: each(n.X, f), Pattern: each(n.Pattern, f), Escape: n.Escape, Fold: n.Fold})
	case *syntax.IsNull:
		return f(&syntax.IsNull{At: n.At, X: each(n.X, f)})
	case *syntax.Case:
		return f(&syntax.Case{At: n.At, When: all(n.When), Then: all(n.Then), Else: each(n.Else, f)})
	case *syntax.Cast:
		cast := *n
		cast.X = each(n.X, f)
		return f(&cast)
	case *syntax.Call:
		call := *n
		call.Args = all(n.Args)
		call.Filter = each(n.Filter, f)
		call.OrderBy = ordered(n.OrderBy)
		if n.Over != nil {
			over := *n.Over
			over.PartitionBy, over.OrderBy = all(over.PartitionBy), ordered(over.OrderBy)
			call.Over = &over
		}

		return f(&call)
	}

	return f(n)
}

// translator translates the expressions of one statement.
type translator struct {
	*session
	text string
	err  error // the first one
}

func (t *translator) fail(n syntax.Node, format string, args ...any) syntax.Node {
	if t.err == nil {
		t.err = syntax.Errorf(t.text, n.Place(), format, args...)
	}
	return n
}

func (t *translator) node(n syntax.Node) syntax.Node {
	return each(n, func(n syntax.Node) syntax.Node {
		switch n := n.(type) {
		case *syntax.Name:
			if strings.HasPrefix(n.Parts[0], "@") {
				return t.variable(n)
			}
		case *syntax.Call:
			return t.call(n)
		case *syntax.Like:
			n.Escape = cmp.Or(n.Escape, `\`)
		case *syntax.Binary:
			return binaryOf(n)
		}

		return n
	})
}

// binaryOf converts the sum of a time and an interval.
func binaryOf(n *syntax.Binary) syntax.Node {
	switch {
	case n.Op != "+" && n.Op != "-":
	case isInterval(n.R):
		return moved(n.At, n.L, n.R, n.Op == "-")
	case isInterval(n.L) && n.Op == "+":
		return moved(n.At, n.R, n.L, false)
	}
	return n
}

func str(at syntax.At, text string) syntax.Node {
	return &syntax.Literal{At: at, Kind: syntax.String, Text: text}
}

func num(at syntax.At, n int) syntax.Node {
	return &syntax.Literal{At: at, Kind: syntax.Number, Text: strconv.Itoa(n)}
}

func call(at syntax.At, name string, args ...syntax.Node) syntax.Node {
	return &syntax.Call{At: at, Name: name, Args: args}
}

// variable returns the value of @@name, @@session.name or @@global.name.
func (t *translator) variable(n *syntax.Name) syntax.Node {
	name := strings.ToLower(strings.TrimLeft(n.Parts[0], "@"))
	if !strings.HasPrefix(n.Parts[0], "@@") {
		return t.fail(n, "user variables are not supported: write the value of %s into the query", n.Parts[0])
	}
	if scope, rest, ok := strings.Cut(name, "."); ok && (scope == "session" || scope == "global" || scope == "local") {
		name = rest
	}

	for _, v := range t.variables() {
		if value := v[1].(string); v[0] == name {
			if _, err := strconv.ParseUint(value, 10, 64); err == nil {
				return &syntax.Literal{At: n.At, Kind: syntax.Number, Text: value}
			}
			return str(n.At, value)
		}
	}

	return t.fail(n, "there is no variable %s", n.Parts[0])
}

// intervalOf represents an INTERVAL with an expression as its number. Its arguments are that expression and the unit.
const intervalOf = "interval_of"

// isInterval reports whether a node is such an INTERVAL, or a constant one.
func isInterval(n syntax.Node) bool {
	_, constant := n.(*syntax.Interval)
	iv, ok := n.(*syntax.Call)
	return constant || (ok && iv.Name == intervalOf && len(iv.Args) == 2)
}

// moved adds an interval to a time, or subtracts it.
func moved(at syntax.At, x, interval syntax.Node, back bool) syntax.Node {
	if l, ok := x.(*syntax.Literal); ok && l.Kind == syntax.String && len(l.Text) == len("2026-01-31") {
		x = &syntax.Cast{At: l.At, X: l, Type: schema.Of(schema.Date)}
	}

	iv, ok := interval.(*syntax.Call)
	switch {
	case !ok && back:
		return &syntax.Binary{At: at, Op: "-", L: x, R: interval}
	case !ok:
		return &syntax.Binary{At: at, Op: "+", L: x, R: interval}
	}

	n := iv.Args[0]
	if back {
		n = &syntax.Unary{At: at, Op: "-", X: n}
	}
	return call(at, "date_add", iv.Args[1], n, x)
}

// otherNames are functions that have another name here.
var otherNames = map[string]string{
	"curdate":           "current_date",
	"sysdate":           "now",
	"localtime":         "now",
	"localtimestamp":    "now",
	"utc_timestamp":     "now",
	"utc_date":          "current_date",
	"current_timestamp": "now",
	"dayofmonth":        "day",
}

func (t *translator) call(n *syntax.Call) syntax.Node {
	if as := otherNames[n.Name]; as != "" {
		n.Name = as
	}
	nullsLeast(n.OrderBy)
	if n.Over != nil {
		nullsLeast(n.Over.OrderBy)
	}

	at, args := n.At, n.Args
	if n.Name == "now" && len(args) < 2 { // the argument is the number of digits of the second
		cast := &syntax.Cast{At: at, X: call(at, "now"), Type: schema.Of(schema.Timestamp), Name: "datetime"}
		syntax.Walk(n, func(n syntax.Node) {
			if l, ok := n.(*syntax.Literal); ok {
				cast.Size, _ = strconv.Atoi(l.Text) // anything else counts as 0
			}
		})
		return cast
	}

	switch {
	case n.Name == "json_type":
		return t.fail(n, "json_type() is not supported: compare left(json_extract(x, path), 1) with '[', '{' or '\"'")
	case n.Name == "regexp_replace" && len(args) == 3: // all matches
		if l, ok := args[2].(*syntax.Literal); !ok || strings.ContainsAny(l.Text, `$\`) {
			return t.fail(n, "the replacement of regexp_replace must be a quoted string without $ and \\")
		}
		return call(at, n.Name, args[0], args[1], args[2], str(at, "g"))
	}

	switch len(args) {
	case 0:
		switch n.Name {
		case "found_rows":
			return t.fail(n, "found_rows() is not supported: count the rows with SELECT count(*)")
		case "version":
			return str(at, protocolName+t.server.Version)
		case "database", "schema":
			if t.database == "" {
				return &syntax.Literal{At: at}
			}
			return str(at, t.database)
		case "user", "current_user", "session_user", "system_user":
			return str(at, t.user+"@%")
		case "connection_id":
			return num(at, int(t.id))
		case "row_count", "last_insert_id":
			return num(at, 0)
		case "unix_timestamp":
			return call(at, "epoch", call(at, "now"))
		}
	case 1:
		switch n.Name {
		case "date":
			return dateOf(at, args[0])
		case "weekofyear":
			return call(at, "week", args[0], num(at, 3))
		case "timestamp":
			return &syntax.Cast{At: at, X: args[0], Type: schema.Of(schema.TimestampNTZ)}
		case "convert": // to a character set
			return args[0]
		case "isnull":
			return &syntax.IsNull{At: at, X: args[0]}
		case "dayofweek": // Sunday is 1
			return &syntax.Binary{At: at, Op: "+", L: n, R: num(at, 1)}
		case "weekday": // Monday is 0
			sunday := call(at, "dayofweek", args[0])
			return &syntax.Binary{At: at, Op: "%", L: &syntax.Binary{At: at, Op: "+", L: sunday, R: num(at, 6)}, R: num(at, 7)}
		}
	case 2:
		switch n.Name {
		case "date_add", "date_sub", "adddate", "subdate":
			interval := args[1]
			if !isInterval(interval) {
				interval = call(at, intervalOf, interval, str(at, "day"))
			}
			return moved(at, args[0], interval, strings.Contains(n.Name, "sub"))
		case "date_part": // EXTRACT
			if unit, ok := args[0].(*syntax.Literal); ok && strings.EqualFold(unit.Text, "week") {
				return call(at, "week", args[1])
			}
		case "datediff":
			return call(at, "date_diff", str(at, "day"), args[1], args[0])
		case "convert":
			return t.converted(n)
		case "locate":
			return call(at, "strpos", args[1], args[0])
		case "makedate": // a year, and the day in it
			first := call(at, "str_to_date", call(at, "concat", args[0], str(at, "-01-01")), str(at, "%Y-%m-%d"))
			days := call(at, "nullif", call(at, "greatest", args[1], num(at, 0)), num(at, 0)) // there is no day before the first
			return call(at, "date_add", str(at, "day"), &syntax.Binary{At: at, Op: "-", L: days, R: num(at, 1)}, first)
		case "str_to_date":
			if week := sundayOf(args); week != nil {
				return week
			}
		}
	}

	if len(args) == 3 && n.Name == "timestampdiff" {
		return t.complete(n)
	}
	if len(args) == 3 && n.Name == "convert_tz" {
		if !isUTC(args[1]) || !isUTC(args[2]) {
			return t.fail(n, "the time zone is always UTC: date_trunc('day', x, 'Europe/Berlin') returns the day in another time zone")
		}
		return args[0]
	}

	return n
}

// dateOf returns the day of a time, which may be written as a string.
func dateOf(at syntax.At, x syntax.Node) syntax.Node {
	if l, ok := x.(*syntax.Literal); ok && l.Kind == syntax.String && strings.Contains(l.Text, ":") {
		x = &syntax.Cast{At: at, X: x, Type: schema.Of(schema.TimestampNTZ)}
	}
	return &syntax.Cast{At: at, X: x, Type: schema.Of(schema.Date)}
}

func isUTC(n syntax.Node) bool {
	l, ok := n.(*syntax.Literal)
	return ok && slices.Contains(namesOfUTC, strings.ToLower(l.Text))
}

// complete implements TIMESTAMPDIFF(unit, a, b), the number of complete units between two times.
func (t *translator) complete(n *syntax.Call) syntax.Node {
	unit, _ := n.Args[0].(*syntax.Name)
	size := 0

	if unit != nil {
		size = map[string]int{
			"microsecond": 1,
			"second":      1e6,
			"minute":      60e6,
			"hour":        3600e6,
			"day":         86400e6,
			"week":        7 * 86400e6,
		}[strings.ToLower(unit.Parts[0])]
	}

	if size == 0 {
		return t.fail(n, "TIMESTAMPDIFF supports MICROSECOND to WEEK: date_diff('month', a, b) counts the month boundaries between two times")
	}
	return &syntax.Binary{At: n.At, Op: "//", L: call(n.At, "date_diff", str(n.At, "microsecond"), n.Args[1], n.Args[2]), R: num(n.At, size)}
}

// converted is CONVERT(x, type), which is CAST(x AS type).
func (t *translator) converted(n *syntax.Call) syntax.Node {
	name, size := "", []int{-1, 0}
	switch to := n.Args[1].(type) {
	case *syntax.Name:
		name = strings.ToLower(to.Parts[0])
	case *syntax.Call:
		name = to.Name
		for i, a := range to.Args {
			if l, ok := a.(*syntax.Literal); ok && i < 2 {
				size[i], _ = strconv.Atoi(l.Text) // an invalid number leads to an invalid type
			}
		}
	}

	given := size[0]
	if name != "decimal" || given < 0 {
		size[0] = 10
	}

	to, ok := map[string]schema.Type{
		"signed":   schema.Of(schema.Long),
		"unsigned": schema.Of(schema.Long),
		"integer":  schema.Of(schema.Long),
		"char":     schema.Of(schema.String),
		"nchar":    schema.Of(schema.String),
		"binary":   schema.Of(schema.Binary),
		"double":   schema.Of(schema.Double),
		"float":    schema.Of(schema.Float),
		"date":     schema.Of(schema.Date),
		"datetime": schema.Of(schema.TimestampNTZ),
		"decimal":  schema.DecimalOf(size[0], size[1]),
	}[name]
	if !ok || size[0] < 1 || size[0] > 38 || size[1] < 0 || size[1] > size[0] {
		return t.fail(n, "CONVERT supports SIGNED, CHAR, DECIMAL(p,s), DOUBLE, DATE and DATETIME")
	}
	return &syntax.Cast{At: n.At, X: n.Args[0], Type: to, Name: name, Size: given}
}

// sundayOf recognises the customary expression for the first day of a week in MySQL, str_to_date(concat(yearweek(x), '
// Sunday'), '%X%V %W').
func sundayOf(args []syntax.Node) syntax.Node {
	format, ok := args[1].(*syntax.Literal)
	if !ok || format.Text != "%X%V %W" {
		return nil
	}
	text, ok := args[0].(*syntax.Call)
	if !ok || text.Name != "concat" || len(text.Args) != 2 {
		return nil
	}

	week, isWeek := text.Args[0].(*syntax.Call)
	day, isDay := text.Args[1].(*syntax.Literal)
	if !isWeek || week.Name != "yearweek" || len(week.Args) != 1 || !isDay || strings.TrimSpace(day.Text) != "Sunday" {
		return nil
	}
	at := text.At
	next := call(at, "date_add", str(at, "day"), num(at, 1), dateOf(at, week.Args[0]))
	return call(at, "date_add", str(at, "day"), num(at, -1), call(at, "date_trunc", str(at, "week"), next))
}
