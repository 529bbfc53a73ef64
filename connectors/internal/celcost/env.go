package celcost

import (
	"strconv"
	"strings"
	"time"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/overloads"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/ext"
	"cel.dev/cel-go/interpreter"
)

// Rebuilds and event stores evaluate stored expressions again on old events, so an upgrade of cel-go must change neither their results nor
// their costs. Later versions of the extensions and of the cost model count the steps of a loop differently, so a loop that has stayed
// within its limit could exceed it.
const (
	stringsVersion   = 4
	mathVersion      = 2
	optionalsVersion = 2
	costModelVersion = 0
)

// NewEnv returns an environment with CEL's standard functions, its extension for strings, and the options.
func NewEnv(options ...cel.EnvOption) (*cel.Env, error) {
	// The library comes first, because it must see the calls of or and orValue before Optionals replaces them.
	return cel.NewEnv(append([]cel.EnvOption{cel.Lib(library{})}, options...)...)
}

// Math adds CEL's extension for mathematics.
func Math() cel.EnvOption { return ext.Math(ext.MathVersion(mathVersion)) }

// Optionals adds CEL's optional values.
func Optionals() cel.EnvOption { return cel.OptionalTypes(cel.OptionalTypesVersion(optionalsVersion)) }

// Message returns the text of a compiler's error for users. To an unknown name, cel-go adds remarks in parentheses, which can name
// containers and options of its Go API.
func Message(e *cel.Error) string {
	if !strings.HasPrefix(e.Message, "undeclared reference to") {
		return e.Message
	}
	message, _, _ := strings.Cut(e.Message, " (")
	return message
}

// library is what all environments share. It accepts the times, time zones and calls of orValue that stored expressions may rely on, but
// that cel-go refuses.
type library struct{}

// CompileOptions implements cel.Library.
func (library) CompileOptions() []cel.EnvOption {
	options := []cel.EnvOption{
		ext.Strings(ext.StringsVersion(stringsVersion)),
		cel.CostModelVersion(costModelVersion),
		cel.Function(overloads.TypeConvertTimestamp,
			cel.Overload(overloads.StringToTimestamp, []*cel.Type{cel.StringType}, cel.TimestampType, cel.UnaryBinding(parseTimestamp))),
	}

	for function, overload := range zonedGetters {
		get := cel.BinaryBinding(func(at, zone ref.Val) ref.Val { return getInZone(function, at.(types.Timestamp), zone) })
		declaration := cel.MemberOverload(overload, []*cel.Type{cel.TimestampType, cel.StringType}, cel.IntType, get)
		options = append(options, cel.Function(function, declaration))
	}

	return options
}

// ProgramOptions implements cel.Library.
func (library) ProgramOptions() []cel.ProgramOption {
	return []cel.ProgramOption{cel.CustomDecoratorV2(planAlternative)}
}

// parseTimestamp accepts all that time.Parse does, such as a comma before the fraction, an hour of one digit, and the zone +24:00. Its
// error does not quote the text, which may be personal data.
func parseTimestamp(v ref.Val) ref.Val {
	at, err := time.Parse(time.RFC3339, text(v))
	if err != nil {
		return types.NewErr("type conversion error from '%s' to '%s'", types.StringType, types.TimestampType)
	}
	if inRange := types.Int(at.Unix()).ConvertToType(types.TimestampType); types.IsError(inRange) {
		return inRange
	}
	return types.Timestamp{Time: at}
}

// zonedGetters has the functions that return a part of a timestamp, each with its overload that takes a time zone.
var zonedGetters = map[string]string{
	overloads.TimeGetFullYear:     overloads.TimestampToYearWithTz,
	overloads.TimeGetMonth:        overloads.TimestampToMonthWithTz,
	overloads.TimeGetDayOfYear:    overloads.TimestampToDayOfYearWithTz,
	overloads.TimeGetDayOfMonth:   overloads.TimestampToDayOfMonthZeroBasedWithTz,
	overloads.TimeGetDate:         overloads.TimestampToDayOfMonthOneBasedWithTz,
	overloads.TimeGetDayOfWeek:    overloads.TimestampToDayOfWeekWithTz,
	overloads.TimeGetHours:        overloads.TimestampToHoursWithTz,
	overloads.TimeGetMinutes:      overloads.TimestampToMinutesWithTz,
	overloads.TimeGetSeconds:      overloads.TimestampToSecondsWithTz,
	overloads.TimeGetMilliseconds: overloads.TimestampToMillisecondsWithTz,
}

// getInZone calls one of zonedGetters. It applies an offset itself, so that hours and minutes can have any size, as in +25:00.
func getInZone(function string, at types.Timestamp, zone ref.Val) ref.Val {
	before, after, _ := strings.Cut(text(zone), ":")
	hours, hoursErr := strconv.Atoi(before)
	minutes, minutesErr := strconv.Atoi(after)
	if hoursErr == nil && minutesErr == nil {
		if strings.HasPrefix(before, "-") {
			minutes = -minutes
		}
		at.Time = at.Time.Add(time.Duration(60*hours+minutes) * time.Minute)
		zone = types.String("UTC")
	}

	return at.Receive(function, "", []ref.Val{zone})
}

// alternative is a call of or or orValue. A receiver that is not an optional is the result, so data.n.orValue(0) means data.n.
type alternative struct {
	id                 int64
	receiver, argument interpreter.InterpretableV2
	unwraps            bool // It is true for orValue.
}

func planAlternative(step interpreter.InterpretableV2) (interpreter.InterpretableV2, error) {
	c, ok := step.(interpreter.InterpretableCall)
	if !ok || len(c.Args()) != 2 || (c.Function() != "or" && c.Function() != "orValue") {
		return step, nil
	}
	return &alternative{id: c.ID(), receiver: c.Args()[0], argument: c.Args()[1], unwraps: c.Function() == "orValue"}, nil
}

// ID implements interpreter.Interpretable.
func (a *alternative) ID() int64 { return a.id }

// Eval implements interpreter.Interpretable.
func (a *alternative) Eval(vars cel.Activation) ref.Val {
	return interpreter.EvalActivation(vars, a.Exec)
}

// Exec implements interpreter.InterpretableV2.
func (a *alternative) Exec(vars *interpreter.ExecutionFrame) ref.Val {
	value := a.receiver.Exec(vars)
	optional, isOptional := value.(*types.Optional)
	switch {
	case isOptional && !optional.HasValue():
		return a.argument.Exec(vars)
	case isOptional && a.unwraps:
		return optional.GetValue()
	}
	return value
}
