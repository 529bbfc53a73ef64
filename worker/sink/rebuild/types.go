package rebuild

import (
	"slices"
	"strings"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/worker/silver/admin"
)

// expandTypes returns the value of silver.columns.types that a rebuild stores for a topic. It replaces a leading admin.OtherTypes with
// the declared entries for other columns, so the fixes of several notices can run in any order, and again.
func expandTypes(cfg *config.Sink, value string) string {
	value, keepsOthers := strings.CutPrefix(value, admin.OtherTypes)
	if !keepsOthers {
		return value
	}
	requested, err := smt.ParseTypes(value)
	if err != nil { // Validation reports it.
		return value
	}

	requested = append(requested, smt.UnionEntries(value)...)
	var entries []string
	for _, t := range slices.Concat(cfg.ColumnTypes(), smt.UnionEntries(cfg.Raw[smt.TypesKey])) {
		isRequested := slices.ContainsFunc(requested, func(r smt.ColumnType) bool { return strings.EqualFold(r.Column, t.Column) })
		if !isRequested {
			entries = append(entries, t.Text)
		}
	}
	return strings.Join(append(entries, value), ",")
}
