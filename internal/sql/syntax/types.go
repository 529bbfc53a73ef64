package syntax

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	"sluice.io/sluice/connectors/schema"
)

// typeNames has type names that Delta does not have.
var typeNames = map[string]schema.Kind{
	"bool":                        schema.Boolean,
	"tinyint":                     schema.Byte,
	"smallint":                    schema.Short,
	"int2":                        schema.Short,
	"int":                         schema.Integer,
	"int4":                        schema.Integer,
	"bigint":                      schema.Long,
	"int8":                        schema.Long,
	"signed":                      schema.Long,
	"unsigned":                    schema.Long,
	"real":                        schema.Float,
	"float4":                      schema.Float,
	"float8":                      schema.Double,
	"text":                        schema.String,
	"json":                        schema.String,
	"varchar":                     schema.String,
	"char":                        schema.String,
	"bytea":                       schema.Binary,
	"blob":                        schema.Binary,
	"datetime":                    schema.TimestampNTZ,
	"timestamptz":                 schema.Timestamp,
	"timestamp without time zone": schema.TimestampNTZ,
	"bpchar":                      schema.String,
	"name":                        schema.String,
	"uuid":                        schema.String,
	"jsonb":                       schema.String,
	"interval":                    schema.String,
}

// unsupportedTypes are types of PostgreSQL and its extensions whose values do not compare as the lake stores them.
var unsupportedTypes = []string{"time", "timetz", "money", "inet", "cidr", "macaddr", "macaddr8", "bit", "varbit", "xml",
	"tsvector", "tsquery", "point", "line", "lseg", "box", "path", "polygon", "circle", "oid", "regclass", "regconfig", "jsonpath",
	"citext", "hstore", "ltree", "geometry", "geography", "vector", "int4range", "int8range", "numrange", "daterange",
	"tsrange", "tstzrange"}

// castTo parses the type of a cast, and returns the cast.
func (p *parser) castTo(at At, x Node, try bool) (Node, error) {
	c := &Cast{At: at, X: x, Try: try, Size: -1, typeAt: p.peek().at}
	known, err := p.typeName(c)
	switch {
	case err != nil:
		return nil, err
	case p.peek().is("[") && p.ahead(1).is("]"):
		p.at += 2
		return p.castArray(c, known)
	}

	return p.castValue(c, known)
}

// castValue completes a cast to a type that is not an array. known is false for types that only the database knows.
func (p *parser) castValue(c *Cast, known bool) (Node, error) {
	if text := stringOf(c.X); text != nil && !known { // Prisma writes CAST('paid'::text AS status)
		c.X = text
	}

	l, _ := c.X.(*Literal)
	switch {
	case c.Name == "unknown" && l != nil: // PostgreSQL prints this for a literal that has not got a type
		return l, nil
	case !known && (l == nil || (l.Kind != String && l.Kind != Null)):
		return nil, p.notAType(c)
	case !known:
		p.untyped[c] = true
	case c.Name == "interval" && l != nil && l.Kind == String && !c.Try:
		return p.intervalOf(l)
	}

	return c, nil
}

// castArray completes a cast to an array of the type of c. If the elements are written out, each of them is cast.
func (p *parser) castArray(c *Cast, known bool) (Node, error) {
	elements, listed, err := p.elementsOf(c.X)
	if err != nil {
		return nil, err
	}
	whole := &Cast{At: c.At, X: c.X, Type: schema.ArrayOf(c.Type), Name: arrayFunction, Size: -1}

	if !listed {
		if !known || c.Size >= 0 || c.Try {
			return nil, p.fail(c.Place(), "only ARRAY[…] can be cast to this array type: cast the elements after unnest(…)")
		}
		return whole, nil
	}

	array := &Call{At: c.At, Name: arrayFunction}
	for _, element := range elements {
		each := *c
		each.X = element
		cast, err := p.castValue(&each, known)
		if err := cmp.Or(err, p.repeat(&each)); err != nil {
			return nil, err
		}
		array.Args = append(array.Args, cast)
	}

	if len(elements) > 0 {
		return array, nil
	}
	whole.X = array
	return whole, nil
}

// typeName parses a type into the Name, Size and Type of a cast. known is false for a name that may be an enum of the database.
func (p *parser) typeName(c *Cast) (known bool, err error) {
	t := p.next()
	if t.is("pg_catalog") && p.op(".") {
		t = p.next()
	}

	c.Name = strings.ToLower(t.text)
	qualified := t.names() && p.peek().is(".") && p.ahead(1).names()
	switch {
	case qualified:
		p.next()
		c.Name = strings.ToLower(p.next().text)
	case c.Name == "double":
		p.word("PRECISION")
	case (c.Name == "character" || c.Name == "char") && p.word("VARYING"):
		c.Name = "varchar"
	case c.Name == "character":
		c.Name = "char"
	}

	args, err := p.typeArguments()
	if err != nil {
		return false, err
	}
	if len(args) > 0 {
		if n, err := strconv.Atoi(args[0]); err == nil {
			c.Size = n
		}
	}

	if c.Name == "timestamp" && p.word("WITH", "TIME", "ZONE") {
		c.Name = "timestamptz"
	} else if c.Name == "timestamp" && p.word("WITHOUT", "TIME", "ZONE") {
		c.Name = "timestamp without time zone"
	}

	if n := p.peek(); c.Name == "interval" && (len(args) > 0 || (n.kind == 'w' && spans[strings.ToUpper(n.text)] != Interval{})) {
		return false, p.fail(t.at, "an interval type with fields or a precision is not supported: write '3 days'::interval")
	}
	if slices.Contains(unsupportedTypes, c.Name) {
		return false, p.notAType(c)
	}
	if !qualified && t.kind == 'w' {
		c.Type, known = builtinType(c.Name, args)
	}
	if known {
		return true, nil
	}

	c.Type = schema.Of(schema.String)
	if !t.names() || len(args) > 0 {
		return false, p.notAType(c)
	}
	return false, nil
}

// typeArguments parses the numbers in brackets after a type, if there are any.
func (p *parser) typeArguments() (args []string, err error) {
	if !p.op("(") {
		return nil, nil
	}
	for more := true; more; more = p.op(",") {
		args = append(args, p.next().text)
	}
	return args, p.want(")", "the type")
}

func builtinType(name string, args []string) (schema.Type, bool) {
	if k, ok := typeNames[name]; ok {
		return schema.Of(k), true
	}
	if name == "numeric" {
		name = "decimal"
	}
	if len(args) == 1 {
		args = append(args, "0")
	}
	if len(args) > 0 {
		name += "(" + strings.Join(args, ",") + ")"
	}

	t, err := schema.ParsePrimitive(name)
	return t, err == nil
}

func (p *parser) notAType(c *Cast) error {
	return p.fail(c.typeAt, "%q is not a type: use boolean, integer, long, double, decimal(p,s), string, binary, date or timestamp. "+
		"For a domain, cast to its base type. A string can be cast to an enum where it is compared with a column", c.Name)
}

// inferTypes gets values that have a common type, such as the two sides of a comparison. If one of them is not a constant, it
// replaces casts such as 'paid'::order_status by their literals, which then take the type of that value.
func (p *parser) inferTypes(values ...*Node) {
	if len(p.untyped) == 0 || !slices.ContainsFunc(values, func(v *Node) bool { return *v != nil && !isConstant(*v) }) {
		return
	}
	for _, v := range values {
		if c, ok := (*v).(*Cast); ok && p.untyped[c] {
			delete(p.untyped, c)
			*v = c.X
		}
	}
}

func isConstant(n Node) bool {
	if c, ok := n.(*Cast); ok {
		n = c.X
	}
	_, ok := n.(*Literal)
	return ok
}

func pointers(nodes []Node) (all []*Node) {
	for i := range nodes {
		all = append(all, &nodes[i])
	}
	return all
}

// unknownType returns an error for the first cast whose type inferTypes has not found. As text, its value would have the wrong order.
func (p *parser) unknownType() error {
	if len(p.untyped) == 0 {
		return nil
	}
	return p.notAType(slices.MinFunc(slices.Collect(maps.Keys(p.untyped)), func(a, b *Cast) int { return cmp.Compare(a.At, b.At) }))
}

// typedLiteralAt reports whether a word that has been read begins a literal with its type, such as DATE '2026-01-31'.
func (p *parser) typedLiteralAt(word string) bool {
	if word == "TIMESTAMP" && (p.peek().is("WITH") || p.peek().is("WITHOUT")) {
		return p.ahead(1).is("TIME") && p.ahead(2).is("ZONE") && p.ahead(3).kind == 's'
	}
	return p.peek().kind == 's' && slices.Contains([]string{"DATE", "TIMESTAMP", "TIMESTAMPTZ", "UUID", "JSONB"}, word)
}

// typedLiteral parses such a literal. t is its first word, which has been read.
func (p *parser) typedLiteral(t token) (Node, error) {
	p.at--
	c := &Cast{At: At(t.at), Size: -1}
	if _, err := p.typeName(c); err != nil {
		return nil, err
	}
	if c.Name == "date" || c.Name == "timestamp" { // these are not casts in MySQL, which would round the seconds
		c.Name = ""
	}

	text := p.next()
	c.X = &Literal{At(text.at), String, text.text}
	return c, nil
}

// stringOf returns the literal of 'a' or of 'a'::text, and nil for other expressions.
func stringOf(n Node) *Literal {
	if c, ok := n.(*Cast); ok && c.Name == "text" {
		n = c.X
	}
	if l, ok := n.(*Literal); ok && l.Kind == String {
		return l
	}
	return nil
}

func isJSONB(n Node) bool {
	c, ok := n.(*Cast)
	return ok && c.Name == "jsonb"
}

// localTimestamp returns LOCALTIMESTAMP, which is the current time without a zone.
func localTimestamp(at At) Node {
	return &Cast{At: at, X: &Call{At: at, Name: "now"}, Type: schema.Of(schema.TimestampNTZ), Name: "timestamp without time zone", Size: -1}
}
