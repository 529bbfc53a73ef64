package hiding

import (
	"slices"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/config/props"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/text/spelling"
)

// FieldCover returns what silver stores of a field of the records, under whichever name the transforms give it. A field that a transform
// blanks counts as Omitted.
func (p Policy) FieldCover(path string) Cover {
	names := []string{path}
	for _, t := range p.sink.Transforms {
		names = props.PathsAfter([]props.PathStep{{Class: t.Class, Options: t.Options}}, names)
	}
	names = withNewNames(p.sink, names)

	isIn := func(list []string) bool {
		return slices.ContainsFunc(names, func(name string) bool { return spelling.Covers(list, name) })
	}
	switch {
	case isIn(p.leftOut), !slices.ContainsFunc(names, p.Shows) && !isIn(p.masked):
		return Omitted
	case isIn(p.masked):
		return Hashed
	}

	return Visible
}

// HidesKey reports whether the transforms hide a key column in the rows, and leave its values in the records' keys. Silver then stores
// only a hash of those keys. wasInRow means that the rows have the column before the transforms, so that an include list hides it.
func (p Policy) HidesKey(column string, wasInRow bool) bool {
	isLeftOut := wasInRow && p.Discards(column) && p.FieldCover(column) != Visible
	return (isLeftOut || p.HidesInValue(column)) && !spelling.Covers(p.masked, column)
}

// SaltedRebuild returns the fix that rebuilds a table, with some settings and with a salt. sink has the table's settings.
func SaltedRebuild(sink *config.Sink, rebuild string, settings ...string) string {
	if len(settings) > 0 {
		rebuild += " " + notice.Command(settings...)
	}
	if sink.Raw[config.SaltKey] != "" {
		return rebuild
	}

	return "# The table needs a salt. Set SALT to a secret text or a reference, or it gets a random one. Keep it in the connector's file.\n" +
		rebuild + " " + config.SaltKey + `="${SALT:-$(openssl rand -hex 16)}"`
}
