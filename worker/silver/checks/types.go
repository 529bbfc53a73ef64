package checks

import (
	"fmt"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/text/spelling"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/table/known"
	"sluice.io/sluice/worker/silver/table/memo"
	"sluice.io/sluice/worker/silver/table/mergestate"
)

// InheritTypes gives a table that is about to be rebuilt the declared types among the findings of the old one. Bronze begins with the
// events that lack them, which are then decoded.
func InheritTypes(t *known.Table, old mergestate.Findings) error {
	if !memo.Has(old, memo.DeclaredTypes, "") {
		return nil
	}
	s, forms, err := memo.DeclaredTypes.Get(old)
	if err != nil {
		return fmt.Errorf("the declared types of the table that is rebuilt: %w", err)
	}

	row := connectors.Row{Shape: &connectors.Shape{}}
	for i, field := range s.Fields[:min(len(s.Fields), len(forms))] {
		form := forms[i]
		if t.Columns.Lists(t.Lists().Masked, field.Name, nil) {
			field.Type, form = schema.Of(schema.String), ""
		}
		if !t.HasOwnType(field.Name) {
			field.Type = t.TypeMap().Map(field.Type, form)
		}
		row.Shape.Names, row.Shape.Types = append(row.Shape.Names, field.Name), append(row.Shape.Types, field.Type)
		row.Shape.Forms, row.Values = append(row.Shape.Forms, form), append(row.Values, connectors.NullValue())
	}

	t.Columns.Observe(row, false)
	memo.DeclaredTypes.Put(&t.State.Findings, s, forms) // for the next rebuild
	t.Unsaved = true
	return nil
}

// MaskedColumns returns the masked columns among the declared types of a table, with the types that they have before their masks. Their
// method Typed decodes what a rebuild is about to mask.
func MaskedColumns(l mergestate.Findings, masks []string) *evolve.Columns {
	columns := evolve.New(schema.Schema{}, evolve.Policy{})
	s, forms, _ := memo.DeclaredTypes.Get(l) // InheritTypes reports damage.
	for i, field := range s.Fields[:min(len(s.Fields), len(forms))] {
		if spelling.Lists(masks, field.Name, nil) {
			shape := &connectors.Shape{Names: []string{field.Name}, Types: []schema.Type{field.Type}, Forms: forms[i : i+1]}
			columns.Observe(connectors.Row{Shape: shape, Values: []connectors.Value{connectors.NullValue()}}, false)
		}
	}

	return columns
}
