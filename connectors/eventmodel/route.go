package eventmodel

import (
	"errors"
	"fmt"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/types"

	"sluice.io/sluice/connectors/internal/celcost"
)

// Route computes the value that determines the partition of an aggregate. Aggregates with the same value are in the
// same partition, so one request can change them together. A nil Route uses the key of the aggregate. It may be used by
// several goroutines.
type Route struct{ program *celcost.Program }

// ParseRoute parses a route, an expression with the variables type and id, such as "id.split('/')[0]".
func ParseRoute(text string) (*Route, error) {
	// With the container, the names of the aggregate take precedence over those of CEL, where type has another meaning.
	env, err := celcost.NewEnv(
		cel.Container("aggregate"), cel.Variable("aggregate.type", cel.StringType), cel.Variable("aggregate.id", cel.StringType),
		cel.ASTValidators(cel.ValidateRegexLiterals()),
	)
	if err != nil {
		return nil, err
	}

	ast, issues := env.Compile(text)
	if issues.Err() != nil {
		e := issues.Errors()[0]
		return nil, fmt.Errorf("line %d, column %d: %s", e.Location.Line(), e.Location.Column()+1, celcost.Message(e))
	}

	if ast.OutputType().Kind() != types.StringKind {
		return nil, fmt.Errorf("it returns %s, but must return a string, such as id.split('/')[0]", ast.OutputType())
	}
	program, err := celcost.Plan(env, ast.NativeRep(), cel.CostLimit(maxCost))
	if err != nil {
		return nil, err
	}
	return &Route{program}, nil
}

// Of returns the text from which the partition of an aggregate is computed. The error is a *Refused.
func (r *Route) Of(aggregateType, id string) (string, error) {
	if r == nil {
		return Key(aggregateType, id), nil
	}

	vars, _ := cel.NewActivation(map[string]any{"aggregate.type": aggregateType, "aggregate.id": id}) // it accepts any map
	out, err := r.program.Eval(vars)
	text, ok := out.(types.String)
	if err == nil && !ok {
		err = errors.New("it does not return a string")
	}
	if err != nil {
		return "", refuse(Invalid, "events.route fails for %s: %v", Key(aggregateType, id), err)
	}
	return string(text), nil
}
