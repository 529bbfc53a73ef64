package erase

import (
	"slices"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/worker/privacy/scrub"
)

// A record keeps the Protobuf schema with which it was stored if schema.file has changed by more than new fields. It is *misread* if the
// present file shows values in it that the erasure cannot remove for that reason.

// checkStoredSchema notes a record that has the column according to the present file, but was stored as another message. Its values may
// then be in other columns. stored are its changes.
func (cs *columnSearch) checkStoredSchema(r *connectors.Record, stored []connectors.Change) error {
	isUndeclared := len(stored) > 0 // The erasure removes such a field.
	for _, name := range cs.column.Names {
		field, _, _ := strings.Cut(name, ".")
		other, isKnown := cs.scrubber.StoredColumn(r, field)
		isUndeclared = isUndeclared && isKnown && other == ""

		hasOther := func(c connectors.Change) bool { return (&scrub.Column{Names: []string{other}}).In(imageOf(&c)) }
		if other != "" && other != field && slices.ContainsFunc(stored, hasOther) {
			cs.hasValues = true
			cs.misread++
			cs.misreadAs = other
			return nil
		}
	}

	present, err := cs.scrubber.DecodeWithFile(r)
	if err != nil {
		return err
	}

	shows := func(c connectors.Change) bool { return cs.column.In(imageOf(&c)) }
	if !slices.ContainsFunc(present, shows) || slices.ContainsFunc(stored, shows) {
		return nil
	}
	cs.hasValues = true
	if !isUndeclared && messageOf(stored) != messageOf(present) {
		cs.misread++
	}
	return nil
}

func messageOf(changes []connectors.Change) string {
	if len(changes) == 0 || imageOf(&changes[0]).IsZero() {
		return ""
	}
	return imageOf(&changes[0]).Shape.Record
}

// checkUnselected notes a record whose events are only selected according to the present file.
func (ws *whereSearch) checkUnselected(r *connectors.Record) error {
	present, err := ws.scrubber.DecodeWithFile(r)
	isSelected := func(c connectors.Change) bool {
		_, ok := ws.selected(ws.column.HashesIn(imageOf(&c)))
		return ok
	}
	if slices.ContainsFunc(present, isSelected) {
		ws.misread++
	}
	return err
}

// reportMisread makes the erasure incomplete if there are misread records.
func (cs *columnSearch) reportMisread() {
	switch {
	case cs.misreadAs != "":
		cs.miss("%d records that were stored with another Protobuf schema, which shows the same field number as %s: erase that column too, "+
			"unless other rows need it, or set bronze.retention.ms", cs.misread, cs.misreadAs)
	case cs.misread > 0:
		cs.miss("%d records that were stored with another Protobuf schema, which does not show the values under this name: if that "+
			"schema has a field with the same number, repeat the erasure with its column, or set bronze.retention.ms", cs.misread)
	}
}
