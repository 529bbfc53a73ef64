package avro

import (
	"encoding/json"
	"slices"
)

// aliases returns the former names of a field.
func (f *field) aliases() (out []string) {
	list, _ := f.props["aliases"].([]any)
	for _, x := range list {
		if name, ok := x.(string); ok && name != "" && name != f.name {
			out = append(out, name)
		}
	}
	return out
}

// requiredDefault returns the default of a scalar field that cannot be null, as JsonConverter writes it, or nil.
func (f *field) requiredDefault() json.RawMessage {
	v := f.props["default"]
	switch f.def.kind {
	case "boolean", "int", "long", "float", "double", "string", "enum":
	case "bytes", "fixed": // each character is a byte
		text, ok := v.(string)
		if !ok || f.def.prop("logicalType") == "uuid" {
			return nil
		}
		b := []byte{}
		for _, r := range text {
			b = append(b, byte(r))
		}
		v = b
	default:
		return nil
	}

	text, err := json.Marshal(v)
	if v == nil || err != nil {
		return nil
	}
	return text
}

// nullableDefault is like requiredDefault for a union of a scalar type and null.
func (f *field) nullableDefault() json.RawMessage {
	branches := f.def.branches
	null := slices.IndexFunc(branches, func(d *definition) bool { return d.kind == "null" })
	if len(branches) != 2 || null < 0 {
		return nil
	}
	required := field{def: branches[1-null], props: f.props}
	return required.requiredDefault()
}
