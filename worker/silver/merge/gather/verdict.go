package gather

import (
	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
)

// verdict is what FastPathCheck.examine has found for the ordinary rows of a shape, which is a list of columns. A row is ordinary if it can
// be stored without a merge. The verdict holds for further rows that come from the same place and have the same kinds of values.
type verdict struct {
	shape  *connectors.Shape
	origin rowOrigin
	kinds  fittingKinds // nil until the kinds have decided about a row
	// table is the source table, and sourceText the value of record.Row.Source.
	table, sourceText string
}

// rowOrigin is all that examine reads of a plain insert besides its row and its time.
type rowOrigin struct {
	source  *connectors.Source
	topic   string
	omitted connectors.Omitted
}

func originOfRow(c *connectors.Change) rowOrigin {
	return rowOrigin{c.Source, c.Record.Topic, c.Omitted}
}

// learn adds an ordinary row to the verdict. A row from another place replaces the earlier ones.
func (v *verdict) learn(c *connectors.Change, table, sourceText string) {
	if v.kinds == nil {
		v.kinds = make(fittingKinds, len(c.After.Values))
	}
	if v.origin != originOfRow(c) {
		clear(v.kinds)
	}

	v.origin = originOfRow(c)
	v.table, v.sourceText = table, sourceText
	v.kinds.add(c.After.Values)
}

// fittingKinds has, for each value of a shape, the states and kinds with which rows have gone into the table as they were. The kinds of
// each state are a bit set. A state says whether a value is present or NULL, for example, and a kind whether it is a long or a string.
//
// Each value fits or not by itself. So after {"a": 1, "b": null} and {"a": null, "b": "x"}, the row {"a": 2, "b": "y"} is known to fit,
// while {"a": 2.5, "b": "y"} must be examined.
type fittingKinds [][connectors.Present + 1]uint32

// kindOf returns the kind of a value. Large integers count as a kind of their own, since a column of doubles takes only the others.
func kindOf(v *connectors.Value) uint32 {
	const largeLong = 31
	kind, ifLong := uint32(v.Kind), uint32(schema.Long) // Assignments to words compile to code without branches.
	if connectors.IsLargeInteger(v.Int) {
		ifLong = largeLong
	}
	if v.Kind == schema.Long {
		kind = ifLong
	}
	return kind
}

// add records the values of a row that fits.
func (f fittingKinds) add(values []connectors.Value) {
	for i := range values {
		f[i][values[i].State] |= 1 << kindOf(&values[i])
	}
}

// cover reports whether all values of a row are known to fit.
func (f fittingKinds) cover(values []connectors.Value) bool {
	all := uint32(1)
	f = f[:len(values)]
	for i := range values {
		all &= f[i][values[i].State%4] >> (kindOf(&values[i]) % 32) // The remainders only spare the checks of both ranges.
	}
	return all != 0
}
