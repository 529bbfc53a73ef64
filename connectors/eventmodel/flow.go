package eventmodel

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	celast "cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"
)

// trace says that a part of a value derives from personal data.
type trace struct {
	path string      // of the part; empty for the whole value
	from string      // the personal data, such as state.email
	at   celast.Expr // where the expression takes it
	// intact means that the part is what from names, so that a member of it is the same member of that.
	intact bool
}

// flow follows personal data through an expression.
type flow struct {
	x         *expression
	variables map[string][]trace
	// verdicts makes conditions, truth values and sizes count as the data that they are about.
	verdicts bool
}

// flowOf returns the flow of an expression in which the personal members of data are the source.
func (t *aggregateType) flowOf(x *expression) flow {
	f := flow{x: x, variables: map[string][]trace{}}
	for _, path := range t.personal {
		f.variables["data"] = append(f.variables["data"], trace{path: path, from: "data." + path})
	}
	return f
}

// with returns the flow with one more variable.
func (f flow) with(name string, traces []trace) flow {
	f.variables = maps.Clone(f.variables)
	f.variables[name] = traces
	return f
}

// of returns the parts of the value of e that derive from personal data.
func (f flow) of(e celast.Expr) (out []trace) {
	if !f.verdicts && f.x.typeOf(e).Kind() == types.BoolKind {
		return nil
	}

	switch e.Kind() {
	case celast.IdentKind:
		out = slices.Clone(f.variables[e.AsIdent()])
		for i := range out {
			out[i].at = cmp.Or(out[i].at, e)
		}
	case celast.SelectKind:
		out = inMember(f.of(e.AsSelect().Operand()), e.AsSelect().FieldName())
	case celast.ListKind:
		out = f.all(e.AsList().Elements())
	case celast.MapKind:
		for _, entry := range e.AsMap().Entries() {
			key, value := entry.AsMapEntry().Key(), entry.AsMapEntry().Value()
			name, ok := literal(key)
			if !ok {
				out = append(out, spread(f.all([]celast.Expr{key, value}))...)
				continue
			}

			for _, t := range f.of(value) {
				t.path = strings.TrimSuffix(name+"."+t.path, ".")
				out = append(out, t)
			}
		}
	case celast.ComprehensionKind:
		c := e.AsComprehension()
		start := f.of(c.AccuInit())
		step := f.with(c.IterVar(), f.of(c.IterRange())).with(c.AccuVar(), start).of(c.LoopStep())
		out = f.with(c.AccuVar(), append(start, step...)).of(c.Result())
	case celast.CallKind:
		out = f.call(e.AsCall())
	}

	return out
}

func (f flow) all(list []celast.Expr) (out []trace) {
	for _, e := range list {
		out = append(out, f.of(e)...)
	}
	return out
}

func (f flow) call(c celast.CallExpr) []trace {
	args := c.Args()
	if c.IsMemberFunction() {
		args = append([]celast.Expr{c.Target()}, args...)
	}

	switch c.FunctionName() {
	case operators.Index, operators.OptIndex, operators.OptSelect:
		if name, ok := literal(args[1]); ok {
			return inMember(f.of(args[0]), name)
		}
		if isNumber(f.x.typeOf(args[1])) {
			return append(f.of(args[0]), spread(f.of(args[1]))...)
		}
	case operators.Conditional:
		if !f.verdicts {
			return f.all(args[1:])
		}
	case "size":
		if !f.verdicts {
			return nil
		}
	case operators.Add, "dyn", "or", "orValue", "value", "first", "last", "optional.of", "optional.ofNonZeroValue":
		return f.all(args) // the parts stay where they are
	}

	return spread(f.all(args))
}

// inMember returns the traces of a member of a value.
func inMember(traces []trace, name string) (out []trace) {
	for _, t := range traces {
		if rest, ok := under(t.path, name); ok || t.path == "" {
			if t.intact && t.path == "" {
				t.from += "." + name
			}
			t.path = rest
			out = append(out, t)
		}
	}

	return out
}

// spread returns the traces of a value that may have personal data anywhere.
func spread(traces []trace) []trace {
	for i := range traces {
		traces[i].path, traces[i].intact = "", false
	}
	return traces
}

// memberPath returns the path of an expression that is just a member of data, such as data.address.?street.
func memberPath(e celast.Expr) (path string, ok bool) {
	var of celast.Expr
	var name string
	switch e.Kind() {
	case celast.SelectKind:
		of = e.AsSelect().Operand()
		name = e.AsSelect().FieldName()
		ok = !e.AsSelect().IsTestOnly()
	case celast.CallKind:
		switch c := e.AsCall(); c.FunctionName() {
		case operators.Index, operators.OptIndex, operators.OptSelect:
			of = c.Args()[0]
			name, ok = literal(c.Args()[1])
		case "string", "int", "double", "timestamp":
			return memberPath(c.Args()[0])
		}
	}

	if !ok || of.Kind() == celast.IdentKind {
		return name, ok && of.AsIdent() == "data"
	}
	path, ok = memberPath(of)
	return path + "." + name, ok
}
