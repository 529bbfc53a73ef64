package appends

import (
	"maps"
	"slices"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc/internal/js"
	"sluice.io/sluice/connectors/cdc/internal/typed"
	"sluice.io/sluice/connectors/config"
)

// maxSharedBytes keeps memory bounded (D9). Each event of a batch gets a copy of the envelope, which is everything around the array, and
// this limits the size of all copies.
const maxSharedBytes = 64 << 20

// batch adds the members that surround the array of format.append.split to each of its events. With the member "batch",
//
//	{"device": 7, "batch": [{"n": 1}, {"n": 2, "device": 8}]}
//
// has the events {"n": 1, "device": 7} and {"n": 2, "device": 8}.
type batch struct {
	// path leads to the array. It is nil unless format.append.split names a member.
	path []string
	// envelope is the value without the array, while its events are being decoded.
	envelope connectors.Row
	slot     js.Slot
	joins    map[[2]*connectors.Shape]join // by the shapes of the event and of the envelope
}

// join describes the row of an event together with its envelope.
//
// A shape is the list of a row's columns. Rows share shapes and never change them, so a join can be cached by their addresses.
type join struct {
	shape *connectors.Shape
	// shared has the indexes of the envelope's columns that follow those of the event.
	shared []int
}

// addBatch adds the events in a value whose declared type is t, or nil. A value without the array is a single event.
func (d *decoder) addBatch(value string, t *typed.Type) error {
	// If the value is an Avro union, the event is in the branch that is filled.
	value, t = branchOf(value, t)
	start, end, arrayType := 0, len(value), t
	for _, name := range d.batch.path {
		start, end = d.memberAt(value, start, name)
		if start < 0 {
			return d.addEvent(value, t)
		}
		arrayType = arrayType.Field(name)
	}

	if value[start] != '[' {
		return d.addEvent(value, t)
	}

	elements, err := d.Items(value[start:end])
	if err != nil {
		return err
	}
	envelope := value[:start] + "null" + value[end:]
	if len(envelope)*len(elements) > maxSharedBytes {
		return connectors.Poison(connectors.ClassTooLarge, "the fields beside the array of %s have %d bytes, which is too much for each of "+
			"its %d events: send smaller batches", config.AppendSplitKey, len(envelope), len(elements))
	}

	defer func() { d.batch.envelope = connectors.Row{} }()
	d.batch.envelope, err = d.wholeRow(envelope, t, &d.batch.slot)
	if err != nil {
		return err
	}
	return d.addEvents(elements, arrayType.Elem())
}

// memberAt returns where the value of a member of the object at i starts and ends, or -1. If the name repeats, the last member counts.
func (d *decoder) memberAt(text string, i int, name string) (start, end int) {
	start, end = -1, -1
	if text[i] != '{' {
		return start, end
	}

	i, more := js.Open(text, i, '}')
	for more {
		found, isEscaped, from := js.Member(text, i)
		if from < 0 {
			return -1, -1
		}
		to := js.Skip(text, from)
		if to < 0 {
			return -1, -1
		}

		if isEscaped {
			found, _ = d.R.Unescape(found)
		}
		if found == name {
			start, end = from, to
		}
		i, more = js.Next(text, to, '}')
	}

	return start, end
}

// extend returns an event with the columns of the envelope that it does not have itself.
func (b *batch) extend(event connectors.Row, r *js.Reader) connectors.Row {
	j := b.joinFor(event.Shape)
	values := r.Values(len(j.shape.Names))
	own := copy(values, event.Values)
	for i, column := range j.shared {
		values[own+i] = b.envelope.Values[column]
	}

	event.Shape, event.Values = j.shape, values
	// A value that does not fit its column's type is kept as a rescued text, which must follow the column to its new index.
	for _, rescued := range b.envelope.Rescued() {
		if i := slices.Index(j.shared, rescued.Column); i >= 0 {
			event.Rescue(connectors.Rescued{Column: own + i, Text: rescued.Text})
		}
	}
	return event
}

func (b *batch) joinFor(event *connectors.Shape) join {
	envelope := b.envelope.Shape
	key := [2]*connectors.Shape{event, envelope}
	if known, ok := b.joins[key]; ok {
		return known
	}

	taken := map[string]bool{b.path[0]: len(b.path) == 1}
	for _, name := range event.Names {
		taken[name] = true
	}

	j := join{shape: extensible(event)}
	for i, name := range envelope.Names {
		if !taken[name] {
			j.shared = append(j.shared, i)
			addColumnOf(j.shape, envelope, i)
		}
	}

	if b.joins == nil || len(b.joins) >= maxCached {
		b.joins = map[[2]*connectors.Shape]join{}
	}
	b.joins[key] = j
	return j
}

// extensible returns a copy of a shape to which columns can be added.
func extensible(from *connectors.Shape) *connectors.Shape {
	shape := &connectors.Shape{
		Names:    slices.Clone(from.Names),
		Types:    slices.Clone(from.Types),
		Forms:    slices.Clone(from.Forms),
		Declared: map[string]connectors.Declaration{},
		Record:   from.Record,
	}
	maps.Copy(shape.Declared, from.Declared)
	return shape
}

// addColumnOf appends column i of another shape. An event has a schema only if its envelope has one, but the reverse is not true.
func addColumnOf(shape, from *connectors.Shape, i int) {
	name := from.Names[i]
	declaration, isDeclared := from.Declared[name]
	switch {
	case shape.Types != nil:
		shape.Types = append(shape.Types, from.Types[i])
	case from.Types != nil:
		// The event has no schema, and so no list of types. The type is declared for this column alone.
		declaration.Type, isDeclared = from.Types[i], true
	}

	if isDeclared {
		shape.Declared[name] = declaration
	}

	// Forms say how the source encodes each column, such as a time in milliseconds. The list is either nil or covers all columns.
	if shape.Forms == nil && from.Forms != nil {
		shape.Forms = make([]string, len(shape.Names))
	}
	switch {
	case from.Forms != nil:
		shape.Forms = append(shape.Forms, from.Forms[i])
	case shape.Forms != nil:
		shape.Forms = append(shape.Forms, "")
	}

	shape.Names = append(shape.Names, name)
}
