package eventmodel

import (
	"fmt"
	"slices"
	"strings"
	"sync"

	"cel.dev/cel-go/cel"
	celast "cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"go.yaml.in/yaml/v3"

	"sluice.io/sluice/connectors/internal/celcost"
)

// maxCost limits expressions that loop over the data to about ten thousand steps, which take about ten milliseconds.
// Other commands wait that long.
const maxCost = 50_000

var anObject = cel.MapType(cel.StringType, cel.DynType)

func environment(more ...cel.EnvOption) (*cel.Env, error) {
	return celcost.NewEnv(append(more,
		cel.Variable("data", anObject), cel.Variable("metadata", anObject),
		cel.Variable("id", cel.StringType), cel.Variable("version", cel.IntType),
		celcost.Math(), celcost.Optionals(), cel.CrossTypeNumericComparisons(true),
		cel.ASTValidators(cel.ValidateRegexLiterals(), cel.ValidateDurationLiterals(), cel.ValidateTimestampLiterals()),
	)...)
}

// commandScope has the variables of rules and events. They are evaluated only once, so they may use the current time.
var commandScope = sync.OnceValues(func() (*cel.Env, error) {
	return environment(cel.Variable("state", anObject), cel.Variable("exists", cel.BoolType), cel.Variable("now", cel.TimestampType))
})

// eventScope has the variables of set: only the event. set is evaluated again wherever the event is read, possibly
// without the previous row, and must have the same result each time.
var eventScope = sync.OnceValues(func() (*cel.Env, error) {
	return environment(cel.Variable("created_at", cel.TimestampType))
})

// itemScope is eventScope with the current element of each.
var itemScope = sync.OnceValues(func() (*cel.Env, error) {
	return environment(cel.Variable("created_at", cel.TimestampType), cel.Variable("item", cel.DynType))
})

// wayOut has a hint for each name that is not available everywhere.
var wayOut = map[string]string{
	"undeclared reference to 'state'":  ": set can read only the event; have the command put the new value into the event",
	"undeclared reference to 'exists'": ": set can read only the event",
	"undeclared reference to 'now'":    ": set can read only the event; use created_at for the event's time",
	"undeclared reference to 'item'":   ": item is available only in a view, where it is an element of the list given by `each`",
}

// expression is a text of CEL that was found right.
type expression struct {
	node *yaml.Node
	env  *cel.Env
	ast  *cel.Ast
}

func (x *expression) root() celast.Expr { return x.ast.NativeRep().Expr() }

func (x *expression) typeOf(e celast.Expr) *types.Type { return x.ast.NativeRep().GetType(e.ID()) }

// textOf returns the text of a part of the expression. If that has a macro, which cannot be printed, it returns the whole text.
func (e *expression) textOf(part celast.Expr) string {
	text, err := cel.ExprToString(part, e.ast.NativeRep().SourceInfo())
	if err != nil {
		text = e.node.Value
	}
	return strings.ReplaceAll(strings.TrimSpace(text), "\n", " ")
}

// compile compiles the expression of a node. It returns nil if the expression has mistakes.
func (p *page) compile(n *yaml.Node, what string, scope func() (*cel.Env, error)) *expression {
	if n.Kind != yaml.ScalarNode || (strings.HasPrefix(n.Tag, "!") && !strings.HasPrefix(n.Tag, "!!")) {
		p.wrong(n, "%s is an expression: put it in double quotes, since YAML reads it as something else without them", what)
		return nil
	}
	text := p.text(n, what)
	if text == "" {
		return nil
	}

	env, err := scope()
	if err != nil {
		p.wrong(n, "%v", err)
		return nil
	}

	ast, issues := env.Compile(text)
	if issues.Err() != nil {
		for _, e := range issues.Errors() {
			line, column := p.within(n, e.Location.Line(), e.Location.Column()+1)
			text := celcost.Message(e)
			p.wrongAt(line, column, "%s%s", text, wayOut[text])
		}
		return nil
	}

	x := &expression{n, env, ast}
	before := len(p.found)
	p.arithmetic(x)
	if len(p.found) > before {
		return nil
	}
	return x
}

// wrongIn reports a mistake in a part of an expression.
func (p *page) wrongIn(x *expression, e celast.Expr, format string, args ...any) {
	at := x.ast.NativeRep().SourceInfo().GetStartLocation(e.ID())
	line, column := p.within(x.node, at.Line(), at.Column()+1)
	p.wrongAt(line, column, format, args...)
}

// arithmetic refuses calculations with values whose type depends on the data. In JSON 5 is an int and 5.5 is a double,
// and CEL cannot add the two, so an expression that works today could fail tomorrow.
func (p *page) arithmetic(x *expression) {
	celast.PreOrderVisit(x.root(), celast.NewExprVisitor(func(e celast.Expr) {
		if e.Kind() != celast.CallKind {
			return
		}
		call := e.AsCall()
		switch call.FunctionName() {
		case operators.Add, operators.Subtract, operators.Multiply, operators.Divide, operators.Modulo:
		default:
			return
		}

		for i, arg := range call.Args() {
			other := x.typeOf(call.Args()[1-i])
			if x.typeOf(arg).Kind() == types.DynKind && (isNumber(other) || other.Kind() == types.DynKind) {
				p.wrongIn(x, arg, "convert the operands explicitly: int(…), double(…) or string(…). JSON's 5 is an int and 5.5 a double, and CEL "+
					"does not mix them")
				return
			}
		}
	}))
}

func isNumber(t *types.Type) bool {
	return slices.Contains([]types.Kind{types.IntKind, types.UintKind, types.DoubleKind}, t.Kind())
}

// columns shows the columns of state that the expression names.
func (x *expression) columns(see func(e celast.Expr, column string)) { namesIn(x.root(), "state", see) }

// namesIn returns the members of a variable that an expression uses. whole reports that it also uses the variable in
// other ways.
func namesIn(root celast.Expr, variable string, see func(e celast.Expr, name string)) (whole bool) {
	all, named := 0, 0
	celast.PreOrderVisit(root, celast.NewExprVisitor(func(e celast.Expr) {
		is := func(e celast.Expr) bool { return e.Kind() == celast.IdentKind && e.AsIdent() == variable }
		switch e.Kind() {
		case celast.IdentKind:
			if is(e) {
				all++
			}
		case celast.SelectKind:
			if s := e.AsSelect(); is(s.Operand()) {
				see(e, s.FieldName())
				named++
			}
		case celast.CallKind:
			args := e.AsCall().Args()
			if len(args) == 2 && is(args[0]) && args[1].Kind() == celast.LiteralKind {
				if name, ok := args[1].AsLiteral().Value().(string); ok {
					see(e, name)
					named++
				}
			}
		}
	}))
	return all > named
}

// program compiles a part of an expression, or all of it, to a program that can be evaluated.
func (p *page) program(x *expression, part celast.Expr) *celcost.Program {
	var options []cel.ProgramOption
	celast.PreOrderVisit(part, celast.NewExprVisitor(func(e celast.Expr) {
		if e.Kind() == celast.ComprehensionKind && options == nil {
			options = append(options, cel.CostLimit(maxCost))
		}
	}))

	all := x.ast.NativeRep()
	prg, err := celcost.Plan(x.env, celast.NewCheckedAST(celast.NewAST(part, all.SourceInfo()), all.TypeMap(), all.ReferenceMap()), options...)
	if err != nil {
		p.wrong(x.node, "%v", err)
	}
	return prg
}

// eval evaluates a program. Its error is written for the sender of the data.
func eval(prg *celcost.Program, s *scope) (ref.Val, error) {
	out, err := prg.Eval(s)
	if err == nil {
		return out, nil
	}
	if name, ok := strings.CutPrefix(err.Error(), "no such key: "); ok {
		return nil, fmt.Errorf("%s is missing", name)
	}
	return nil, err
}

// scope provides the variables of an expression.
type scope struct {
	a              *Aggregate
	data, metadata map[string]any
	time           types.Timestamp // now or created_at
	version        int64
	shape          []string
	state          map[string]any // created on demand
	item           ref.Val
	erased         bool // personal members of data were erased
}

// Parent implements cel.Activation.
func (*scope) Parent() cel.Activation { return nil }

// ResolveName implements cel.Activation.
func (s *scope) ResolveName(name string) (any, bool) {
	switch name {
	case "data":
		return s.data, true
	case "metadata":
		return s.metadata, true
	case "state":
		if s.state == nil {
			s.state = make(map[string]any, len(s.shape))
			for _, column := range s.shape {
				s.state[column] = native(s.a.Row.Get(column))
			}
		}
		return s.state, true
	case "item":
		return s.item, true
	case "id":
		return s.a.ID, true
	case "version":
		return s.version, true
	case "exists":
		return s.a.Exists(), true
	case "now", "created_at":
		return s.time, true
	}

	return nil, false
}
