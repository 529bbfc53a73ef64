package smt

import (
	"fmt"
	"strings"

	"sluice.io/sluice/connectors"
)

// flattener is Kafka Connect's transform Flatten. It turns {"id": 1, "address": {"zip": "10115"}} into the columns id and address.zip.
// Arrays and maps with a schema stay as they are.
//
// A row's shape is the list of its columns, which similar rows share. Without a schema it says nothing about the members of objects, so the
// flattened shapes are cached by shape and outline. inner reads those members, and outer shares the shapes that have no types.
type flattener struct {
	delimiter    string
	inner, outer opener
	// outline has the names of the current row and of the objects within it. Rows of one shape with equal outlines get the same columns.
	outline []byte
	shapes  variants
	// width is the number of columns that the last row got.
	width int
}

// In an outline, these follow the name of an object and its last member. Neither is the beginning of a name.
const objectBegins, objectEnds = "\x00{", "\x00}"

func newFlatten(s settings) editor {
	delimiter, given := s.config[s.prefix+"delimiter"]
	if !given {
		delimiter = "."
	}
	f := &flattener{delimiter: strings.TrimSpace(delimiter)}
	return f.edit
}

func (f *flattener) edit(_ *connectors.Change, r connectors.Row) (connectors.Row, error) {
	out := connectors.Row{Values: make([]connectors.Value, 0, f.width)}
	f.outline = f.outline[:0]
	f.add(&out, r, "", 0)
	f.width = len(out.Values)

	// Joining the names is expensive, so the pass above has collected only values. A second one names them if the outline is new.
	var err error
	out.Shape = f.shapes.get(r.Shape, f.outline, func() (s *connectors.Shape) {
		s, err = f.shapeOf(r)
		return s
	})
	if err != nil {
		return r, err
	}
	return out, nil
}

// shapeOf returns the shape of a flattened row, or nil with an error.
func (f *flattener) shapeOf(r connectors.Row) (*connectors.Shape, error) {
	named := connectors.Row{Shape: &connectors.Shape{Record: r.Shape.Record}}
	outlined := len(f.outline)
	f.add(&named, r, "", 0)
	f.outline = f.outline[:outlined]

	seen := map[string]bool{}
	for _, name := range named.Shape.Names {
		if seen[name] {
			return nil, fmt.Errorf("two columns would be named %q; choose another delimiter", name)
		}
		seen[name] = true
	}

	if r.Shape.Types != nil {
		return named.Shape, nil
	}

	shared := f.outer.untyped(named.Shape.Names)
	if len(r.Shape.Declared) > 0 { // Other rows with these names may have other declarations.
		return &connectors.Shape{Names: shared.Names, Declared: r.Shape.Declared}, nil
	}
	return shared, nil
}

// add appends the columns of r to out and to the outline. It also appends their names, which begin with prefix, unless out has no shape.
func (f *flattener) add(out *connectors.Row, r connectors.Row, prefix string, depth int) {
	for i, name := range r.Shape.Names {
		at := len(out.Values)
		f.outline = appendName(f.outline, name)
		members, isObject := f.inner.members(r, i)

		switch {
		case isObject && depth < maxNesting:
			inner := ""
			if out.Shape != nil {
				inner = prefix + name + f.delimiter
			}
			f.outline = append(f.outline, objectBegins...)
			f.add(out, members, inner, depth+1)
			f.outline = append(f.outline, objectEnds...)
		case out.Shape == nil:
			out.Values = append(out.Values, r.Values[i])
		default:
			out.Values = append(out.Values, r.Values[i])
			// The column keeps its type and its form, which says how the source encodes it. An empty form keeps the two lists aligned.
			take(out.Shape, r.Shape, i, prefix+name)
			if r.Shape.Forms == nil && r.Shape.Types != nil {
				out.Shape.Forms = append(out.Shape.Forms, "")
			}
		}

		// The original text of a value that did not fit its type follows the column to its new index.
		for _, rescued := range r.Rescued() {
			if rescued.Column == i && at < len(out.Values) {
				out.Rescue(connectors.Rescued{Column: at, Text: rescued.Text})
			}
		}
	}
}
