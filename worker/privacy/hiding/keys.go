package hiding

import (
	"fmt"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/config/approval"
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

// HidesByName is like FieldCover, but an include list does not count, since users need not list their keys there.
func (p Policy) HidesByName(path string) bool {
	p.included = nil
	return p.FieldCover(path) != Visible
}

// HidesKey reports whether the transforms hide a key column in the rows, and leave its values in the records' keys. Silver then stores
// only a hash of those keys. wasInRow means that the rows have the column before the transforms, so that an include list hides it.
func (p Policy) HidesKey(column string, wasInRow bool) bool {
	isLeftOut := wasInRow && p.Discards(column) && p.FieldCover(column) != Visible
	return (isLeftOut || p.HidesInValue(column)) && !spelling.Covers(p.masked, column)
}

// ShownKeyAdvice returns the sentence and the commands for a new table that would show hidden values in some columns of its record keys.
// The mask is for that table alone, since it would stop the others whose keys have those names.
func ShownKeyAdvice(sink *config.Sink, topic string, columns []string) (text, repair string) {
	var patterns []string
	for _, column := range columns {
		patterns = append(patterns, approval.Pattern(topic, column))
	}

	masks := sink.TableSettings(config.MaskKey, strings.Join(slices.Concat(sink.SilverColumnsMask, columns), ","))
	repair = SaltedRebuild(sink, notice.Command("sluice", "connector", "put", sink.Name, "--patch"), masks...)
	text = fmt.Sprintf("The record keys of %s contain hidden values, which the table would show in %s. Mask that too.",
		topic, strings.Join(columns, ", "))
	return text, repair + "\n# If the values may be visible: " + decision(sink, "--approve", patterns)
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
