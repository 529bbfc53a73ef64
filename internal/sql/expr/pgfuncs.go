package expr

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/sql/internal/pgtype"
	"sluice.io/sluice/internal/sql/syntax"
	"sluice.io/sluice/internal/sql/vec"
	"sluice.io/sluice/internal/text/jsontext"
)

// pgFunctions has the functions that give other answers in PostgreSQL.
var pgFunctions = map[string]function{
	"round": {1, 2, pgRound},
	"sign":  {1, 1, pgSign},
	"sqrt":  {1, 1, pgSqrt},
	"abs": {1, 1, func(a []*Expr) (*Expr, error) {
		e, err := absolute(a)
		return keepingType(a[0], e, err)
	}},
	"exp":   ofDoubles("exp", 1, func(x, _ float64) float64 { return math.Exp(x) }),
	"ln":    ofDoubles("ln", 1, func(x, _ float64) float64 { return math.Log(x) }),
	"log":   ofDoubles("log", 1, log10),
	"log10": ofDoubles("log10", 1, log10),
	"^":     ofDoubles("power", 2, math.Pow),
	"power": ofDoubles("power", 2, math.Pow),

	"substring":    {2, 3, func(a []*Expr) (*Expr, error) { return textFunc("SQL substring", 1, a, pgSubstring) }},
	"split_part":   {3, 3, func(a []*Expr) (*Expr, error) { return textFunc("SQL split_part", 2, a, pgSplitPart) }},
	"lpad":         pgPadding("lpad"),
	"rpad":         pgPadding("rpad"),
	"string_split": {2, 2, func(a []*Expr) (*Expr, error) { return texts("string_to_array", textList, 2, a, pgSplit) }},
	"length":       counting("length"),
	"strpos":       counting("strpos"),
	"ascii":        counting("ascii"),
	"octet_length": counting("octet_length"),
	"bit_length":   counting("bit_length"),

	"json_extract":        {2, 2, func(a []*Expr) (*Expr, error) { return pgJSON(false, a) }},
	"json_extract_string": {2, 2, func(a []*Expr) (*Expr, error) { return pgJSON(true, a) }},
	"#>":                  {1, -1, func(a []*Expr) (*Expr, error) { return pgJSONPath(false, a) }},
	"#>>":                 {1, -1, func(a []*Expr) (*Expr, error) { return pgJSONPath(true, a) }},
	"json_array_length":   {1, 1, pgJSONLength},
}

// pgRefused has the functions that mean something else in PostgreSQL, with an alternative for each.
var pgRefused = map[string]string{
	"regexp_matches": "to test a text write x ~ pattern, and for a part of it regexp_extract(x, pattern, 1)",
	"to_json":        "cast the value to text",
}

// dialectCall binds a call in the binder's dialect.
func (b *Binder) dialectCall(n *syntax.Call) (*Expr, error) {
	name := n.Name
	if usual := otherNames[name]; usual != "" {
		name = usual
	}

	plain := !n.Distinct && !n.Star && n.Filter == nil && n.OrderBy == nil
	var e *Expr
	var err error
	switch {
	case !plain || b.MySQL:
		return b.call(n)
	case name == "concat" || name == "concat_ws":
		e, err = b.forText().callWith(n, b.printed)
	case b.Postgres:
		e, err = b.pgCall(n, name)
	default:
		e, err = b.call(n)
		b.callDiffers(name, e)
	}

	return b.located(n, e, err)
}

// callWith binds a call whose arguments are converted first.
func (b *Binder) callWith(n *syntax.Call, convert func(*Expr) (*Expr, error)) (*Expr, error) {
	args, err := b.all(n.Args)
	if err != nil {
		return nil, err
	}

	for i := range args {
		args[i], err = convert(args[i])
		if err != nil {
			return nil, err
		}
	}

	return b.callOf(n, args)
}

// callOf binds a call whose arguments are bound.
func (b *Binder) callOf(n *syntax.Call, args []*Expr) (*Expr, error) {
	call := *n
	call.Args = nil
	for i, a := range args {
		call.Args = append(call.Args, Given(n.Args[i].Place(), a))
	}
	return b.call(&call)
}

func (b *Binder) pgCall(n *syntax.Call, name string) (*Expr, error) {
	if way := pgRefused[n.Name]; way != "" {
		return nil, fmt.Errorf("%s is not supported in the PostgreSQL dialect: %s", n.Name, way)
	}

	switch name {
	case "current_date":
		return b.pgCurrentDate(n)
	case "time_bucket":
		return b.pgDateBin(n)
	case "date_trunc":
		return b.apply(n, name, function{2, 3, b.pgDateTrunc})
	case "date_part":
		return b.apply(n, name, function{2, 2, func(a []*Expr) (*Expr, error) { return b.pgPart(n.Extract, a) }})
	case "strftime", "date_format", "dayname", "monthname", "year", "quarter", "month", "week", "day", "hour", "minute", "dayofweek",
		"dayofyear", "isodow":
		return b.callWith(n, b.onWall)
	case "ceil", "floor":
		return b.callWith(n, func(x *Expr) (*Expr, error) {
			if whole(x.Type) && len(n.Args) == 1 {
				return Cast(x, double)
			}
			return x, nil
		})
	case "array_length":
		e, err := b.call(n)
		return narrowed(e, integer, err)
	case "nullif":
		return b.pgNullif(n)
	case "regexp_matches", "regexp_replace", "~", "~*", "^~$":
		return b.pgRegexp(n, name)
	}

	if f, ok := pgFunctions[name]; ok {
		return b.apply(n, name, f)
	}
	return b.call(n)
}

// WordAt returns the word with which a node begins in a text, in lower case. For a call that is the name as it was written, and for an
// operator it is empty.
func WordAt(text string, n syntax.Node) string {
	rest := text[min(n.Place(), len(text)):]
	end := strings.IndexFunc(rest, func(r rune) bool { return r != '_' && (r < '0' || r > '9') && (r|0x20 < 'a' || r|0x20 > 'z') })
	if end < 0 {
		end = len(rest)
	}
	return strings.ToLower(rest[:end])
}

// pgNullif is nullif. Its result has the type in which the first argument is compared: x / nullif(n, 0.0) keeps its fraction.
func (b *Binder) pgNullif(n *syntax.Call) (*Expr, error) {
	args, err := b.all(n.Args)
	if err != nil {
		return nil, err
	}

	if len(args) == 2 {
		switch x, y := args[0].Type, args[1].Type; {
		case whole(x) && isNumeric(y):
			args[0], err = Cast(args[0], asDecimal(x))
		case numeric(x) && !floating(x) && floating(y):
			args[0], err = Cast(args[0], double)
		case pgtype.IsChar(x) && y.Kind == schema.String && args[1].literal == nil && pgtype.Name(y) == "":
			args[0], err = Cast(args[0], text)
		}
	}

	if err != nil {
		return nil, err
	}
	return b.callOf(n, args)
}

var (
	// otherEscape matches the escapes and groups that mean something else in PostgreSQL than in RE2.
	otherEscape = regexp.MustCompile(`\\[^dDsSwWntrA\W]|\(\?[^:]|\[\[[.=<>]|^\*\*\*`)
	// preference matches what makes RE2 prefer another match than PostgreSQL, which takes the longest.
	preference = regexp.MustCompile(`\||[*+?})]\?|\)[*+{]`)
)

// pgRegexp binds a function with a regular expression, if PostgreSQL reads that as RE2 does. Its dot also matches a line break.
func (b *Binder) pgRegexp(n *syntax.Call, name string) (*Expr, error) {
	args, err := b.all(n.Args)
	if err != nil {
		return nil, err
	}
	if len(args) < 2 {
		return b.callOf(n, args)
	}

	pattern, err := textOf(args[1], "in the PostgreSQL dialect a regular expression")
	if err != nil {
		return nil, err
	}
	if found := otherEscape.FindString(strings.ReplaceAll(pattern, `\\`, "")); found != "" {
		return nil, fmt.Errorf("%s in a regular expression is not supported in the PostgreSQL dialect: use a class such as [^a-z]", found)
	}

	flagsAt := 2
	if name == "regexp_replace" {
		flagsAt = 3
		if preference.MatchString(pattern) {
			return nil, errors.New("regexp_replace in the PostgreSQL dialect takes no |, repeated group or lazy quantifier: nest several calls")
		}
		if len(args) > 2 && args[2].Const != nil && slices.ContainsFunc(args[2].Const.Strs, otherReplacement.MatchString) {
			return nil, errors.New(`a replacement in the PostgreSQL dialect takes only the escapes \1 to \9: put the pattern in brackets`)
		}
	} else {
		args[0], err = withPadding(args[0])
		if err != nil {
			return nil, err
		}
	}

	if len(args) > flagsAt {
		if flags, err := textOf(args[flagsAt], ""); err != nil || strings.Trim(flags, "gi") != "" {
			return nil, errors.New("regular expressions in the PostgreSQL dialect take only the flags 'g' and 'i'")
		}
	}
	args[1] = textConstant("(?s)" + pattern)
	args[1].meter = b.Meter
	return b.callOf(n, args)
}

var otherReplacement = regexp.MustCompile(`\\[^1-9]`)

// counting returns a function such as length with an integer as its result.
func counting(name string) function {
	return function{1, 2, func(args []*Expr) (*Expr, error) {
		f := functions[name]
		switch {
		case len(args) != f.most:
			return nil, fmt.Errorf("%s has the wrong number of arguments", name)
		case isBytes(args[0].Type) && name == "length":
			return converted("bytes", args[0], integer, false, func(v *vec.Vec, i int, out *vec.Vec) bool {
				out.Ints[i] = int64(len(v.Strs[i]))
				return true
			}, nil)
		}

		e, err := f.bind(args)
		return narrowed(e, integer, err)
	}}
}

// pgSubstring counts positions before the text too, and never from its end.
func pgSubstring(s []string, n []int64) (string, error) {
	from, to := min(max(n[1], math.MinInt32), math.MaxInt32), int64(utf8.RuneCountInString(s[0]))+1
	if len(n) > 2 {
		if n[2] < 0 {
			return "", errors.New("the length of a substring is negative: write greatest(n, 0)")
		}
		to = from + min(n[2], math.MaxInt32)
	}

	from = max(from, 1)
	if from >= to {
		return "", nil
	}
	return firstRunes(s[0][len(firstRunes(s[0], from-1)):], to-from), nil
}

func pgSplitPart(s []string, n []int64) (string, error) {
	switch {
	case n[2] == 0:
		return "", errors.New("split_part has no part 0: the first is 1")
	case s[1] != "":
		return splitPart(s, n)
	case n[2] == 1 || n[2] == -1:
		return s[0], nil
	}
	return "", nil
}

// pgSplit is string_to_array: an empty text has no parts, and an empty delimiter does not split.
func pgSplit(r *row) error {
	if r.s[0] != "" && r.s[1] != "" {
		return split(r)
	}
	l := list{meter: r.meter}
	if r.s[0] != "" {
		l.add(connectors.Text(r.s[0]))
	}
	return l.put(r.out, r.i)
}

// pgPadding returns lpad or rpad, which fill with blanks by default.
func pgPadding(name string) function {
	return function{2, 3, func(a []*Expr) (*Expr, error) { return padding(name).bind(append(a, textConstant(" "))[:3]) }}
}

func pgJSONLength(args []*Expr) (*Expr, error) {
	return texts("length of a JSON array", integer, 1, args, func(r *row) error {
		doc := strings.TrimSpace(r.s[0])
		if !strings.HasPrefix(doc, "[") || !json.Valid([]byte(doc)) {
			return errors.New("a JSON value is not an array, so it has no length: exclude such values with WHERE or CASE")
		}
		r.out.Ints[r.i] = jsontext.Len(doc)
		return nil
	})
}
