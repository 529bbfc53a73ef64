package config

import (
	"errors"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/internal/destination"
	"sluice.io/sluice/connectors/smt"
)

// canRun refuses plugins that are known by name but not supported. For a misspelt transformation that error comes
// first.
func (e *evaluation) canRun() {
	refuse := func(key, stage string, kind PluginKind) {
		v := e.get(key)
		if v.null || v.text == "" || e.props[key] == nil || (stage != "" && e.wrong(stage)) {
			return
		}
		if p := e.registry.find(v.text, kind); p != nil && !BuiltIn(kind, p.Class) {
			e.fail(key, "this "+string(kind)+" is recognised but not built into this version of Sluice; "+e.wayOut(kind))
		}
	}

	for _, k := range []string{"key.converter", "value.converter"} {
		refuse(k, "", KindConverter)
	}
	if v := e.get("value.converter"); e.props["value.converter"] != nil && !e.wrong("value.converter") {
		if p := e.registry.find(v.text, KindConverter); p != nil && isScalar(p.Class) {
			e.fail("value.converter", "it reads single numbers, but values are events or rows: use "+JSONConverter+"; for keys, key.converter")
		}
	}

	for _, a := range e.get("transforms").list {
		refuse("transforms."+a+".type", "transforms."+a+".", KindTransformation)
	}
	for _, a := range e.get("predicates").list {
		refuse("predicates."+a+".type", "predicates."+a+".", KindPredicate)
	}
}

// BuiltIn reports whether a plugin is supported. Change events are read from text, so the converters are those of text, and for keys also
// those of numbers. Headers are kept as bytes, whatever their converter is. Transformations are those of connectors/smt.
func BuiltIn(kind PluginKind, class string) bool {
	switch kind {
	case KindConverter:
		return slices.Contains(RegistryConverters(), class) || class == JSONConverter || class == StringConverter ||
			class == ByteArrayConverter || isScalar(class)
	case KindTransformation, KindPredicate:
		return smt.CanRun(class)
	default:
		return true
	}
}

// isScalar reports whether a converter is for numbers or booleans.
func isScalar(class string) bool {
	name, ok := strings.CutPrefix(class, ConvertersPackage)
	return ok && name != "ByteArrayConverter"
}

// wayOut lists what can be used instead.
func (e *evaluation) wayOut(kind PluginKind) string {
	if kind == KindConverter {
		return "use " + JSONConverter + ", which reads JSON with and without schemas"
	}
	var names []string
	for _, class := range e.registry.classes(kind) {
		if BuiltIn(kind, class) {
			names = append(names, class[strings.LastIndexByte(class, '.')+1:])
		}
	}

	return "the available ones are " + strings.Join(names, ", ") + " (you can also select columns with silver.columns.include and .exclude, " +
		"change their values or types with silver.columns.computed, select rows with silver.filter, and name tables with silver.path)"
}

// programs compiles the transformations, silver.filter and the masks. It reports all mistakes except those that follow
// from one reported before.
func (e *evaluation) programs() {
	var err error
	e.chain, err = smt.New(e.stageProps())
	if err == nil {
		return
	}

	stages := e.wrong("transforms") || e.wrong("predicates")
	for _, err := range joined(err) {
		key, reason := "transforms", err.Error()
		if c, ok := errors.AsType[*smt.ConfigError](err); ok {
			key, reason = c.Key, c.Err.Error()
		}
		if own := strings.HasPrefix(key, "silver."); (own && !e.wrong(key)) || (!own && !stages) {
			e.fail(key, reason)
		}
	}
}

func joined(err error) []error {
	if j, ok := err.(interface{ Unwrap() []error }); ok {
		return j.Unwrap()
	}
	return []error{err}
}

// stageProps returns the resolved properties that connectors/smt reads.
func (e *evaluation) stageProps() map[string]string {
	out := map[string]string{}
	for k, v := range e.resolved {
		if v != nil && (strings.HasPrefix(k, "transforms.") || strings.HasPrefix(k, "predicates.") || strings.HasPrefix(k, "silver.")) {
			out[k] = *v
		}
	}

	for _, k := range []string{"silver.columns.mask", "silver.columns.mask.salt", "silver.columns.computed", "silver.filter", "silver.keys",
		"predicates", "transforms", "cdc.format", AppendMetadataKey, smt.TableFieldKey} {
		if v := e.get(k); !v.null {
			out[k] = v.text
		}
	}

	if e.translation != nil {
		out[destination.Key] = e.translation.rules.String()
	}
	return out
}
