package eventmodel

import (
	"maps"
	"slices"

	"sluice.io/sluice/connectors/schema"
)

// Description describes an aggregate type of a model, for generated documents.
type Description struct {
	Commands []CommandDescription
	Events   []string
	Columns  []schema.Field // of the row; Void: any type
}

// CommandDescription is a command, and the JSON Schema of its data as the model has it; nil: any object.
type CommandDescription struct {
	Name   string
	Schema any
}

// Describe returns the description of an aggregate type, which must be in the model.
func (m *Model) Describe(aggregateType string) Description {
	var d Description
	t := m.of(aggregateType)
	if t == nil {
		return d
	}

	for _, name := range slices.Sorted(maps.Keys(t.commands)) {
		d.Commands = append(d.Commands, CommandDescription{name, t.commands[name].written})
	}
	d.Events = t.eventNames
	for i, name := range t.shape.Names {
		d.Columns = append(d.Columns, schema.Field{Name: name, Type: schema.Of(t.kinds[i]), Nullable: true})
	}
	return d
}
